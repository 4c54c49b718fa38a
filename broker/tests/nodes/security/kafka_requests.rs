//! The permissions that each request of Kafka's protocol needs, in all its versions.

use std::fmt::Debug;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::LazyLock;

use regex::Regex;
use ringlog_broker_kafka::served;
use ringlog_kafka::StrBytes;
use ringlog_kafka::messages::create_topics_request::CreatableTopic;
use ringlog_kafka::messages::*;
use ringlog_kafka::protocol::Request;
use ringlog_security::access::Operation::*;
use ringlog_security::access::{Resource, ResourceKind};

use super::permissions::{self, Answer, Answers, Requests};
use super::{CLUSTER, GROUP, ORDERS, OTHER, Right, Secured, TRANSACTION, kafka, run};
use crate::batch_of;
use crate::kafka::{KafkaClient, fetch, metadata_of, produce};

/// The id of a transaction that stays open.
const OPEN: Resource<'_> = Resource(ResourceKind::TransactionalId, "open");

static DENIED: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r" (partition_)?error_code: (29|30|31|53)\b").unwrap());

/// The reply as text. `None` if the broker has closed the connection.
type Reply<'a> = Pin<Box<dyn Future<Output = Option<String>> + 'a>>;
type Ask = Box<dyn Fn(&mut KafkaClient, i16) -> Reply<'_>>;

struct Row {
    key: i16,
    /// The first version that can express this request.
    since: i16,
    /// The last version of this request that the library has.
    until: i16,
    rights: &'static [Right],
    is_served: fn(&Answer) -> bool,
    ask: Ask,
}

impl Row {
    fn versions(&self) -> impl Iterator<Item = i16> {
        let (kind, first, last) = served().into_iter().find(|one| one.0 as i16 == self.key).unwrap();
        (if kind == ApiKey::Produce { 3 } else { first.max(self.since) })..=last.min(self.until)
    }

    fn since(self, since: i16) -> Row {
        Row { since, ..self }
    }

    fn served_if(self, is_served: fn(&Answer) -> bool) -> Row {
        Row { is_served, ..self }
    }

    /// The request is not refused, but its reply leaves out the topic.
    fn lists_orders(self) -> Row {
        self.served_if(|answer| answer.text.contains(ORDERS.1))
    }

    fn in_all_versions(self) -> permissions::Row<KafkaClient> {
        let kind = format!("{:?}", ApiKey::try_from(self.key).unwrap());
        let (rights, is_served, row) = (self.rights, self.is_served, Rc::new(self));
        permissions::Row { kind, rights, is_served, ask: Box::new(move |client| row.clone().ask_all(client)) }
    }

    fn ask_all(self: Rc<Row>, client: &mut KafkaClient) -> Answers<'_> {
        Box::pin(async move {
            let mut answers = Vec::new();
            for version in self.versions() {
                let reply = (self.ask)(client, version).await.expect("the connection stays open");
                answers.push(Answer {
                    is_denied: DENIED.is_match(&reply),
                    text: format!("version {version}: {reply}"),
                });
            }
            answers
        })
    }
}

/// `fill` gets an empty request and its version.
fn row<R: Request<Response: Debug> + Default + 'static>(
    rights: &'static [Right],
    fill: impl Fn(&mut R, i16) + 'static,
) -> Row {
    let ask: Ask = Box::new(move |client, version| {
        let mut asked = R::default();
        fill(&mut asked, version);
        Box::pin(async move { Some(format!("{:?}", client.try_ask(version, &asked).await?)) })
    });
    Row { key: R::KEY, since: 0, until: R::VERSIONS.max, rights, is_served: |answer| !answer.is_denied, ask }
}

/// The only item of a list. It is added at the first call.
fn one<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.resize_with(1, T::default);
    &mut list[0]
}

fn name<T: From<StrBytes>>(resource: Resource<'static>) -> T {
    StrBytes::from_static_str(resource.1).into()
}

/// Puts partition 0 of `orders` into a list of topics.
macro_rules! orders {
    ($topics:expr, $name:ident, $partitions:ident) => {{
        let topic = one(&mut $topics);
        topic.$name = name(ORDERS);
        one(&mut topic.$partitions);
    }};
}

