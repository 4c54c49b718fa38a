//! The commands for users, access rules and quotas.

pub mod acl;
pub mod quota;
pub mod user;
