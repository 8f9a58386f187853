//! Transfers between accounts. Each read shows the same total, and no account is overdrawn.

use super::answer::{Fields, OK, integer};
use super::recorded::shortened;
use super::typed::boxed;
use super::{AnyWorkload, Options, Turn, Workload};
use crate::scenario::WorkloadSpec;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_check::laws::bank::Balances;
use splitbrain_check::transactions::Name;
use splitbrain_check::{History, HistoryError, Part, ProcessId};
use splitbrain_core::Rng;

#[derive(Clone, Debug)]
struct Bank {
    accounts: usize,
    /// The balance of each account before the first operation.
    balance: i64,
    amount_max: u64,
}

pub(super) fn create(
    options: &mut Options<'_>,
    _: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    const MONEY_MAX: u64 = 1_000_000_000;
    let accounts = options.number("accounts", 2..=1000)?.unwrap_or(5) as usize;
    let balance = options.number("balance", 1..=MONEY_MAX)?.unwrap_or(100);
    // With this default, a few transfers empty an account, so that overdrafts are tested.
    let amount_max = options.number("amount_max", 1..=MONEY_MAX)?.unwrap_or(balance.div_ceil(2));
    Ok(boxed(Bank { accounts, balance: balance.cast_signed(), amount_max }))
}

/// Accounts are numbered from 0.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case", deny_unknown_fields)]
enum Op {
    Transfer { from: usize, to: usize, amount: u64 },
    Read {},
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Ret {
    /// The answer to a read. An account that the system has lost is `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    balances: Option<Vec<Option<i64>>>,
}

impl Bank {
    fn balances(&self, value: &Value) -> Option<Vec<Option<i64>>> {
        let list = value.as_array().filter(|list| list.len() == self.accounts)?;
        let balance = |one: &Value| if one.is_null() { Some(None) } else { integer(one).map(Some) };
        list.iter().map(balance).collect()
    }
}

impl Workload for Bank {
    type Op = Op;
    type Ret = Ret;

    fn draw(&mut self, _: Turn<Op, Ret>, rng: &mut Rng) -> Op {
        if rng.index(2) == 0 {
            return Op::Read {};
        }
        let from = rng.index(self.accounts);
        let to = (from + 1 + rng.index(self.accounts - 1)) % self.accounts;
        Op::Transfer { from, to, amount: rng.between(1..=self.amount_max) }
    }

    fn final_operations(&self, _: impl Iterator<Item = Op>) -> Vec<Op> {
        vec![Op::Read {}]
    }

    fn check_operation(&self, op: &Op) -> Result<(), String> {
        match *op {
            Op::Transfer { from, to, .. } if from == to || from.max(to) >= self.accounts => {
                Err(format!("expected two different accounts from 0 to {}", self.accounts - 1))
            }
            _ => Ok(()),
        }
    }

    fn read_answer(&self, op: &Op, fields: &Fields) -> Result<Ret, String> {
        let read = || {
            let kind = format!("a list of {} whole numbers, one for each account", self.accounts);
            fields.required("balances", &kind, |value| self.balances(value))
        };
        Ok(Ret { balances: matches!(op, Op::Read {}).then(read).transpose()? })
    }

    fn example(&self, op: &Op) -> String {
        const SHOWN_MAX: usize = 8;
        let shown = vec![self.balance.to_string(); self.accounts.min(SHOWN_MAX)].join(",");
        let rest = if self.accounts > SHOWN_MAX { ",.." } else { "" };
        match op {
            Op::Transfer { .. } => OK.to_owned(),
            Op::Read {} => format!(r#"{{"type":"ok","balances":[{shown}{rest}]}}"#),
        }
    }

    fn describe(op: &Op) -> String {
        match op {
            Op::Transfer { from, to, amount } => format!("Transfer({amount} from {from} to {to})"),
            Op::Read {} => "Read".to_owned(),
        }
    }

    fn describe_answer(_: &Op, ret: &Ret) -> String {
        let Some(balances) = &ret.balances else {
            return "Transferred".to_owned();
        };
        let word = |balance: &Option<i64>| balance.map_or("absent".into(), |b| b.to_string());
        let words: Vec<String> = balances.iter().map(word).collect();
        format!("Balances({})", shortened(words.join(", ")))
    }

    fn model(&self) -> Option<&'static str> {
        Some("bank")
    }

    /// The model takes the total from the first read, and would miss a loss before it. So the
    /// history begins with a read of the initial balances, by a process of its own.
    fn translate(
        &self,
        history: &History<Op, Ret>,
    ) -> Result<Part<impl Serialize, impl Serialize>, HistoryError> {
        let operations = history.operations()?;
        let processes = operations.iter().map(|operation| operation.process.0);
        let opener = ProcessId(processes.max().map_or(0, |last| last + 1));
        let mut opened = History::new();
        opened.invoke(0, opener, Op::Read {});
        opened.ok(0, opener, Ret { balances: Some(vec![Some(self.balance); self.accounts]) });
        history.events().iter().for_each(|event| opened.push(event.clone()));
        let named = |ret: Ret| Balances {
            balances: ret.balances.map(|all| (0..).map(Name::Number).zip(all).collect()),
        };
        // The first read is correct, so no contradiction refers to its place.
        let places = std::iter::once(0).chain(0..operations.len()).collect();
        Ok(Part { history: opened.map(|op| op, named), places })
    }
}