fn of_records(known: &MetadataResponse) -> Vec<Row> {
    let id = known.topics[0].topic_id;
    vec![
        row(&[(Write, ORDERS)], |it, _| *it = produce(-1, &[(0, batch_of(&["a"]))])),
        row(&[(Write, ORDERS), (Write, TRANSACTION)], |it, _| {
            *it = produce(-1, &[(0, batch_of(&["a"]))]).with_transactional_id(Some(name(TRANSACTION)));
        }),
        row::<FetchRequest>(&[(Read, ORDERS)], move |it, _| {
            *it = fetch(0, &[0]);
            it.topics[0].topic_id = id;
        }),
        row::<MetadataRequest>(&[(Describe, ORDERS)], move |it, version| {
            let topic = one(it.topics.insert(Vec::new()));
            match version {
                ..13 => topic.name = Some(name(ORDERS)),
                _ => (topic.name, topic.topic_id) = (None, id),
            }
        }),
        row::<ListOffsetsRequest>(&[(Describe, ORDERS)], |it, _| orders!(it.topics, name, partitions)),
        row::<OffsetForLeaderEpochRequest>(&[(Describe, ORDERS)], |it, _| {
            orders!(it.topics, topic, partitions)
        }),
        row::<OffsetForLeaderEpochRequest>(&[(ClusterAction, CLUSTER)], |it, _| {
            orders!(it.topics, topic, partitions)
        }),
        row::<DeleteTopicsRequest>(&[(Describe, ORDERS)], move |it, _| one(&mut it.topics).topic_id = id)
            .since(6)
            .lists_orders(),
        row::<DeleteRecordsRequest>(&[(Delete, ORDERS)], |it, _| orders!(it.topics, name, partitions)),
        row::<DescribeProducersRequest>(&[(Read, ORDERS)], |it, _| {
            orders!(it.topics, name, partition_indexes)
        }),
    ]
}

fn of_topics() -> Vec<Row> {
    fn create() -> CreateTopicsRequest {
        let topic = CreatableTopic::default()
            .with_name(name(OTHER))
            .with_num_partitions(1)
            .with_replication_factor(1);
        CreateTopicsRequest::default().with_topics(vec![topic])
    }
    vec![
        row::<MetadataRequest>(&[(Describe, ORDERS)], |it, version| {
            it.topics = (version == 0).then(Vec::new)
        })
        .lists_orders(),
        row::<DescribeTopicPartitionsRequest>(&[(Describe, ORDERS)], |_, _| {}).lists_orders(),
        row::<DescribeTopicPartitionsRequest>(&[(Describe, ORDERS)], |it, _| {
            one(&mut it.topics).name = name(ORDERS)
        }),
        row(&[(Create, CLUSTER), (DescribeConfigs, OTHER)], |it, _| *it = create().with_validate_only(true))
            .since(5)
            .served_if(|answer| answer.text.contains("retention.ms")),
        row(&[(Create, OTHER)], |it, _| *it = create()),
        row::<CreatePartitionsRequest>(&[(Alter, OTHER)], |it, version| {
            let topic = one(&mut it.topics);
            (topic.name, topic.count, topic.assignments) = (name(OTHER), 2 + i32::from(version), None);
        }),
        // The id of a topic is in the reply only if the client may delete it.
        row::<DeleteTopicsRequest>(&[(Delete, OTHER)], |it, _| one(&mut it.topics).name = Some(name(OTHER)))
            .since(6)
            .served_if(|answer| answer.text.contains("72696e67-")),
        row::<DeleteTopicsRequest>(&[(Delete, OTHER)], |it, version| match version {
            ..6 => it.topic_names.push(name(OTHER)),
            _ => one(&mut it.topics).name = Some(name(OTHER)),
        }),
    ]
}

fn of_configs() -> Vec<Row> {
    macro_rules! configs {
        ($resource:ident, $type:literal) => {
            [
                configs!(DescribeConfigsRequest, DescribeConfigs, $resource, $type),
                configs!(AlterConfigsRequest, AlterConfigs, $resource, $type),
                configs!(IncrementalAlterConfigsRequest, AlterConfigs, $resource, $type),
            ]
        };
        ($request:ty, $operation:ident, $resource:ident, $type:literal) => {
            row::<$request>(&[($operation, $resource)], |it, _| {
                one(&mut it.resources).resource_type = $type;
                one(&mut it.resources).resource_name = name($resource);
            })
        };
    }
    [configs!(ORDERS, 2), configs!(CLUSTER, 4), configs!(GROUP, 32)].into_iter().flatten().collect()
}

