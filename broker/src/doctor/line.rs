//! The result of one check.

use std::fmt;

/// How serious a result is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Nothing to do.
    Ok,
    /// A broker can run, but with less speed, durability or capacity.
    Warning,
    /// A broker cannot run.
    Fail,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Status::Ok => "ok",
            Status::Warning => "warning",
            Status::Fail => "fail",
        })
    }
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// How serious the result is.
    pub status: Status,
    /// The name of the check.
    pub what: &'static str,
    /// What the check found.
    pub detail: String,
    /// What to do, unless the status is `Ok`.
    pub advice: Option<String>,
}

impl Line {
    pub(super) fn ok(what: &'static str, detail: impl fmt::Display) -> Line {
        Line { status: Status::Ok, what, detail: detail.to_string(), advice: None }
    }

    pub(super) fn warning(what: &'static str, detail: impl fmt::Display, advice: impl fmt::Display) -> Line {
        Line { status: Status::Warning, what, detail: detail.to_string(), advice: Some(advice.to_string()) }
    }

    pub(super) fn fail(what: &'static str, detail: impl fmt::Display, advice: impl fmt::Display) -> Line {
        Line { status: Status::Fail, what, detail: detail.to_string(), advice: Some(advice.to_string()) }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:7}  {}: {}", self.status, self.what, self.detail)?;
        match &self.advice {
            Some(advice) => write!(f, "\n         → {advice}"),
            None => Ok(()),
        }
    }
}
