//! What operators ask of a cluster.

use super::*;

/// Users also apply settings for production to small clusters.
#[test]
fn a_record_needs_no_more_replicas_than_its_topic_has_now() {
    run(2, &[], async |machines| {
        machines.start_all();
        machines.create_on("orders", 1, ("1", "2")).await;
        assert_eq!(machines.open().await.produce("alone").await, 0);
        machines.reassign(vec![1, 2]).await;
        machines.wait_until_sound("orders").await;
        machines.kill(2);
        sleep(Duration::from_secs(5)).await;
        let mut open = machines.open().await;
        assert_eq!(open.refusal("b").await, ErrorCode::NotEnoughReplicas, "one of two is left");
    });
}

#[test]
fn a_partition_moves_while_it_is_used() {
    run(3, &["partition moved", "subscription ended with the leadership"], async |machines| {
        machines.begin().await;
        let mut open = machines.open().await;
        open.produce_each(0..50, &"m".repeat(10_000)).await;
        let old = open.leader;
        drop(open);
        // A start writes the node's records into segments.
        machines.restart(old);
        machines.start(LATER);
        machines.wait_for_leader(old).await;
        machines.wait_until("orders", |described| runs(described, LATER)).await;
        assert!(machines.has_files(old));
        let mut reading = machines.open().await;
        let subscribe = Subscribe { from: Position::End, credit_bytes: 1 << 20 };
        let (subscription, _): (_, Subscribed) =
            reading.client.ask(Kind::Subscribe, reading.handle, &subscribe).await;
        machines.reassign([LATER].into_iter().chain(all_but(old)).collect()).await;
        let ended = reading.client.next_frame().await;
        assert_eq!((ended.header.kind, ended.header.request), (Kind::Error, subscription.request));
        assert_eq!(ended.error().error_code(), ErrorCode::NotLeader);
        machines.wait_for_leader(LATER).await;
        let mut open = machines.open().await;
        assert_eq!((open.leader, open.produce("last").await), (LATER, 50));
        assert_eq!(open.read(51).await.len(), 51);
        machines.wait_until_files_are_gone(old).await;
        // The partition can return to a node that had it before.
        machines.reassign(vec![old, LATER]).await;
        drop(open);
        machines.kill(LATER);
        let mut open = machines.open().await;
        assert_eq!(open.leader, old);
        assert_eq!(open.read(51).await.len(), 51);
    });
}

#[test]
fn a_new_node_takes_over_replicas_and_an_old_one_is_removed() {
    run(3, &["partition moved"], async |machines| {
        machines.begin().await;
        machines.create("many", 12, "2").await;
        machines.start(LATER);
        machines.wait_until("many", |described| runs(described, LATER)).await;
        machines.change(&ChangeCluster::Balance).await;
        // The new node has one of six shards, and there are 39 replicas.
        machines.wait_until("many", |described| described.nodes[3].replicas >= 6).await;
        assert_eq!(machines.open().await.produce("kept").await, 0);
        machines.change(&ChangeCluster::Empty { node: 1 }).await;
        machines.wait_until("many", |described| described.nodes[0].replicas == 0).await;
        machines.kill(1);
        machines.wait_until("many", |described| !described.nodes[0].is_running).await;
        machines.change(&ChangeCluster::Remove { node: 1 }).await;
        machines.wait_until_sound_with("many", &[2, 3, 4]).await;
        machines.wait_until("many", |described| described.nodes.len() == 3).await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("more").await, 1);
        assert_eq!(open.read(2).await.len(), 2);
    });
}

#[test]
fn balance_spreads_the_leaders_if_each_node_has_each_partition() {
    run(2, &[], async |machines| {
        machines.begin().await;
        machines.create("many", 99, "2").await;
        for partition in 0..99 {
            machines
                .change(&ChangeCluster::Reassign { topic: "many".into(), partition, nodes: vec![2, 1, 3] })
                .await;
        }
        machines.wait_until("many", |described| described.nodes[1].leads >= 99).await;
        machines.change(&ChangeCluster::Balance).await;
        let are_spread = |described: &DescribeClusterReply| {
            described
                .nodes
                .iter()
                .all(|known| (known.leads as usize).abs_diff(20 * shards_of(known.node)) <= 2)
        };
        machines.wait_until("many", are_spread).await;
    });
}

