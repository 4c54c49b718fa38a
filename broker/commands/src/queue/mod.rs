//! `ringlog queue`, and the part of `ringlog group` that is about queues.

pub mod dead;
pub(crate) mod description;
