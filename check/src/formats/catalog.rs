//! All models for histories in files. Each model has *functions*: the names that files use for its
//! operations (`:f` in Jepsen), and the form of their values.

pub(super) mod functions;

use super::consistency::{Consistency, OF_LISTS, OF_REGISTERS};
use super::dictionary::{Answer, Arguments, Fail, Function, Keys, Values};
use super::reading::Reading;
use super::workloads::{batches, causal, inserts, monotonic, predicates};
use super::{elle, judges, traces};
use crate::models::{
    cas_register, deque, fenced_lock, key_value, lease, list_append, mutex, priority_queue, queue,
    reentrant_lock, register, set, stack, strings, versioned,
};
use functions::{
    ACQUIRE, APPEND, COMPARE_AND_SET, DELETE, GET, PUT, READ, RELEASE, WRITE, decrement, increment,
    owned, put, put_element, read_list, take, with_permits, with_version,
};

/// A model that histories can be checked against.
#[derive(Clone, Copy, Debug)]
pub struct Known {
    /// Its name on a command line. Two rows of the catalog may have the same name. They accept
    /// different functions or values.
    pub name: &'static str,
    /// A short description.
    pub about: &'static str,
    /// The consistency levels that its histories can be checked for. The first is the default.
    pub levels: &'static [Consistency],
    pub(super) keys: Keys,
    pub(super) values: Values,
    /// The functions that files in other formats than [`jsonl`](super::jsonl) may use. Empty if
    /// there are none, if `elle` reads the steps of transactions, or if `messages` or
    /// `operations::etcd` translates the events.
    pub(super) functions: &'static [Function],
    pub(super) begin: Begin,
}

