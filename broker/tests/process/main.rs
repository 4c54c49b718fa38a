//! Tests of the real binary over TCP and on the command line.
//!
//! All of them are one test program. So the helpers are compiled once, and the test runner limits how many
//! brokers run at the same time.
#![forbid(unsafe_code)]

mod apply;
mod bad_input;
mod bank;
mod check;
mod cluster;
mod compat;
mod console;
mod console_commands;
mod consume;
mod crash;
mod damage;
mod demo;
mod elections;
mod faults;
mod groups;
mod helpers;
mod http;
mod http_descriptions;
mod issuer;
mod kafka;
mod killed_workers;
mod large;
mod mirrors;
mod mistakes;
mod monitoring;
mod moves;
mod outages;
mod produce;
mod queues;
mod quotas;
#[path = "../../../testing/storage/tests/storage/common/random_damage.rs"]
mod random_damage;
mod readers;
mod readme;
mod registry;
mod registry_tools;
mod remote;
mod rescue;
mod schema_ids;
mod side_files;
mod startup;
mod stopping;
mod streams;
mod topic;
mod waiting;
mod web;
mod wire;