fn of_groups() -> Vec<Row> {
    vec![
        row::<FindCoordinatorRequest>(&[(Describe, GROUP)], |it, version| match version {
            ..4 => it.key = name(GROUP),
            _ => it.coordinator_keys.push(name(GROUP)),
        }),
        row::<OffsetCommitRequest>(&[(Read, GROUP), (Read, ORDERS)], |it, _| {
            it.group_id = name(GROUP);
            orders!(it.topics, name, partitions);
        }),
        row::<OffsetFetchRequest>(&[(Describe, GROUP), (Describe, ORDERS)], |it, version| {
            if version < 8 {
                it.group_id = name(GROUP);
                orders!(*it.topics.insert(Vec::new()), name, partition_indexes);
            } else {
                one(&mut it.groups).group_id = name(GROUP);
                orders!(*one(&mut it.groups).topics.insert(Vec::new()), name, partition_indexes);
            }
        }),
        row::<OffsetFetchRequest>(&[(Describe, GROUP), (Describe, ORDERS)], |it, version| match version {
            ..8 => (it.group_id, it.topics) = (name(GROUP), None),
            _ => (one(&mut it.groups).group_id, one(&mut it.groups).topics) = (name(GROUP), None),
        })
        .since(2)
        .lists_orders(),
        row::<ListGroupsRequest>(&[(Describe, GROUP)], |_, _| {})
            .served_if(|answer| answer.text.contains(GROUP.1)),
        row::<ListGroupsRequest>(&[(Describe, CLUSTER)], |_, _| {})
            .served_if(|answer| answer.text.contains(GROUP.1)),
        row::<JoinGroupRequest>(&[(Read, GROUP)], |it, _| it.group_id = name(GROUP)),
        row::<SyncGroupRequest>(&[(Read, GROUP)], |it, _| it.group_id = name(GROUP)),
        row::<HeartbeatRequest>(&[(Read, GROUP)], |it, _| it.group_id = name(GROUP)),
        row::<LeaveGroupRequest>(&[(Read, GROUP)], |it, _| it.group_id = name(GROUP)),
        row::<DescribeGroupsRequest>(&[(Describe, GROUP)], |it, _| it.groups.push(name(GROUP))),
        row::<OffsetDeleteRequest>(&[(Delete, GROUP), (Read, ORDERS)], |it, _| {
            it.group_id = name(GROUP);
            orders!(it.topics, name, partitions);
        }),
        row::<DeleteGroupsRequest>(&[(Delete, GROUP)], |it, _| it.groups_names.push(name(GROUP))),
        row::<ConsumerGroupHeartbeatRequest>(&[(Read, GROUP), (Describe, ORDERS)], |it, _| {
            (it.group_id, it.member_id, it.rebalance_timeout_ms) = (name(GROUP), "member".into(), 1000);
            (it.subscribed_topic_names, it.topic_partitions) = (Some(vec![name(ORDERS)]), Some(Vec::new()));
        }),
        row::<ConsumerGroupDescribeRequest>(&[(Describe, GROUP), (Describe, ORDERS)], |it, _| {
            it.group_ids.push(name(GROUP))
        }),
        // The member leaves, because a group with members would refuse the commit of the next round.
        row::<ConsumerGroupHeartbeatRequest>(&[(Read, GROUP)], |it, _| {
            (it.group_id, it.member_id, it.member_epoch) = (name(GROUP), "member".into(), -1);
        }),
    ]
}

fn of_share_groups(known: &MetadataResponse) -> Vec<Row> {
    const SHARED: Resource<'_> = Resource(ResourceKind::Group, "shared");
    let id = known.topics[0].topic_id;
    let open = move |it: &mut ShareFetchRequest, _| {
        (it.group_id, it.member_id, it.max_records) = (Some(name(SHARED)), Some("member".into()), 1);
        one(&mut it.topics).topic_id = id;
        one(&mut it.topics[0].partitions);
    };
    vec![
        row::<AlterShareGroupOffsetsRequest>(&[(Read, SHARED), (Read, ORDERS)], |it, _| {
            it.group_id = name(SHARED);
            orders!(it.topics, topic_name, partitions);
        }),
        row::<DescribeShareGroupOffsetsRequest>(&[(Describe, SHARED), (Describe, ORDERS)], |it, _| {
            one(&mut it.groups).group_id = name(SHARED);
            orders!(*one(&mut it.groups).topics.insert(Vec::new()), topic_name, partitions);
        }),
        row::<ShareGroupHeartbeatRequest>(&[(Read, SHARED), (Describe, ORDERS)], |it, _| {
            (it.group_id, it.member_id) = (name(SHARED), "member".into());
            it.subscribed_topic_names = Some(vec![name(ORDERS)]);
        }),
        row::<ShareGroupDescribeRequest>(&[(Describe, SHARED), (Describe, ORDERS)], |it, _| {
            it.group_ids.push(name(SHARED))
        }),
        row(&[(Read, SHARED), (Read, ORDERS)], open),
        // Each attempt closes the session, so it opens a session first.
        Row {
            ask: Box::new(move |client, version| {
                let (mut first, mut last) =
                    (ShareFetchRequest::default(), ShareAcknowledgeRequest::default());
                open(&mut first, version);
                (last.group_id, last.member_id) = (first.group_id.clone(), first.member_id.clone());
                (last.share_session_epoch, one(&mut last.topics).topic_id) = (-1, id);
                one(&mut one(&mut last.topics[0].partitions).acknowledgement_batches);
                Box::pin(async move {
                    client.try_ask(version, &first).await?;
                    Some(format!("{:?}", client.try_ask(version, &last).await?))
                })
            }),
            ..row::<ShareAcknowledgeRequest>(&[(Read, SHARED), (Read, ORDERS)], |_, _| {})
        },
        row::<ShareGroupHeartbeatRequest>(&[(Read, SHARED)], |it, _| {
            (it.group_id, it.member_id, it.member_epoch) = (name(SHARED), "member".into(), -1);
        }),
        row::<DeleteShareGroupOffsetsRequest>(&[(Delete, SHARED), (Read, ORDERS)], |it, _| {
            (it.group_id, one(&mut it.topics).topic_name) = (name(SHARED), name(ORDERS));
        }),
    ]
}

