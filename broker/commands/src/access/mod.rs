//! The commands for users, ACLs and quotas.

pub mod acl;
pub mod quota;
pub mod user;
