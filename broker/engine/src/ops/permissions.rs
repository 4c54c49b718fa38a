//! The table of permissions: which ACL each action of a client needs. The required ACLs are the same as in
//! Kafka.
//!
//! An operation names its action in the type of an argument, such as `Allowed<to::DeleteTopic, String>`. Only
//! `access.rs` makes such a value.

use ringlog_security::access::{Operation, ResourceKind};

/// A row of the table.
pub trait Action: Copy + Send + 'static {
    /// What an ACL must allow.
    const OPERATION: Operation;
    /// The kind of resource that the ACL is about.
    const RESOURCE: ResourceKind;
    /// This operation on the cluster allows the action too, for all resources.
    const ON_CLUSTER: Option<Operation>;
}

macro_rules! table {
    ($($(#[$doc:meta])* $name:ident: $operation:ident on $resource:ident $(or $other:ident on Cluster)?;)*) => {
        /// The actions.
        pub mod to {
            use super::{Action, Operation, ResourceKind};
            $(
                $(#[$doc])*
                #[derive(Clone, Copy, Debug)]
                pub enum $name {}

                impl Action for $name {
                    const OPERATION: Operation = Operation::$operation;
                    const RESOURCE: ResourceKind = ResourceKind::$resource;
                    const ON_CLUSTER: Option<Operation> = table!(@ $($other)?);
                }
            )*
        }
    };
    (@) => { None };
    (@ $other:ident) => { Some(Operation::$other) };
}

table! {
    // Records.
    Produce:               Write on Topic;
    Consume:               Read on Topic;
    DeleteRecords:         Delete on Topic;
    DescribeProducers:     Read on Topic;
    FindEndOfEpoch:        Describe on Topic or ClusterAction on Cluster;
    /// A client that may write to some topic does not need this.
    GetProducerId:         IdempotentWrite on Cluster;

    // Topics.
    /// See a topic's name, its partitions, their replicas and their offsets.
    DescribeTopic:         Describe on Topic;
    CreateTopic:           Create on Topic or Create on Cluster;
    DeleteTopic:           Delete on Topic;
    AddPartitions:         Alter on Topic;
    DescribeTopicConfigs:  DescribeConfigs on Topic;
    AlterTopicConfigs:     AlterConfigs on Topic;

    // Consumer groups.
    /// Be a member, and commit offsets.
    UseGroup:              Read on Group;
    /// Commit or delete a group's offset in this topic.
    CommitOffset:          Read on Topic;
    ListGroup:             Describe on Group or Describe on Cluster;
    /// Describe a group, find its coordinator, and read its offsets.
    DescribeGroup:         Describe on Group;
    /// Delete a group, or some of its offsets.
    DeleteGroup:           Delete on Group;
    DescribeGroupConfigs:  DescribeConfigs on Group;
    AlterGroupConfigs:     AlterConfigs on Group;

    // Transactions.
    /// Use a transactional id, or produce as a named producer with this name.
    UseTransaction:        Write on TransactionalId;
    /// Describe a transaction, find its coordinator, and see it in lists.
    DescribeTransaction:   Describe on TransactionalId;
    /// End the transaction of any producer in any partition.
    EndAnyTransaction:     Alter on Cluster or ClusterAction on Cluster;

    // The cluster.
    /// See health, metrics, releases, disks and moves.
    DescribeCluster:       Describe on Cluster;
    /// Change nodes, replicas, leaders and the feature level.
    ChangeCluster:         Alter on Cluster;
    DescribeBrokerConfigs: DescribeConfigs on Cluster;
    AlterBrokerConfigs:    AlterConfigs on Cluster;
    /// Change the exchanges, queues and bindings of gateways.
    ChangeEntries:         ClusterAction on Cluster;
    ListUsersAndAcls:      Describe on Cluster;
    ChangeUsersAndAcls:    Alter on Cluster;
    ListQuotas:            DescribeConfigs on Cluster;
    ChangeQuotas:          AlterConfigs on Cluster;
}
