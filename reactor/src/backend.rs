//! Which interface of the kernel a core uses.

use std::fmt;
use std::str::FromStr;

/// The interface of the kernel for sockets and files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// io_uring, the fastest one. Most containers forbid it.
    Uring,
    /// epoll for sockets, and threads for files. Writes are as durable as with io_uring.
    Epoll,
}

impl Backend {
    /// The backend that the variable `RINGLOG_IO` names, if it names one.
    pub fn from_environment() -> Option<Backend> {
        std::env::var("RINGLOG_IO").ok()?.parse().ok()
    }
}

impl FromStr for Backend {
    type Err = String;

    fn from_str(text: &str) -> Result<Backend, String> {
        match text.trim().to_lowercase().replace(['_', '-'], "").as_str() {
            "uring" | "iouring" => Ok(Backend::Uring),
            "epoll" => Ok(Backend::Epoll),
            _ => Err(format!("`{}` is neither `uring` nor `epoll`", text.escape_debug())),
        }
    }
}

impl fmt::Display for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Backend::Uring => "uring",
            Backend::Epoll => "epoll",
        })
    }
}
