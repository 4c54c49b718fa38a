//! The schema registry as a state machine: subjects, their versions, ids and settings.
//!
//! [`State::apply`] takes the records of the topic `_schemas`, whose format is in `stored`. `read` has the
//! requests that only read. `register`, `delete` and `settings` decide a request without changing the state:
//! they return a [`Plan`] with the records to append, or a [`Refusal`] with Confluent's error code. `parsed`
//! parses a stored schema when it is needed.

mod content;
mod delete;
mod parsed;
mod read;
mod refusal;
mod register;
mod settings;
mod state;
mod stored;
#[cfg(test)]
mod tests;

pub use self::content::{Content, Reference, Version};
pub use self::read::Pick;
pub use self::refusal::{Code, Refusal};
pub use self::register::Proposal;
pub use self::settings::{Level, Mode};
pub use self::state::State;
pub use self::stored::{Fields, Plan, Record};