fn of_transactions() -> Vec<Row> {
    const OWN: Right = (Write, TRANSACTION);
    vec![
        row::<FindCoordinatorRequest>(&[(Describe, TRANSACTION)], |it, version| {
            it.key_type = 1;
            match version {
                ..4 => it.key = name(TRANSACTION),
                _ => it.coordinator_keys.push(name(TRANSACTION)),
            }
        })
        .since(1),
        row::<InitProducerIdRequest>(&[(Write, ORDERS)], |it, _| it.transactional_id = None),
        row::<InitProducerIdRequest>(&[(IdempotentWrite, CLUSTER)], |it, _| it.transactional_id = None),
        row::<InitProducerIdRequest>(&[OWN], |it, _| {
            (it.transactional_id, it.transaction_timeout_ms) = (Some(name(TRANSACTION)), 10_000);
        }),
        row::<AddPartitionsToTxnRequest>(&[OWN, (Write, ORDERS)], |it, _| {
            it.v3_and_below_transactional_id = name(TRANSACTION);
            orders!(it.v3_and_below_topics, name, partitions);
        }),
        row::<AddOffsetsToTxnRequest>(&[OWN, (Read, GROUP)], |it, _| {
            (it.transactional_id, it.group_id) = (name(TRANSACTION), name(GROUP));
        }),
        row::<TxnOffsetCommitRequest>(&[OWN, (Read, GROUP), (Read, ORDERS)], |it, _| {
            (it.transactional_id, it.group_id) = (name(TRANSACTION), name(GROUP));
            orders!(it.topics, name, partitions);
        }),
        row::<EndTxnRequest>(&[OWN], |it, _| it.transactional_id = name(TRANSACTION)),
        row::<WriteTxnMarkersRequest>(&[(Alter, CLUSTER)], |it, _| {
            orders!(one(&mut it.markers).topics, name, partition_indexes)
        }),
        row::<WriteTxnMarkersRequest>(&[(ClusterAction, CLUSTER)], |it, _| {
            orders!(one(&mut it.markers).topics, name, partition_indexes)
        }),
        row::<DescribeTransactionsRequest>(&[(Describe, TRANSACTION)], |it, _| {
            it.transactional_ids.push(name(TRANSACTION))
        }),
        row::<DescribeTransactionsRequest>(&[(Describe, OPEN), (Describe, ORDERS)], |it, _| {
            it.transactional_ids.push(name(OPEN))
        })
        .lists_orders(),
        row::<ListTransactionsRequest>(&[(Describe, TRANSACTION)], |_, _| {})
            .served_if(|answer| answer.text.contains(TRANSACTION.1)),
    ]
}

