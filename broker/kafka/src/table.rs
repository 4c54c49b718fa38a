//! The table of requests: their versions, the core that answers them, and their handlers.

use ringlog_broker_kafka_connection::dispatch::Place::{Controller, Group, SecondGroup, Socket, Transaction};
use ringlog_broker_kafka_connection::dispatch::Runs::{self, On};
use ringlog_broker_kafka_connection::dispatch::{Table, served_by_node};
use ringlog_broker_kafka_connection::{Served, hot, whole};
use ringlog_kafka::messages::ApiKey::*;

use crate::handlers::{
    acls, cluster, configs, consumer_groups, group_admin, log_dirs, moves, partitions, quorum, quotas,
    records, share_groups, share_offsets, topics, transaction_tools, users,
};

/// All requests that a broker answers. A handler in `whole!` is compiled in this crate, and one of `hot` in
/// the optimized crate. The table is a static, because the closures of a constant can be compiled again for
/// each of its users.
pub static TABLE: Table = &[
    // Versions below 3 are refused, but librdkafka compresses batches only if version 0 is named
    // (KAFKA-18659).
    (Produce, 0, 12, Runs::Produce),
    (Fetch, 4, 18, Runs::Fetch),
    (ListOffsets, 1, 10, On(Socket, hot::list_offsets)),
    (Metadata, 0, 13, On(Socket, hot::metadata)),
    (OffsetCommit, 2, 9, On(Group, hot::offset_commit)),
    (OffsetFetch, 1, 9, On(Socket, whole!(group_admin::fetch_offsets))),
    (FindCoordinator, 0, 6, On(Controller, hot::find_coordinator)),
    (JoinGroup, 0, 9, On(Group, hot::join_group)),
    (Heartbeat, 0, 4, On(Group, hot::heartbeat)),
    (LeaveGroup, 0, 5, On(Group, hot::leave_group)),
    (SyncGroup, 0, 5, On(Group, hot::sync_group)),
    (DescribeGroups, 0, 6, On(Socket, whole!(group_admin::describe))),
    (ListGroups, 0, 5, On(Socket, whole!(group_admin::list))),
    (SaslHandshake, 0, 1, Runs::Login),
    (ApiVersions, 0, 4, Runs::Login),
    (CreateTopics, 2, 7, On(Controller, whole!(topics::create))),
    (DeleteTopics, 1, 6, On(Controller, whole!(topics::delete))),
    (DeleteRecords, 0, 2, On(Socket, whole!(records::delete))),
    (InitProducerId, 0, 5, On(Transaction, hot::init_producer_id)),
    (OffsetForLeaderEpoch, 2, 4, On(Socket, hot::offset_for_leader_epoch)),
    (AddPartitionsToTxn, 0, 3, On(Transaction, hot::add_partitions_to_txn)),
    (AddOffsetsToTxn, 0, 4, On(Transaction, hot::add_offsets_to_txn)),
    (EndTxn, 0, 5, On(Transaction, hot::end_txn)),
    (WriteTxnMarkers, 1, 1, On(Socket, whole!(transaction_tools::write_markers))),
    (TxnOffsetCommit, 0, 5, On(SecondGroup, hot::txn_offset_commit)),
    (DescribeAcls, 1, 3, On(Controller, whole!(acls::describe))),
    (CreateAcls, 1, 3, On(Controller, whole!(acls::create))),
    (DeleteAcls, 1, 3, On(Controller, whole!(acls::delete))),
    (DescribeConfigs, 1, 4, On(Socket, whole!(configs::describe))),
    (AlterConfigs, 0, 2, On(Controller, whole!(configs::replace))),
    (DescribeLogDirs, 1, 4, On(Socket, whole!(log_dirs::answer))),
    (SaslAuthenticate, 0, 2, Runs::Login),
    (CreatePartitions, 0, 3, On(Controller, whole!(topics::grow))),
    (DeleteGroups, 0, 2, On(Socket, whole!(group_admin::delete))),
    (ElectLeaders, 0, 2, On(Controller, whole!(moves::elect))),
    (IncrementalAlterConfigs, 0, 1, On(Controller, whole!(configs::alter))),
    (AlterPartitionReassignments, 0, 1, On(Controller, whole!(moves::reassign))),
    (ListPartitionReassignments, 0, 0, On(Socket, whole!(cluster::moves))),
    (OffsetDelete, 0, 0, On(Group, whole!(group_admin::delete_offsets))),
    (DescribeClientQuotas, 0, 1, On(Controller, whole!(quotas::describe))),
    (AlterClientQuotas, 0, 1, On(Controller, whole!(quotas::alter))),
    (DescribeUserScramCredentials, 0, 0, On(Controller, whole!(users::describe))),
    (AlterUserScramCredentials, 0, 0, On(Controller, whole!(users::alter))),
    (DescribeQuorum, 0, 2, On(Controller, whole!(quorum::describe))),
    (DescribeCluster, 0, 1, On(Socket, whole!(cluster::describe))),
    (DescribeProducers, 0, 0, On(Socket, whole!(transaction_tools::describe_producers))),
    (UnregisterBroker, 0, 0, On(Controller, whole!(quorum::unregister))),
    (DescribeTransactions, 0, 0, On(Socket, whole!(transaction_tools::describe))),
    (ListTransactions, 0, 2, On(Socket, whole!(transaction_tools::list))),
    (ConsumerGroupHeartbeat, 0, 1, On(Group, hot::consumer_group_heartbeat)),
    (ConsumerGroupDescribe, 0, 1, On(Socket, whole!(consumer_groups::describe))),
    (DescribeTopicPartitions, 0, 0, On(Socket, whole!(partitions::describe))),
    (ShareGroupHeartbeat, 1, 1, On(Group, hot::share_group_heartbeat)),
    (ShareGroupDescribe, 1, 1, On(Socket, whole!(share_groups::describe))),
    (ShareFetch, 1, 2, Runs::Share),
    (ShareAcknowledge, 1, 2, Runs::Share),
    (
        DescribeShareGroupOffsets,
        0,
        1,
        On(Socket, |call, request| Box::pin(share_offsets::describe(call, request))),
    ),
    (AlterShareGroupOffsets, 0, 0, On(Group, whole!(share_offsets::alter))),
    (DeleteShareGroupOffsets, 0, 0, On(Group, whole!(share_offsets::delete))),
];

/// The kinds of requests that are answered, with their first and their last version.
pub fn served() -> Vec<Served> {
    served_by_node(TABLE, true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_names_the_same_versions() {
        let page = include_str!("../../../docs/kafka.md");
        let table = page.split("| number | request | versions |").nth(1).expect("the table").lines().skip(2);
        let rows: Vec<&str> = table.take_while(|line| line.starts_with('|')).collect();
        let served = served()
            .into_iter()
            .map(|(kind, first, last)| format!("| {} | {kind:?} | {first} to {last} |", kind as i16));
        assert_eq!(rows, served.collect::<Vec<_>>());
    }

    #[test]
    fn everything_that_earlier_versions_answered_is_answered() {
        let rows =
            include_str!("../../../compat/kafka-requests.txt").lines().filter(|row| !row.starts_with('#'));
        for row in rows {
            let parts: Vec<&str> = row.split(' ').collect();
            let number = |at: usize| parts[at].parse::<i16>().unwrap();
            let is_answered = |(kind, first, last): &Served| {
                *kind as i16 == number(0) && *first <= number(2) && *last >= number(3)
            };
            assert!(served().iter().any(is_answered), "{row}");
        }
    }
}
