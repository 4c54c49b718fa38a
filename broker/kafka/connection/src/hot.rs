//! The handlers that producers and consumers wait for, as functions for the table of requests.
//!
//! They are plain functions, so this crate compiles them. A closure in the table would be compiled for size.

use ringlog_kafka::request::Request;

use crate::client::Call;
use crate::dispatch::Whole;
use crate::handlers::{
    consumer_groups, epochs, group_members, group_offsets, metadata, offsets, share_groups, transactions,
};
use crate::whole;

macro_rules! functions {
    ($($name:ident => $handler:path,)*) => {$(
        /// Answers the request with this name.
        #[inline(never)]
        pub fn $name(call: Call, request: Request) -> Whole {
            let answer: fn(Call, Request) -> Whole = whole!($handler);
            answer(call, request)
        }
    )*};
}

functions! {
    add_offsets_to_txn => transactions::add_offsets,
    add_partitions_to_txn => transactions::add_partitions,
    consumer_group_heartbeat => consumer_groups::heartbeat,
    end_txn => transactions::end,
    find_coordinator => group_members::find_coordinator,
    heartbeat => group_members::heartbeat,
    init_producer_id => transactions::begin,
    join_group => group_members::join,
    leave_group => group_members::leave,
    list_offsets => offsets::answer,
    metadata => metadata::answer,
    offset_commit => group_offsets::commit,
    offset_for_leader_epoch => epochs::answer,
    share_group_heartbeat => share_groups::heartbeat,
    sync_group => group_members::sync,
    txn_offset_commit => group_offsets::commit_in_transaction,
}
