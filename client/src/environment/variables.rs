//! How variables are read, and their errors.

use std::sync::Arc;

use crate::error::ConnectError;

/// [`ClientBuilder::connect_from_env`](crate::ClientBuilder::connect_from_env) has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EnvError {
    /// A variable, or the file that it names, cannot be used.
    #[error("{name}: {reason}")]
    Variable {
        /// The variable.
        name: &'static str,
        /// What is wrong with the variable.
        reason: Arc<str>,
    },
    /// No connection could be made.
    #[error(transparent)]
    Connect(#[from] ConnectError),
}

impl EnvError {
    /// True if another attempt may succeed without a change of configuration.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Connect(error) if error.is_retryable())
    }
}

/// The value of a variable, if it is set and not empty.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) fn wrong(name: &'static str, reason: impl std::fmt::Display) -> EnvError {
    EnvError::Variable { name, reason: reason.to_string().into() }
}