fn of_the_cluster() -> Vec<Row> {
    const DESCRIBE: &[Right] = &[(Describe, CLUSTER)];
    const ALTER: &[Right] = &[(Alter, CLUSTER)];
    vec![
        row::<DescribeClusterRequest>(&[], |_, _| {}),
        row::<DescribeClusterRequest>(DESCRIBE, |it, _| it.include_cluster_authorized_operations = true)
            .served_if(|answer| !answer.text.contains("operations: 0,")),
        row::<DescribeLogDirsRequest>(DESCRIBE, |it, _| it.topics = None).since(3),
        row::<DescribeQuorumRequest>(DESCRIBE, |it, _| {
            let topic = one(&mut it.topics);
            topic.topic_name = TopicName(StrBytes::from_static_str("__cluster_metadata"));
            one(&mut topic.partitions);
        }),
        row::<UnregisterBrokerRequest>(ALTER, |it, _| it.broker_id = BrokerId(9)),
        row::<ElectLeadersRequest>(ALTER, |it, _| {
            orders!(*it.topic_partitions.insert(Vec::new()), topic, partitions)
        }),
        row::<AlterPartitionReassignmentsRequest>(ALTER, |it, _| orders!(it.topics, name, partitions)),
        row::<ListPartitionReassignmentsRequest>(DESCRIBE, |_, _| {}),
        row::<CreateAclsRequest>(ALTER, |it, _| {
            let rule = one(&mut it.creations);
            (rule.resource_type, rule.operation, rule.permission_type) = (2, 3, 3);
            (rule.resource_name, rule.principal, rule.host) = (name(ORDERS), "User:bob".into(), "*".into());
        }),
        row::<DescribeAclsRequest>(DESCRIBE, |it, _| {
            (it.resource_type_filter, it.operation, it.permission_type) = (1, 1, 1)
        }),
        row::<DeleteAclsRequest>(ALTER, |it, _| {
            let filter = one(&mut it.filters);
            (filter.resource_type_filter, filter.operation, filter.permission_type) = (2, 1, 1);
        }),
        row::<AlterClientQuotasRequest>(&[(AlterConfigs, CLUSTER)], |it, _| {
            let entry = one(&mut it.entries);
            let (entity, quota) = (one(&mut entry.entity), one(&mut entry.ops));
            (entity.entity_type, entity.entity_name) = ("user".into(), Some("bob".into()));
            (quota.key, quota.value) = ("producer_byte_rate".into(), 1000.0);
        }),
        row::<DescribeClientQuotasRequest>(&[(DescribeConfigs, CLUSTER)], |_, _| {}),
        row::<AlterUserScramCredentialsRequest>(ALTER, |it, _| {
            let user = one(&mut it.upsertions);
            (user.name, user.mechanism, user.iterations) = ("bob".into(), 1, 4096);
            (user.salt, user.salted_password) = (vec![1; 16].into(), vec![2; 32].into());
        }),
        row::<DescribeUserScramCredentialsRequest>(DESCRIBE, |_, _| {}),
    ]
}

async fn table() -> Vec<Row> {
    let known = kafka("admin").await.ask(12, &metadata_of([ORDERS.1])).await;
    let parts = [
        of_records(&known),
        of_topics(),
        of_configs(),
        of_groups(),
        of_share_groups(&known),
        of_transactions(),
        of_the_cluster(),
    ];
    parts.into_iter().flatten().collect()
}

#[test]
fn no_request_is_found_that_is_served_before_the_login() {
    run(&["served-before-login"], async |_| {
        for row in table().await {
            for version in row.versions() {
                let mut client = KafkaClient::connect().await;
                assert_eq!((row.ask)(&mut client, version).await, None);
            }
        }
    });
}

pub struct Kafka;

impl Requests for Kafka {
    const NAME: &str = "kafka";
    const MUTANTS: &[&str] = &[];
    type Client = KafkaClient;

    fn kinds() -> Vec<String> {
        let is_login =
            |kind: &_| matches!(kind, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
        served()
            .into_iter()
            .map(|one| one.0)
            .filter(|kind| !is_login(kind))
            .map(|kind| format!("{kind:?}"))
            .collect()
    }

    /// Connections go to the cores in turn, and each round makes three.
    async fn begin(_: &Secured, _: u32) -> (KafkaClient, Vec<permissions::Row<KafkaClient>>) {
        open_transaction().await;
        (kafka("alice").await, table().await.into_iter().map(Row::in_all_versions).collect())
    }
}

/// Begins a transaction that has `orders`.
async fn open_transaction() {
    let mut admin = kafka("admin").await;
    admin.ask(3, &FindCoordinatorRequest::default().with_key(name(OPEN)).with_key_type(1)).await;
    let begin = InitProducerIdRequest::default().with_transactional_id(Some(name(OPEN)));
    let producer = admin.ask(0, &begin.with_transaction_timeout_ms(900_000)).await;
    let mut add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(name(OPEN))
        .with_v3_and_below_producer_id(producer.producer_id)
        .with_v3_and_below_producer_epoch(producer.producer_epoch);
    orders!(add.v3_and_below_topics, name, partitions);
    admin.ask(0, &add).await;
}
