//! What an ack means.

use ringlog_loadgen::target::AckClass;

/// What an ack means. Every broker supports at least one of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Class {
    /// In the broker's memory or the page cache.
    Memory,
    /// On stable storage.
    Flushed,
}

impl Class {
    /// The class's name in the table and in the results.
    pub fn name(self) -> &'static str {
        match self {
            Class::Memory => "memory",
            Class::Flushed => "flushed",
        }
    }

    pub fn ack_class(self) -> AckClass {
        match self {
            Class::Memory => AckClass::Memory,
            Class::Flushed => AckClass::Flushed,
        }
    }
}