type Begin = fn(&'static Known, Fail) -> Box<dyn Reading>;

impl Known {
    /// Starts to read a history of this model.
    pub fn begin(&'static self, fail: Fail) -> Box<dyn Reading> {
        (self.begin)(self, fail)
    }

    /// Returns whether a history of this model has only one object. If a file contains several,
    /// each is checked separately.
    pub(super) fn has_one_object(&self) -> bool {
        self.keys == Keys::None && !self.functions.is_empty() && self.name != "locks"
    }

    /// Returns whether its operations are transactions as Elle writes them.
    pub(super) fn has_transactions(&self) -> bool {
        matches!(self.name, "list-append" | "rw-register")
    }

    pub(super) const fn with(self, keys: Keys, values: Values) -> Known {
        Known { keys, values, ..self }
    }

    pub(super) const fn with_levels(self, levels: &'static [Consistency]) -> Known {
        Known { levels, ..self }
    }
}

/// A model whose histories are checked by search. It has no keys, and takes the values as they are
/// in the file.
pub(super) const fn model(
    name: &'static str,
    about: &'static str,
    functions: &'static [Function],
    begin: Begin,
) -> Known {
    let levels = &[Consistency::Linearizable, Consistency::Sequential];
    Known { name, about, levels, keys: Keys::None, values: Values::Plain, functions, begin }
}

/// A model that is checked without a search for a legal order, like those in [`crate::laws`].
pub(super) const fn law(
    name: &'static str,
    about: &'static str,
    functions: &'static [Function],
    begin: Begin,
) -> Known {
    model(name, about, functions, begin).with_levels(&[Consistency::Law])
}

/// The model `locks` also uses this model for each lock.
pub(super) const MUTEX: Known = model(
    "mutex",
    "a lock that one client holds, and cannot take again",
    &[ACQUIRE, RELEASE],
    judges::model::<mutex::Mutex>,
);

/// All models. To guess a model, [`import`](super::import) takes the first that fits every event.
pub static CATALOG: &[Known] = &[
    model("register", "one integer", &[READ, WRITE], judges::number_cells::<register::Register>),
    model(
        "cas-register",
        "one integer, with compare-and-set",
        &[READ, WRITE, COMPARE_AND_SET],
        judges::number_cells::<cas_register::CasRegister>,
    ),
    model(
        "key-value",
        "strings by keys, absent at first",
        &[GET, PUT, DELETE, COMPARE_AND_SET],
        judges::cells::<key_value::KeyValue>,
    )
    .with(Keys::Given, Values::Text),
    // These two rows are never guessed, because `key-value` accepts the same.
    model("register", "registers by keys", &[GET, PUT], judges::cells::<key_value::KeyValue>)
        .with(Keys::Given, Values::Text),
    model(
        "cas-register",
        "registers by keys, with compare-and-set",
        &[GET, PUT, COMPARE_AND_SET],
        judges::cells::<key_value::KeyValue>,
    )
    .with(Keys::Given, Values::Text),
    // This row must come before `strings`, because that model accepts lists as text.
    model(
        "lists",
        "lists of numbers by keys, empty at first",
        &[APPEND, read_list("values")],
        judges::model::<list_append::ListAppend>,
    )
    .with(Keys::Given, Values::Plain),
    model(
        "strings",
        "strings by keys, empty at first",
        &[GET, PUT, APPEND],
        judges::cells::<strings::Strings>,
    )
    .with(Keys::Given, Values::Text),
    model(
        "key-value",
        "strings by keys, absent at first, with append",
        &[GET, PUT, APPEND, DELETE, COMPARE_AND_SET],
        judges::cells::<key_value::KeyValue>,
    )
    .with(Keys::Given, Values::Text),
    model(
        "key-value",
        "one string, absent at first",
        &[GET, PUT, COMPARE_AND_SET],
        judges::cells::<key_value::KeyValue>,
    )
    .with(Keys::One("value"), Values::Text),
    model(
        "lists",
        "one list of numbers",
        &[APPEND, read_list("values")],
        judges::model::<list_append::ListAppend>,
    )
    .with(Keys::One("list"), Values::Plain),
    model(
        "strings",
        "one string, empty at first",
        &[GET, PUT, APPEND],
        judges::cells::<strings::Strings>,
    )
    .with(Keys::One("value"), Values::Text),
    model(
        "queue",
        "numbers, dequeued in the order in which they were enqueued",
        &[put(&["enqueue", "enq"], "enqueue"), take(&["dequeue", "deq"], "dequeue")],
        judges::numbers::<queue::Queue>,
    ),
    model(
        "stack",
        "numbers, last in, first out",
        &[put(&["push"], "push"), take(&["pop"], "pop")],
        judges::numbers::<stack::Stack>,
    ),
    // This row must come before `priority-queue`, which accepts any inserts.
    inserts::G2,
    model(
        "priority-queue",
        "numbers, the smallest comes out first",
        &[put(&["insert"], "insert"), take(&["delete-min", "delete_min"], "delete_min")],
        judges::numbers::<priority_queue::PriorityQueue>,
    ),
    model(
        "queue",
        "values of any type, dequeued in the order in which they were enqueued",
        &[
            put(&["enqueue", "enq"], "push_back"),
            take(&["dequeue", "deq"], "pop_front"),
            take(&["peek", "front"], "peek_front"),
        ],
        judges::model::<deque::Deque>,
    )
    .with(Keys::None, Values::Names),
    model(
        "stack",
        "values of any type, last in, first out",
        &[
            put(&["push"], "push_back"),
            take(&["pop"], "pop_back"),
            take(&["peek", "top"], "peek_back"),
        ],
        judges::model::<deque::Deque>,
    )
    .with(Keys::None, Values::Names),
    model(
        "priority-queue",
        "values of any type, the smallest comes out first",
        &[
            put(&["insert"], "push_back"),
            take(&["delete-min", "delete_min"], "pop_min"),
            take(&["peek", "peek-min", "peek_min", "min"], "peek_min"),
        ],
        judges::model::<deque::Deque>,
    )
    .with(Keys::None, Values::Names),
    model(
        "deque",
        "a queue with two ends",
        &[
            put(&["push-front", "push_front", "push-left", "push_left", "add-first"], "push_front"),
            put(&["push-back", "push_back", "push-right", "push_right", "add-last"], "push_back"),
            take(&["pop-front", "pop_front", "pop-left", "pop_left", "remove-first"], "pop_front"),
            take(&["pop-back", "pop_back", "pop-right", "pop_right", "remove-last"], "pop_back"),
            take(
                &["peek-front", "peek_front", "peek-left", "peek_left", "peek-first"],
                "peek_front",
            ),
            take(&["peek-back", "peek_back", "peek-right", "peek_right", "peek-last"], "peek_back"),
        ],
        judges::model::<deque::Deque>,
    )
    .with(Keys::None, Values::Names),
    model(
        "set",
        "a set whose reads return exactly the current elements",
        &[
            put(&["add"], "add"),
            put(&["remove"], "remove"),
            Function { answer: Answer::Flag("found"), ..put(&["contains"], "contains") },
            read_list("values"),
        ],
        judges::model::<set::Set>,
    ),
    model(
        "counter",
        "a counter whose reads return exactly the current sum",
        &[increment("value"), decrement("value"), READ],
        judges::counting,
    ),
    // This row must come before `mutex`, because that model ignores the fencing tokens.
    model(
        "fenced-lock",
        "a lock that one client holds; each holder gets a greater number than all before",
        &[Function { answer: Answer::Value("fence"), ..ACQUIRE }, RELEASE],
        judges::model::<fenced_lock::FencedLock>,
    ),
    MUTEX,
    model(
        "reentrant-lock",
        "a lock that one client holds, and can take again",
        &[ACQUIRE, RELEASE],
        judges::model::<reentrant_lock::ReentrantLock>,
    ),
    model(
        "locks",
        "several locks with names; one client holds each, and cannot take it again",
        &[ACQUIRE, RELEASE],
        judges::locks,
    ),
    model(
        "lease",
        "a lock that can expire",
        &[ACQUIRE, owned(&["renew"], "renew"), RELEASE, owned(&["expire"], "expire")],
        judges::model::<lease::Lease>,
    ),
    // An operation takes or releases one permit, unless the file contains another number.
    model(
        "semaphore",
        "permits that only their owner can release",
        &[with_permits(ACQUIRE), with_permits(RELEASE)],
        judges::semaphore,
    ),
    model(
        "counting-semaphore",
        "permits that any client can release",
        &[with_permits(ACQUIRE), with_permits(RELEASE)],
        judges::counting_semaphore,
    ),
    model(
        "versioned-register",
        "registers whose answers contain a version, as in Jepsen's test of etcd",
        &[with_version(READ), with_version(WRITE), with_version(COMPARE_AND_SET)],
        judges::model::<versioned::Versioned>,
    )
    .with(Keys::Given, Values::Text),
    model(
        "store",
        "a store like etcd's, with transactions, ranges and revisions (only as jsonl or from etcd's tests)",
        &[],
        judges::store,
    )
    .with_levels(&[Consistency::Linearizable]),
    model("list-append", "transactions that append to lists and read them", &[], elle::lists)
        .with_levels(OF_LISTS),
    model("rw-register", "transactions that write and read registers", &[], elle::registers)
        .with_levels(OF_REGISTERS),
    model(
        "multi-register",
        "transactions over registers whose values can repeat",
        &[Function {
            names: &["txn"],
            f: "txn",
            arguments: Arguments::Value("steps"),
            answer: Answer::List("steps"),
        }],
        judges::multi_registers,
    ),
    predicates::PREDICATE,
    causal::CAUSAL_REGISTER,
    // This row must come before the laws of sets, which accept rows as elements.
    monotonic::MONOTONIC,
    law(
        "unique-ids",
        "no identifier is returned twice",
        &[Function { answer: Answer::Value("id"), ..take(&["generate"], "generate") }],
        judges::ids,
    )
    .with(Keys::None, Values::Names),
    law(
        "bank",
        "the sum of all accounts is always the same",
        &[
            Function { arguments: Arguments::Transfer, ..put(&["transfer"], "transfer") },
            Function { answer: Answer::Balances("balances"), ..READ },
        ],
        judges::bank,
    ),
    law(
        "total-queue",
        "a queue that returns each element once, in any order",
        &[
            put_element(&["enqueue", "enq"], "enqueue"),
            Function { answer: Answer::Value("element"), ..take(&["dequeue", "deq"], "dequeue") },
            Function { answer: Answer::List("elements"), ..take(&["drain"], "drain") },
        ],
        judges::queue,
    )
    .with(Keys::None, Values::Names),
    batches::BATCH_QUEUE,
    batches::TOTAL_BATCH_QUEUE,
    law(
        "set-full",
        "a set whose reads return all elements that an earlier operation added or returned",
        &[put_element(&["add"], "add"), read_list("elements")],
        judges::set,
    )
    .with(Keys::None, Values::Names),
    law(
        "counter-bounds",
        "a counter whose reads are between the smallest and the greatest possible sum; all completed additions count, and running ones may count",
        &[increment("amount"), decrement("amount"), READ],
        judges::counter,
    ),
    law(
        "g-set",
        "a set whose reads may miss recent elements, but final reads return all of them",
        &[
            put_element(&["add", "broadcast"], "add"),
            Function { arguments: Arguments::Final, ..read_list("elements") },
        ],
        judges::converging_set,
    )
    .with(Keys::None, Values::Names),
    law(
        "g-counter",
        "a counter whose reads may miss recent additions, but final reads return the sum",
        &[increment("value"), decrement("value"), Function { arguments: Arguments::Final, ..READ }],
        judges::converging_counter,
    ),
    law(
        "causal-reverse",
        "a read that returns a write also returns all writes that had completed before that write started",
        &[put_element(&["write", "insert", "w", "add"], "write"), read_list("elements")],
        judges::order,
    )
    .with(Keys::None, Values::Names),
    law("recency", "registers whose reads are not stale", &[WRITE, READ], judges::recency)
        .with(Keys::Given, Values::Names),
    // No functions: `messages` translates Jepsen's operations.
    law("log", "logs with offsets, like Kafka's", &[], judges::log),
    traces::WATCH,
    traces::LEASES,
    traces::REGISTRY,
    traces::BALANCE,
    traces::BREAKER,
];

/// The functions of each model, without the models: a program that only reads files does not need
/// the checkers, which take long to compile.
pub(super) static FUNCTIONS: [&[Function]; CATALOG.len()] = {
    let mut all = [CATALOG[0].functions; CATALOG.len()];
    let mut row = 0;
    while row < all.len() {
        all[row] = CATALOG[row].functions;
        row += 1;
    }
    all
};
