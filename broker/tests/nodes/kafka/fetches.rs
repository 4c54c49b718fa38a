//! Long requests to produce, and fetch sessions.

use ringlog_kafka::Uuid;
use ringlog_kafka::messages::fetch_request::ForgottenTopic;

use super::admin::grow;
use super::*;

/// Some clients send batches for all partitions at once.
#[test]
fn a_request_that_does_not_fit_into_memory_is_appended_as_it_arrives() {
    run(2, async |node, mut client| {
        let count = 24;
        assert_eq!(grow(&mut client, "orders", count).await, 0);
        let batch_of_a_mebibyte = |partition: i32| {
            let mut builder = BatchBuilder::new(1 << 20);
            builder.push(1, None, Some(&vec![partition as u8; 1_000_000]), []).unwrap();
            (partition, builder.finish_plain())
        };
        let mut batches: Vec<_> = (0..count).map(batch_of_a_mebibyte).collect();
        batches[5].0 = 1_000;
        for version in [7, 9] {
            let stored = client.ask(version, &produce(-1, &batches)).await;
            assert_eq!(stored.responses.len(), 1, "one topic");
            for (at, stored) in (0..).zip(&stored.responses[0].partition_responses) {
                let code = if at == 5 { Code::UnknownTopicOrPartition.code() } else { 0 };
                assert_eq!(stored.error_code, code, "{stored:?}");
            }
        }
        assert_eq!(ends_of(node.address).await, Some([2, 2]));
        // Only requests with batches may be this large.
        let mut stranger = KafkaClient::connect().await;
        let start = [&(20_i32 << 20).to_be_bytes()[..], &[0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff]].concat();
        stranger.stream.send(vec![start.into()]).await.unwrap();
        assert!(stranger.next::<MetadataRequest>(1).await.is_none());
    });
}

/// Clients that continue to ask for a deleted topic would otherwise ask without a pause.
#[test]
fn a_fetch_waits_for_records_although_one_partition_does_not_exist() {
    run(2, async |_node, mut client| {
        let begun = now();
        let found = client.fetch(1, &[0, 0, 0, 0]).await;
        assert_eq!(found[3].0, Code::UnknownTopicOrPartition.code());
        assert!(now() - begun >= Duration::from_secs(10));
    });
}

struct Session {
    id: i32,
    epoch: i32,
    version: i16,
    topic: Uuid,
}

impl Session {
    /// Asks for changed partitions. Returns the error, and the partitions in the reply.
    async fn fetch(
        &mut self,
        client: &mut KafkaClient,
        changed: &[(i32, i64)],
        forgotten: &[i32],
    ) -> (i16, Vec<(i32, bool)>) {
        let has_ids = self.version >= 13;
        let (name, id) = if has_ids { (TopicName::default(), self.topic) } else { (name(), Uuid::nil()) };
        let partitions = changed.iter().map(|(partition, offset)| {
            FetchPartition::default()
                .with_partition(*partition)
                .with_fetch_offset(*offset)
                .with_partition_max_bytes(1 << 20)
        });
        let topic = FetchTopic::default()
            .with_topic(name.clone())
            .with_topic_id(id)
            .with_partitions(partitions.collect());
        let forgotten =
            ForgottenTopic::default().with_topic(name).with_topic_id(id).with_partitions(forgotten.to_vec());
        let request = FetchRequest::default()
            .with_max_wait_ms(10)
            .with_min_bytes(1)
            .with_max_bytes(10 << 20)
            .with_session_id(self.id)
            .with_session_epoch(self.epoch)
            .with_topics(if changed.is_empty() { vec![] } else { vec![topic] })
            .with_forgotten_topics_data(vec![forgotten]);
        let found = client.ask(self.version, &request).await;
        if found.error_code == 0 {
            (self.id, self.epoch) = (found.session_id, self.epoch + 1);
        }
        let partitions = found.responses.iter().flat_map(|topic| &topic.partitions);
        let has_records =
            |records: &Option<Bytes>| records.as_ref().is_some_and(|records| !records.is_empty());
        (found.error_code, partitions.map(|one| (one.partition_index, has_records(&one.records))).collect())
    }
}

