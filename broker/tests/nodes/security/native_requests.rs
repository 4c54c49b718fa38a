//! The permissions that each request of Ringlog's own protocol needs.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_client::Record;
use ringlog_protocol::messages::*;
use ringlog_protocol::{Ack, Body, ErrorCode, Kind, try_encode};
use ringlog_reactor::sleep;
use ringlog_security::access::Operation::*;
use ringlog_security::access::{Entity, Key, Name, Rate, Resource, ResourceKind, Rule};
use ringlog_security::sasl::credential::Hash;

use super::permissions::{self, Answer, Requests};
use super::{CLUSTER, GROUP, ORDERS, OTHER, Right, Secured, TRANSACTION, client_of, run};
use crate::wire_client::WireClient;
use crate::{batch_of, fetch_from, new_topic, produce_frame};

/// The requests that need no permission: they authenticate, or concern only what the connection has already.
/// A worker is checked when it begins, and again after each change of the ACLs.
const FREE: [Kind; 8] = [
    Kind::Want,
    Kind::Settle,
    Kind::Hello,
    Kind::Authenticate,
    Kind::Ping,
    Kind::Close,
    Kind::Credit,
    Kind::Unsubscribe,
];
const OWN: Right = (Write, TRANSACTION);

struct Row {
    kind: Kind,
    rights: &'static [Right],
    /// Makes the frame from the number of the request and a handle.
    frame: Box<dyn Fn(u32, u32) -> Bytes>,
    is_served: fn(&Answer) -> bool,
}

impl Row {
    /// The request is not refused, but its reply leaves out the topic.
    fn lists_orders(self) -> Row {
        Row { is_served: |answer| answer.text.contains(ORDERS.1), ..self }
    }
}

fn row(kind: Kind, rights: &'static [Right], body: impl Body + 'static) -> Row {
    let frame = move |number, handle| {
        try_encode(
            kind,
            number,
            if kind > Kind::Open && kind != Kind::OpenNear { handle } else { 0 },
            0,
            &body,
        )
        .unwrap()
        .freeze()
    };
    Row { kind, rights, frame: Box::new(frame), is_served: |answer| !answer.is_denied }
}

fn of_topics(topic_id: u64) -> Vec<Row> {
    const DESCRIBE: &[Right] = &[(Describe, ORDERS)];
    let produce = |number, handle| produce_frame(number, handle, Ack::Disk, &batch_of(&["a"])).into();
    let alter = |partitions, config| AlterTopic { name: OTHER.1.into(), partitions, config };
    vec![
        row(Kind::Metadata, DESCRIBE, MetadataRequest { topics: Some(vec![ORDERS.1.into()]) }),
        row(Kind::DescribeCluster, DESCRIBE, DescribeCluster { topic: Some(ORDERS.1.into()) }),
        row(Kind::DescribeReplicas, DESCRIBE, DescribeReplicas { topic_id }),
        row(Kind::Metadata, DESCRIBE, MetadataRequest { topics: None }).lists_orders(),
        row(Kind::DescribeReplicas, &[(Describe, CLUSTER)], DescribeReplicas { topic_id: u64::MAX }),
        row(Kind::Open, DESCRIBE, Open { topic: ORDERS.1.into(), partition: 0 }),
        row(
            Kind::OpenNear,
            DESCRIBE,
            OpenNear { open: Open { topic: ORDERS.1.into(), partition: 0 }, rack: "a".into() },
        ),
        row(Kind::ListOffsets, DESCRIBE, ListOffsets { at: Position::End }),
        Row { frame: Box::new(produce), ..row(Kind::Produce, &[(Write, ORDERS)], ()) },
        row(Kind::Fetch, &[(Read, ORDERS)], fetch_from(0)),
        row(Kind::Subscribe, &[(Read, ORDERS)], Subscribe { from: Position::End, credit_bytes: 1 }),
        row(Kind::CreateTopic, &[(Create, OTHER)], new_topic(OTHER.1, 1)),
        row(Kind::AlterTopic, &[(Alter, OTHER)], alter(2, vec![])),
        row(Kind::AlterTopic, &[(AlterConfigs, OTHER)], alter(0, vec![("retention.ms".into(), None)])),
        row(Kind::AlterTopic, &[(AlterConfigs, OTHER)], alter(0, vec![])),
        row(Kind::DeleteTopic, &[(Delete, OTHER)], DeleteTopic { name: OTHER.1.into() }),
    ]
}

