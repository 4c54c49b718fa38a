//! A node that was alone becomes the first of a cluster.

use ringlog_protocol::messages::AlterTopic;

use super::*;

#[test]
fn a_node_that_was_alone_becomes_a_cluster_wherever_its_start_is_killed() {
    run(15, &["node that was alone began a cluster"], async |machines| {
        machines.start_alone(1);
        machines.create_on("many", 5, ("1", "1")).await;
        machines.create_on("orders", 1, ("1", "1")).await;
        let mut open = machines.open().await;
        open.produce_each(0..10, "from before").await;
        drop(open);
        for _ in 0..6 {
            machines.kill(1);
            if random_u64().is_multiple_of(2) {
                machines.hosts[&1].disk().crash();
            }
            machines.start(1);
            sleep(Duration::from_micros(random_u64() % 20_000)).await;
        }
        (2..=NODES).for_each(|node| machines.start(node));
        machines.wait_until_sound("many").await;
        assert_eq!(machines.open().await.produce("from now").await, 10);
        machines.reassign(vec![1, 2, 3]).await;
        let config = vec![("min.insync.replicas".to_owned(), Some("2".to_owned()))];
        let alter = AlterTopic { partitions: 3, name: "orders".into(), config };
        let () = connect(3).await.ask(Kind::AlterTopic, 0, &alter).await.1;
        machines.create("later", 3, "2").await;
        machines.wait_until_sound("orders").await;
        machines.kill(1);
        let mut open = machines.open().await;
        assert_eq!(open.produce("without the first node").await, 11);
        assert_eq!(open.read(12).await.len(), 12);
        drop(open);
        for node in 2..=NODES {
            let TopicMetadata { config, partitions, .. } = topic_of(node).await;
            assert_eq!(partitions.len(), 3);
            assert!(config.contains(&("min.insync.replicas".to_owned(), "2".to_owned())), "{config:?}");
        }
    });
}

/// A client that knows the deleted topic would mistake the new topic for it.
#[test]
fn the_id_of_a_topic_that_was_deleted_before_is_not_used_again() {
    run(1, &["node that was alone began a cluster"], async |machines| {
        machines.start_alone(1);
        machines.create_on("orders", 1, ("1", "1")).await;
        let deleted = topic_of(1).await.id;
        delete_topic(&mut connect(1).await, "orders").await;
        machines.restart(1);
        machines.create_on("orders", 1, ("1", "1")).await;
        assert!(topic_of(1).await.id > deleted);
    });
}
