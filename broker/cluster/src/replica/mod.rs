//! Replicas of partitions on several nodes: the connections between nodes, and the role of this node for each
//! partition. The rules are in the crate `replication`; this module connects them to sockets and to the
//! storage. It knows no clients.
//!
//! A batch with followers: enough replicas are in sync (`Replicas::admit`) → the leader's log → `feed` sends
//! it to each follower, while the leader's own commit is in progress → the follower's log and commit
//! (`Replicas::append`) → its report (`Replicas::report`) → `Replicas::follower_stored` on the leader → the
//! high watermark moves, and the producer gets its acknowledgement.

pub mod address_book;
mod admission;
pub mod backlogs;
mod catch_up;
pub mod dialer;
mod doubtful_cuts;
pub mod feed;
mod following;
mod hand_over;
mod history_check;
mod holds;
pub mod inner_clients;
pub mod leaderless;
pub mod leading;
mod liveness;
mod log_starts;
pub mod metadata_log;
mod metadata_role;
mod move_rates;
mod near;
mod node_requests;
mod notices;
pub mod packets;
pub mod proposals;
mod queue_requests;
mod remote_parts;
pub mod replicas;
pub mod report;
mod requests;
mod review;
pub mod role;
mod role_table;
mod roles;
pub mod session;
mod sessions;
mod stall_timer;
mod stalls;
pub mod steps;
pub mod transaction_requests;
pub mod turn;
mod unreached;
mod watchlist;
