//! Who a client is, and what it may do. This module knows neither frames nor storage.

pub mod addresses;
pub mod audit;
pub mod buckets;
pub mod by_machine;
pub mod caller;
mod certificates;
pub mod counts;
mod guesses;
pub mod issuer;
mod key_source;
pub mod login;
pub mod node;
pub mod refused_nodes;
pub mod registry_link;
pub mod secrets;
pub mod state;
pub mod throttle;
mod token;
pub mod turns;
pub mod typed_acls;
pub mod unserved;
