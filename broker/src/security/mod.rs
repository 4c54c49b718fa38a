//! Who a client is, and what it may do. This folder knows neither frames nor storage.

pub mod caller;
pub mod node;
pub mod secrets;
pub mod state;
pub mod unserved;
