//! The workload `echo`: a node returns the text that it gets.

use super::Completion;
use serde::{Deserialize, Serialize};
use splitbrain::workload::{Fields, Turn, Workload};
use splitbrain_core::Rng;

#[derive(Clone, Debug)]
pub(super) struct Echo;

#[derive(Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Op {
    Echo(String),
}

impl Workload for Echo {
    type Op = Op;
    type Ret = Completion;

    fn draw(&mut self, _: Turn<Op, Completion>, rng: &mut Rng) -> Op {
        Op::Echo(format!("Please echo {}", rng.below(128)))
    }

    fn read_answer(&self, Op::Echo(sent): &Op, fields: &Fields) -> Result<Completion, String> {
        let echo = Completion::read(fields)?;
        if echo.value == **sent { Ok(echo) } else { Err(format!("expected the echo {sent:?}")) }
    }

    fn model(&self) -> Option<&'static str> {
        None
    }
}
