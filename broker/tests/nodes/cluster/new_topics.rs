//! New topics need a majority of the nodes, and not all of them.

use ringlog_protocol::messages::{AlterTopic, PartitionReplicas};

use super::super::kafka::groups::Member;
use super::*;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn topics_partitions_and_the_first_group_are_created_while_a_node_is_away() {
    run(3, &["new replica on a node that is away"], async |machines| {
        machines.begin().await;
        for (away, name) in (1..).zip(["without-1", "without-2", "without-3"]) {
            machines.wait_until_sound("orders").await;
            machines.kill(away);
            machines.wait_until("orders", |described| !runs(described, away)).await;
            let begun = now();
            let mut client = machines.connect().await;
            let (_, created): (_, CreateTopicReply) =
                client.ask(Kind::CreateTopic, 0, &new_topic(name, 4)).await;
            assert_eq!(created.topic.partitions.len(), 4);
            let alter = AlterTopic { partitions: 7, name: name.into(), config: Vec::new() };
            let () = client.ask(Kind::AlterTopic, 0, &alter).await.1;
            assert!(now() - begun < 4 * SECOND, "both took {:?}", now() - begun);
            let is_led_by_others = |described: &DescribeClusterReply| {
                let mut partitions = described.partitions.iter();
                partitions
                    .all(|known| known.replicas.len() == 3 && known.leader != 0 && known.replicas[0] != away)
            };
            machines.wait_until(name, is_led_by_others).await;
            let brokers: Vec<_> = all_but(away).map(kafka_address).collect();
            let mut member = Member::at(&brokers, name, None).await;
            member.take_part().await;
            assert_eq!(member.commit(7).await, 0);
            // The absent node follows when it is back.
            machines.start(away);
            machines.wait_until_sound(name).await;
            machines.wait_until_sound("__consumer_offsets").await;
        }
    });
}

#[test]
fn a_drained_node_gets_replicas_only_if_there_is_no_other() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        machines.drain(2, true).await;
        machines.create("during-the-work", 3, "2").await;
        let is_last = |known: &PartitionReplicas| known.replicas[2] == 2 && known.leader != 2;
        machines.wait_until("during-the-work", |described| described.partitions.iter().all(is_last)).await;
        for node in [1, 3] {
            machines.drain(node, true).await;
        }
        let mut client = machines.connect().await;
        let refused = client.try_ask::<_, CreateTopicReply>(Kind::CreateTopic, 0, &new_topic("u", 1)).await;
        let error = refused.expect_err("no node may lead");
        assert_eq!(error.error_code(), ErrorCode::InvalidConfig);
        assert!(error.message.contains("--undo"), "{error:?}");
    });
}
