//! A function for each page.

pub mod access;
mod audit;
pub mod gateways;
mod group;
pub mod groups;
pub mod jump;
mod lag;
mod mirrors;
pub mod nodes;
pub mod overview;
mod queue;
pub mod record;
mod records;
mod remote;
pub mod schemas;
pub mod topic;
pub mod topics;
