//! How a subcommand reports a failure.

use std::path::Path;
use std::process::ExitCode;
use std::{fmt, io};

use ringlog_broker_http::describe::problem::Problem;
use ringlog_client::AdminError;
use ringlog_reactor::say;
use ringlog_reactor::signal::Signal;

/// Why a subcommand failed.
#[derive(Debug)]
pub enum Failure {
    /// The reader closed standard output (`ringlog consume … | head`). This is not an error, and nothing is
    /// printed.
    OutputClosed,
    /// A signal stopped the command before it was done.
    Stopped(Signal),
    /// The command failed; the message for the user.
    Said(String),
    /// The command did not begin; the message for the user. It has an exit code of its own.
    Refused(String),
    /// The output already shows the failure. The number is the exit code.
    Told(u8),
}

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Failure {
        Failure::said(error)
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Failure {
        Failure::Said(problem.reason)
    }
}

impl Failure {
    /// A failure with a message.
    pub fn said(what: impl fmt::Display) -> Failure {
        Failure::Said(what.to_string())
    }

    /// A refusal with a message.
    pub fn refused(what: impl fmt::Display) -> Failure {
        Failure::Refused(what.to_string())
    }

    /// For `map_err`: makes the message "cannot `action`: error".
    pub fn cannot(action: &str) -> impl Fn(io::Error) -> Failure {
        move |error| Failure::said(format!("cannot {action}: {error}"))
    }

    /// For `map_err`: makes the message for a file that cannot be read.
    pub fn cannot_read(path: &Path) -> impl Fn(io::Error) -> Failure {
        move |error| Failure::said(format!("cannot read {}: {error}", path.display()))
    }

    /// A failed write to standard output.
    pub fn output(error: &io::Error) -> Failure {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Failure::OutputClosed,
            _ => Failure::said(format!("cannot write to standard output: {error}")),
        }
    }

    /// The message, if there is one.
    pub fn message(&self) -> &str {
        match self {
            Failure::Said(what) | Failure::Refused(what) => what,
            Failure::OutputClosed | Failure::Stopped(_) | Failure::Told(_) => "",
        }
    }

    /// Prints the message and returns the exit code.
    pub fn report(self) -> ExitCode {
        match self {
            Failure::OutputClosed => ExitCode::SUCCESS,
            Failure::Stopped(signal) => signal.end_process(),
            Failure::Said(what) => {
                say!("ringlog: {what}");
                ExitCode::FAILURE
            }
            Failure::Refused(what) => {
                say!("ringlog: {what}");
                ExitCode::from(2)
            }
            Failure::Told(code) => ExitCode::from(code),
        }
    }
}