fn of_coordinators() -> Vec<Row> {
    let id = || TRANSACTION.1.to_owned();
    let group = |rights, action| row(Kind::Group, rights, GroupRequest { group: GROUP.1.into(), action });
    let transaction = |action| row(Kind::Transaction, &[OWN], TransactionRequest { id: id(), action });
    let offsets = || vec![GroupOffset { topic: ORDERS.1.into(), partition: 0, offset: 0 }];
    let (topics, owned) = (Some(vec![ORDERS.1.into()]), Some(vec![]));
    vec![
        group(
            &[(Read, GROUP), (Read, ORDERS)],
            GroupAction::Commit { member: String::new(), epoch: -1, offsets: offsets() },
        ),
        group(&[(Describe, GROUP)], GroupAction::Describe),
        group(
            &[(Describe, GROUP), (Describe, ORDERS)],
            GroupAction::Offsets { partitions: vec![(ORDERS.1.into(), vec![0])] },
        ),
        Row {
            is_served: |answer| answer.text.contains(GROUP.1),
            ..group(&[(Describe, GROUP)], GroupAction::List)
        },
        group(
            &[(Read, GROUP), (Describe, ORDERS)],
            GroupAction::Heartbeat { member: "a".into(), epoch: 0, client: "a".into(), topics, owned },
        ),
        // Both the group's offsets and its member name the topic.
        group(&[(Describe, GROUP), (Describe, ORDERS)], GroupAction::Describe).lists_orders(),
        group(&[(Delete, GROUP)], GroupAction::Delete),
        transaction(TransactionAction::Begin { timeout_ms: 10_000 }),
        row(Kind::Join, &[OWN, (Write, ORDERS)], Join { transaction: id(), producer: 0, epoch: 0 }),
        group(
            &[OWN, (Read, GROUP), (Read, ORDERS)],
            GroupAction::CommitInTransaction {
                member: String::new(),
                epoch: -1,
                offsets: offsets(),
                transaction: id(),
                producer: 0,
                producer_epoch: 0,
            },
        ),
        transaction(TransactionAction::End { producer: 0, epoch: 0, is_commit: false }),
        row(Kind::Resume, &[OWN, (Write, ORDERS)], Resume { name: id() }),
    ]
}

fn of_queues() -> Vec<Row> {
    const QUEUE: Resource<'_> = Resource(ResourceKind::Group, "mails");
    let queue = |rights, action| row(Kind::Queue, rights, QueueRequest { group: QUEUE.1.into(), action });
    let dead_letters = vec![("errors.deadletterqueue.topic.name".into(), Some(OTHER.1.into()))];
    vec![
        queue(
            &[(Read, QUEUE), (Read, ORDERS)],
            QueueAction::Create { topic: ORDERS.1.into(), from: Position::End },
        ),
        queue(&[(AlterConfigs, QUEUE)], QueueAction::Alter(vec![("order".into(), None)])),
        queue(&[(AlterConfigs, QUEUE), (Write, OTHER), (Read, ORDERS)], QueueAction::Alter(dead_letters)),
        queue(
            &[(Read, QUEUE), (Read, ORDERS)],
            QueueAction::Reset { topic: ORDERS.1.into(), starts: vec![(0, 0)] },
        ),
        queue(
            &[(Read, QUEUE), (Read, ORDERS)],
            QueueAction::Redrive { topic: ORDERS.1.into(), records: vec![(0, 0)] },
        ),
        queue(
            &[(Read, QUEUE), (Read, ORDERS)],
            QueueAction::Discard { topic: ORDERS.1.into(), records: vec![(0, 0)] },
        ),
        queue(&[(Write, ORDERS)], QueueAction::Schedule { topic: ORDERS.1.into() }),
        queue(&[(DescribeConfigs, QUEUE)], QueueAction::Settings),
        queue(&[(Describe, QUEUE), (Describe, ORDERS)], QueueAction::Describe).lists_orders(),
        Row {
            is_served: |answer| answer.text.contains(QUEUE.1),
            ..queue(&[(Describe, QUEUE)], QueueAction::List)
        },
        row(Kind::Work, &[(Read, QUEUE), (Read, ORDERS)], Work { group: QUEUE.1.into(), lock_ms: 0 }),
        queue(&[(Delete, QUEUE)], QueueAction::Delete),
    ]
}