#[test]
fn in_a_session_only_changes_are_sent() {
    run(4, async |_node, mut client| {
        let known = client.ask(12, &metadata_of(["orders"])).await;
        // The first round leaves a record in partitions 0 and 1.
        for (version, start) in [(11, 0), (16, 1)] {
            let mut session = Session { id: 0, epoch: 0, version, topic: known.topics[0].topic_id };
            let all = [(0, start), (1, start), (2, 0)];
            let quiet = |has: bool| vec![(0, false), (1, has), (2, false)];
            assert_eq!(session.fetch(&mut client, &all, &[]).await, (0, quiet(false)));
            assert!(session.id > 0);
            assert_eq!(session.fetch(&mut client, &[], &[]).await, (0, vec![]), "no news");
            client.produce_one(1, batch_of(&["a"])).await;
            assert_eq!(session.fetch(&mut client, &[], &[]).await, (0, vec![(1, true)]));
            client.produce_one(0, batch_of(&["a"])).await;
            let forgets = session.fetch(&mut client, &[(1, start + 1)], &[0]).await;
            assert_eq!(forgets, (0, vec![]), "it has read partition 1, and does not want 0 any more");
            assert_eq!(session.fetch(&mut client, &[(0, start)], &[]).await, (0, vec![(0, true)]));
            session.epoch += 1;
            let (wrong_epoch, unknown) = (Code::InvalidFetchSessionEpoch, Code::FetchSessionIdNotFound);
            assert_eq!(session.fetch(&mut client, &[], &[]).await, (wrong_epoch.code(), vec![]));
            session.id += 1;
            assert_eq!(session.fetch(&mut client, &[], &[]).await, (unknown.code(), vec![]));
        }
    });
}

/// The first partition would otherwise fill every reply.
#[test]
fn all_partitions_of_a_session_have_their_turn() {
    run(3, async |_node, mut client| {
        client.produce(-1, &batch_for_each(PARTITIONS, &["a"])).await;
        let mut request = fetch(1, &[0, 0, 0]).with_max_bytes(1).with_session_epoch(0);
        let mut served = Vec::new();
        for epoch in 1..=7 {
            let found = client.ask(11, &request).await;
            let has_records = |one: &&PartitionData| one.records != Some(Bytes::new());
            served.extend(
                found.responses[0].partitions.iter().filter(has_records).map(|one| one.partition_index),
            );
            request =
                request.with_topics(Vec::new()).with_session_id(found.session_id).with_session_epoch(epoch);
        }
        assert_eq!(served, [0, 1, 2, 0, 1, 2, 0]);
    });
}

#[test]
fn a_fetch_is_hardly_woken_before_its_bytes_are_there() {
    for (shards, from) in [(1, &[0][..]), (1, &[0, 0, 0]), (3, &[0, 0, 0])] {
        let simulation = Simulation::new(1);
        simulation.run(async {
            let ((_node, mut writer), batch) = (start(shards).await, batch_of(&["a"]));
            let (mut reader, begun) = (KafkaClient::connect().await, now());
            reader.send(11, &fetch(300 * batch.len() as i32, from)).await;
            for _ in 0..300 {
                writer.produce_one(0, batch.clone()).await;
            }
            let found = reader.next::<FetchRequest>(11).await.expect("an answer");
            assert_eq!(found.responses[0].partitions[0].records.as_ref().unwrap().len(), 300 * batch.len());
            assert!(now() - begun < Duration::from_secs(9), "its bytes have ended the wait");
        });
        let woken = simulation.reached()["waiting fetch woken"];
        assert!(woken < 50, "{woken} times for 300 batches, with {shards} shards");
    }
}

async fn fetch_during_a_commit(_node: SimNode, mut client: KafkaClient) {
    let batch = batch_of(&["a"]);
    let (mut reader, begun) = (KafkaClient::connect().await, now());
    for offset in 0..20 {
        client.send(9, &produce(-1, &[(0, batch.clone())])).await;
        reader.fetch(batch.len() as i32, &[offset]).await;
        client.next::<ProduceRequest>(9).await.expect("an answer");
    }
    assert!(now() - begun < Duration::from_secs(9), "no fetch has waited for further bytes");
}

#[test]
fn a_waiting_fetch_counts_batches_that_are_not_durable_yet() {
    run(3, fetch_during_a_commit);
}
