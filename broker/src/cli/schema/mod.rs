//! The commands that use a schema registry: `schema import`, and `consume --decode schema`.

pub mod decoder;
pub mod import;
pub mod remote;