#[test]
fn a_drained_node_leads_nothing() {
    run(2, &["partitions handed over"], async |machines| {
        machines.begin().await;
        machines.create("many", 12, "2").await;
        machines.wait_until_sound("many").await;
        let leads =
            |wanted: bool| move |described: &DescribeClusterReply| (described.nodes[1].leads > 0) == wanted;
        machines.wait_until("many", leads(true)).await;
        machines.drain(2, true).await;
        machines.wait_until("many", leads(false)).await;
        // A drained node leads when no other node can.
        machines.kill(1);
        machines.kill(3);
        machines.start(1);
        machines.start(3);
        sleep(Duration::from_secs(40)).await;
        machines.wait_until("many", leads(false)).await;
        machines.drain(2, false).await;
        machines.wait_until("many", leads(true)).await;
    });
}

/// The last in-sync replica is lost, and an operator lets another one lead.
#[test]
fn an_unclean_election_loses_only_what_the_new_leader_lacks() {
    run(3, &["follower's log shortened"], async |machines| {
        machines.start_all();
        machines.create_on("orders", 1, ("2", "1")).await;
        machines.wait_until_sound("orders").await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("kept").await, 0);
        let (best, late) = (open.leader, RefCell::new(0));
        machines
            .wait_until("orders", |described| {
                let others = described.partitions[0].replicas.iter().filter(|node| **node != best);
                others.for_each(|node| *late.borrow_mut() = *node);
                described.partitions[0].in_sync.len() == 2
            })
            .await;
        let late = late.take();
        machines.kill(late);
        open.produce_each(1..5, "lost").await;
        drop(open);
        machines.kill(best);
        machines.start(late);
        machines.wait_until("orders", |described| runs(described, late) && !runs(described, best)).await;
        machines.wait_until("orders", |described| described.partitions[0].eligible == [best]).await;
        let elect = ChangeCluster::ElectUnclean { topic: "orders".into(), partition: 0, node: late };
        machines.change(&elect).await;
        let mut open = machines.open().await;
        assert_eq!((open.leader, open.produce("instead").await), (late, 1));
        // The old leader takes over the log of the new one.
        machines.start(best);
        machines.wait_until("orders", |described| described.partitions[0].in_sync.len() == 2).await;
        assert_eq!(open.produce("more").await, 2);
        drop(open);
        machines.kill(late);
        let mut open = machines.open().await;
        assert_eq!(open.leader, best);
        assert_eq!(open.read(3).await.len(), 3);
    });
}

/// While the node was cut off, its replica was moved away, and the metadata entries about the move are gone.
#[test]
fn a_replica_that_was_moved_away_unnoticed_does_not_count_when_it_returns() {
    run(3, &["metadata taken over from a snapshot", "snapshot of the metadata"], async |machines| {
        machines.begin().await;
        machines.start(LATER);
        machines.wait_until("orders", |described| runs(described, LATER)).await;
        let mut open = machines.open().await;
        open.produce_each(0..10, "kept").await;
        let away = other_than(open.leader);
        drop(open);
        machines.cut_off(away, true);
        machines.avoid(away);
        let others = (1..=LATER).filter(|node| *node != away);
        machines.reassign(others.clone().collect()).await;
        for number in 0..60 {
            let name = format!("short-lived-{number}");
            machines.create(&name, 2, "1").await;
            delete_topic(&mut machines.connect().await, &name).await;
        }
        for node in others {
            machines.restart(node);
            drop(machines.open().await);
        }
        machines.cut_off(away, false);
        machines.running.borrow_mut().push(away);
        machines.wait_until("orders", |described| runs(described, away)).await;
        machines.reassign(vec![away, LATER]).await;
        machines.wait_for_leader(away).await;
        let mut open = machines.open().await;
        assert_eq!((open.leader, open.produce("more").await), (away, 10));
        assert_eq!(open.read(11).await.len(), 11);
    });
}

#[test]
fn a_move_to_a_node_that_is_lost_can_be_replaced() {
    run(2, &["partition moved"], async |machines| {
        machines.begin().await;
        machines.start(LATER);
        machines.wait_until("orders", |described| runs(described, LATER)).await;
        machines.kill(LATER);
        let change =
            ChangeCluster::Reassign { topic: "orders".into(), partition: 0, nodes: vec![1, 2, LATER] };
        machines.change(&change).await;
        machines.wait_until("orders", |described| !runs(described, LATER)).await;
        machines.change(&ChangeCluster::Balance).await;
        machines.change(&ChangeCluster::Empty { node: LATER }).await;
        machines.change(&ChangeCluster::Remove { node: LATER }).await;
        machines.wait_until_sound("orders").await;
    });
}