#[test]
fn a_worker_ends_when_it_loses_its_permission() {
    run(&["worker-keeps-rights"], async |secured| {
        let alice = client_of("alice").connect([secured.node.address.to_string()]).await.unwrap();
        let producer = secured.admin.producer(ORDERS.1).build().await.unwrap();
        for left in [(Read, GROUP), (Read, ORDERS)] {
            secured.allow(&[(Read, GROUP), (Read, ORDERS)]).await;
            let mut worker = alice.queue(ORDERS.1, GROUP.1).build().await.unwrap();
            sleep(Duration::from_secs(1)).await;
            secured.allow(&[left, (Describe, ORDERS)]).await;
            producer.send(Record::new("secret")).await.unwrap().await.unwrap();
            let error = worker.next().await.unwrap_err().to_string();
            assert!(error.contains("has no right to read"), "{error}");

            secured.allow(&[(Read, GROUP), (Read, ORDERS)]).await;
            let job = loop {
                if let Ok(job) = worker.next().await {
                    break job;
                }
            };
            assert_eq!(job.deliveries(), 1);
            job.ack().await.unwrap();
        }
    });
}

fn of_the_cluster() -> Vec<Row> {
    const DESCRIBE: &[Right] = &[(Describe, CLUSTER)];
    const ALTER: &[Right] = &[(Alter, CLUSTER)];
    let change = |one| AccessRequest::Change { changes: vec![one], old_valid_ms: 0 };
    let rule = Key::Rule(Rule::allow("bob", Read, ORDERS));
    let quota = Key::Quota(Entity { user: Name::Is("bob".into()), client: Name::Any }, Rate::Produce);
    vec![
        row(Kind::Ping, &[], ()),
        row(Kind::DescribeCluster, &[], DescribeCluster { topic: None }),
        row(Kind::ChangeCluster, ALTER, ChangeCluster::Balance),
        row(Kind::DescribeHealth, DESCRIBE, ()),
        row(Kind::Operate, DESCRIBE, Operate::Describe),
        row(Kind::Operate, ALTER, Operate::CancelMoves),
        row(Kind::Operate, ALTER, Operate::Replace { node: 1, by: 2 }),
        row(Kind::Operate, DESCRIBE, Operate::PlanBalance),
        row(Kind::Operate, &[(AlterConfigs, CLUSTER)], Operate::Set(Vec::new())),
        row(Kind::Mirror, DESCRIBE, MirrorRequest { name: String::new(), action: MirrorAction::Describe }),
        row(Kind::Mirror, ALTER, MirrorRequest { name: "old".into(), action: MirrorAction::Pause }),
        row(Kind::Remote, DESCRIBE, RemoteRequest::Describe),
        row(Kind::Remote, ALTER, RemoteRequest::ListPoints(None)),
        row(Kind::Upgrade, DESCRIBE, Upgrade { action: UpgradeAction::Describe }),
        row(Kind::Upgrade, ALTER, Upgrade { action: UpgradeAction::Hold }),
        row(Kind::Access, DESCRIBE, AccessRequest::Users),
        row(Kind::Access, DESCRIBE, AccessRequest::Rules),
        row(Kind::Access, DESCRIBE, AccessRequest::Test { rule: rule.remove().0 }),
        row(Kind::Access, &[(DescribeConfigs, CLUSTER)], AccessRequest::Quotas),
        row(Kind::Access, ALTER, change(rule.put(&()))),
        row(Kind::Access, ALTER, change(Key::User("bob".into(), Hash::Sha256).remove())),
        row(Kind::Access, &[(AlterConfigs, CLUSTER)], change(quota.put(&1000.0))),
    ]
}

