//! One file for each kind of request, or for some that belong together. A handler gets the decoded request
//! and returns the reply.

pub mod consumer_groups;
pub mod epochs;
pub mod fetch;
pub mod group_members;
pub mod group_offsets;
pub mod metadata;
pub mod offsets;
pub mod produce;
pub mod share_fetch;
pub mod share_groups;
pub mod transactions;
pub mod versions;
