//! The command `splitbrain maelstrom`: tests nodes in any language with the protocol and the
//! workloads of Maelstrom (github.com/jepsen-io/maelstrom).
//!
//! A node is a program that reads messages from its standard input and writes messages to its
//! standard output, one JSON object per line. `scenario` translates the flags to a scenario, and
//! the harness of Splitbrain runs it. `engine` and `cluster` connect the harness to the clients, the
//! services and the `nodes`, which run in virtual or real time. `verdict` checks the properties.
#![cfg(unix)]
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the nodes are real processes, and may need real time"
)]

/// Prints a line. Unlike `println!`, it does not panic if the reader has closed the pipe.
macro_rules! say {
    ($($part:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stdout(), $($part)*);
    }};
}

mod arguments;
mod cluster;
mod doctor;
mod elements;
mod engine;
mod history;
mod levels;
mod logs;
mod message;
mod nodes;
mod program;
mod recording;
mod report;
mod rewritten;
mod scenario;
mod services;
mod settings;
mod store;
mod test;
mod verdict;
mod workloads;

use arguments::Command;
pub use arguments::{Arguments, command_line};
pub use engine::PROTOCOL;
use nodes::{guard, real};
use report::TestVerdict;
use std::process::ExitCode;

/// The exit status of Maelstrom for errors and invalid arguments.
pub const EXIT_ERROR: u8 = 254;

/// Runs the command. The exit statuses are those of Maelstrom: 0 valid, 1 invalid, 2 unknown, 254
/// error.
pub fn command(arguments: &Arguments) -> ExitCode {
    let result = match &arguments.command {
        Command::Test(arguments) => test::test(arguments),
        Command::Doctor(arguments) => doctor::doctor(arguments),
        Command::Serve { store, .. } => store::print_pages(store).map(|()| TestVerdict::Valid),
        Command::Demo { .. } => Err(anyhow::anyhow!(
            "`demo` tests the examples that come with Maelstrom: use `test --bin PROGRAM` for each of them"
        )),
        Command::GuardNodes => {
            guard::run();
            Ok(TestVerdict::Valid)
        }
        Command::StartNode { command } => Err(real::replace_process(command)),
    };
    guard::finish();
    match result {
        Ok(TestVerdict::Valid) => ExitCode::SUCCESS,
        Ok(TestVerdict::Invalid) => ExitCode::from(1),
        Ok(TestVerdict::Unknown) => ExitCode::from(2),
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(EXIT_ERROR)
        }
    }
}