fn table(topic_id: u64) -> Vec<Row> {
    [of_topics(topic_id), of_coordinators(), of_queues(), of_the_cluster()].into_iter().flatten().collect()
}

#[test]
fn no_request_is_found_that_is_served_before_the_login() {
    run(&["served-before-login"], async |secured| {
        let refused = WireClient::introduce(secured.node.address, Hello::new("test", None)).await;
        assert_eq!(refused.err(), Some(ErrorCode::AuthenticationRequired));
        let rest = [
            row(Kind::Close, &[], ()),
            row(Kind::Credit, &[], Credit { bytes: 1 }),
            row(Kind::Unsubscribe, &[], Unsubscribe { subscription: 1 }),
        ];
        for Row { kind, frame, .. } in table(1).into_iter().chain(rest) {
            let mut client = secured.announce().await;
            client.send_raw(frame(1, 1)).await.unwrap();
            let refused = client.next_frame().await.error();
            assert_eq!(refused.error_code(), ErrorCode::AuthenticationRequired, "{kind:?}");
            assert_eq!(client.read_to_end().await, 0);
        }
    });
}

pub struct Native;

/// A client with the handle of a partition of `orders`, and the number of its last request.
pub struct Opener(WireClient, u32, u32);

impl Opener {
    async fn ask(&mut self, Row { frame, .. }: &Row) -> Answer {
        let Opener(client, handle, number) = self;
        *number += 1;
        client.send_raw(frame(*number, *handle)).await.unwrap();
        let mut reply = client.next_frame().await;
        while reply.header.request != *number {
            reply = client.next_frame().await;
        }
        let is_denied =
            reply.header.kind == Kind::Error && reply.error().error_code() == ErrorCode::NotAuthorized;
        let body = if is_denied { &[][..] } else { &reply.body };
        Answer { is_denied, text: format!("{:?} {}", reply.header.kind, body.escape_ascii()) }
    }
}

impl Requests for Native {
    const NAME: &str = "native";
    const MUTANTS: &[&str] = &["rights-kept", "unruled-resource-open"];
    type Client = Opener;

    fn kinds() -> Vec<String> {
        let kinds = Kind::ALL.iter().filter(|kind| kind.is_request() && !FREE.contains(kind));
        kinds.map(|kind| format!("{kind:?}")).collect()
    }

    async fn begin(secured: &Secured, partition: u32) -> (Opener, Vec<permissions::Row<Opener>>) {
        secured.allow(&[(Describe, ORDERS)]).await;
        let mut client = secured.native("alice").await;
        let (header, opened): (_, Opened) =
            client.ask(Kind::Open, 0, &Open { topic: ORDERS.1.into(), partition }).await;
        let rows = table(opened.topic_id).into_iter().map(Rc::new).map(|row| permissions::Row::<Opener> {
            kind: format!("{:?}", row.kind),
            rights: row.rights,
            is_served: row.is_served,
            ask: Box::new(move |client| {
                let row = Rc::clone(&row);
                Box::pin(async move { vec![client.ask(&row).await] })
            }),
        });
        (Opener(client, header.handle, 100), rows.collect())
    }
}
