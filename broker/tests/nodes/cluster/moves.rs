//! Moves with a rate, and goals that outlast their requests.

use ringlog_client::{Admin, ChangeCluster as Change, ClusterOperation};
use ringlog_kafka::StrBytes;
use ringlog_kafka::messages::IncrementalAlterConfigsRequest;
use ringlog_kafka::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ringlog_replication::levels;

use super::*;
use crate::kafka::KafkaClient;

const RECORD_BYTES: usize = 32 << 10;
/// This many records take 8 MiB.
const RECORDS: i64 = 256;

impl Machines {
    /// Begins a cluster of four whose topic is on the first three nodes.
    async fn begin_with_spare(&self, partitions: u32) -> Admin {
        self.start_all();
        self.create("orders", partitions, "2").await;
        self.start(LATER);
        self.wait_until("orders", |known| known.nodes.iter().filter(|one| one.is_running).count() == 4).await;
        self.wait_until_sound("orders").await;
        self.raise_level().await;
        self.client().await.admin()
    }

    async fn wait_for_operation(&self, is_reached: impl Fn(&ClusterOperation) -> bool) {
        while !self.client().await.admin().operation().await.is_ok_and(|known| is_reached(&known)) {
            sleep(PAUSE).await;
        }
    }
}

async fn set_rate(admin: &Admin, key: &str, rate: Option<&str>) {
    admin.alter_cluster([(key.to_owned(), rate.map(str::to_owned))]).await.unwrap();
}

/// Fills the first partition, and begins to move one of its followers to the last node.
async fn begin_move(machines: &Machines, admin: &Admin) -> Opening {
    let mut open = machines.open().await;
    open.produce_each(0..RECORDS, &"x".repeat(RECORD_BYTES)).await;
    let nodes = vec![open.leader, other_than(open.leader), LATER];
    admin.change_cluster(Change::Reassign { topic: "orders".into(), partition: 0, nodes }).await.unwrap();
    open
}

#[test]
fn a_move_keeps_the_rate_of_the_cluster_and_that_of_its_new_node() {
    for key in ["move.rate", "move.rate.4"] {
        run(1, &["backlog waits for its rate"], async |machines| {
            let admin = machines.begin_with_spare(1).await;
            set_rate(&admin, key, Some("256KiB/s")).await;
            drop(begin_move(machines, &admin).await);
            let began = now();
            machines.wait_for_operation(|known| known.moves.is_empty()).await;
            // The simulation has its own clock, so this does not depend on the machine.
            let seconds = (now() - began).as_secs_f64();
            assert!((0.9..1.1).contains(&(32.0 / seconds)), "{key}: {seconds} s");
        });
    }
}

async fn move_beside_producer(machines: &Machines) {
    let admin = machines.begin_with_spare(1).await;
    set_rate(&admin, "move.rate", Some("512KiB")).await;
    let (mut open, began) = (begin_move(machines, &admin).await, now());
    while !admin.operation().await.unwrap().moves.is_empty() {
        assert!(now() - began < Duration::from_secs(22), "the backlog needs 16 s");
        let sent = now();
        open.produce(&"y".repeat(RECORD_BYTES)).await;
        assert!(now() - sent < PAUSE, "the producer does not wait for the new replica");
        sleep(PAUSE / 5).await;
    }
    assert!(now() - began > Duration::from_secs(12), "new records give the backlog no free ride");
    assert!(open.high_watermark().await > 2 * RECORDS, "the producer is faster than the rate");
}

#[test]
fn a_move_keeps_its_rate_and_ends_while_producers_write_faster() {
    run(1, &[], move_beside_producer);
}

async fn lose_a_replica_during_a_slow_catch_up(machines: &Machines) {
    machines.begin_in_sync().await;
    set_rate(&machines.client().await.admin(), "move.rate", Some("1KiB")).await;
    let leader = machines.open().await.leader;
    let [late, lost] = [0, 1].map(|at| all_but(leader).nth(at).unwrap());
    machines.kill(late);
    machines.open().await.produce_each(0..RECORDS / 2, &"x".repeat(RECORD_BYTES)).await;
    machines.start(late);
    sleep(Duration::from_secs(10)).await;
    machines.wait_until("orders", |known| !known.partitions[0].in_sync.contains(&late)).await;
    machines.kill(lost);
    let is_back = machines.wait_until("orders", |known| known.partitions[0].in_sync.contains(&late));
    timeout(Duration::from_secs(15), is_back).await.expect("producers need it");
}

#[test]
fn a_rate_does_not_hold_for_a_replica_that_producers_need() {
    run(2, &[], lose_a_replica_during_a_slow_catch_up);
}

async fn empty_with_one_request(machines: &Machines) {
    // More partitions than move at the same time.
    let admin = machines.begin_with_spare(120).await;
    assert!(admin.change_cluster(Change::Empty { node: 3 }).await.unwrap() > 100);
    machines.restart(machines.voters().await[0]);
    let is_empty = machines.wait_until("orders", |known| known.nodes[2].replicas == 0);
    timeout(Duration::from_secs(60), is_empty).await.expect("the cluster goes on by itself");
    machines.wait_for_operation(|known| known.leaving.is_empty()).await;
}

#[test]
fn a_node_is_emptied_after_one_request_whichever_node_fails() {
    run(2, &["goal of the cluster reached", "plan made beside the core"], empty_with_one_request);
}

#[test]
fn a_cluster_is_balanced_after_one_request() {
    run(1, &[], async |machines| {
        let admin = machines.begin_with_spare(24).await;
        let plan = admin.plan_balance().await.unwrap();
        assert!(plan.iter().filter(|one| one.adding == [LATER]).count() >= 12);
        assert_eq!(admin.cluster(None).await.unwrap().nodes[3].replicas, 0);
        assert!(admin.change_cluster(Change::Balance).await.unwrap() > 0);
        assert!(admin.operation().await.unwrap().is_balancing);
        machines.wait_for_operation(|known| !known.is_balancing).await;
        assert!(admin.cluster(None).await.unwrap().nodes[3].replicas >= 12);
        assert_eq!(admin.plan_balance().await, Ok(vec![]));
        assert_eq!(admin.change_cluster(Change::Balance).await, Ok(0));
    });
}

#[test]
fn a_node_is_replaced_only_by_its_successor_also_if_that_is_offline_for_a_while() {
    run(2, &[], async |machines| {
        let admin = machines.begin_with_spare(1).await;
        for (by, words) in [(1, "same node"), (2, "both have partition 0"), (9, "has not joined")] {
            let refused = admin.replace_node(1, by).await.unwrap_err().to_string();
            assert!(refused.contains(words), "{refused}");
        }
        machines.reassign(vec![1, 2]).await;
        set_rate(&admin, "move.rate", Some("1KiB")).await;
        machines.open().await.produce_each(0..RECORDS / 2, &"x".repeat(RECORD_BYTES)).await;
        admin.replace_node(1, LATER).await.unwrap();
        machines.kill(LATER);
        machines.wait_for_operation(|known| known.leaving[&1].is_some()).await;
        set_rate(&admin, "move.rate", None).await;
        sleep(Duration::from_secs(5)).await;
        machines.start(LATER);
        machines.wait_for_operation(|known| known.leaving.is_empty()).await;
        assert_eq!(admin.cluster(Some("orders")).await.unwrap().partitions[0].replicas, [LATER, 2]);
    });
}

#[test]
fn a_goal_names_its_obstacle_and_can_be_cancelled() {
    run(2, &[], async |machines| {
        let admin = machines.begin_with_spare(1).await;
        set_rate(&admin, "move.rate", Some("1KiB")).await;
        machines.open().await.produce_each(0..RECORDS / 2, &"x".repeat(RECORD_BYTES)).await;
        let before = admin.cluster(Some("orders")).await.unwrap().partitions.remove(0).replicas;
        admin.change_cluster(Change::Empty { node: before[2] }).await.unwrap();
        machines.kill(LATER);
        machines.wait_for_operation(|known| known.moves[0].obstacle.is_some()).await;
        let known = admin.operation().await.unwrap();
        assert_eq!(
            (&known.moves[0].adding[..], known.moves[0].obstacle.as_deref()),
            (&[LATER][..], Some("node 4 is offline"))
        );
        assert_eq!(Vec::from_iter(known.leaving.into_keys()), [before[2]]);
        machines.start(LATER);
        admin.cancel_moves().await.unwrap();
        sleep(Duration::from_secs(10)).await;
        let known = admin.operation().await.unwrap();
        assert!(known.moves.is_empty() && known.leaving.is_empty(), "{known:?}");
        assert_eq!(admin.cluster(Some("orders")).await.unwrap().partitions[0].replicas, before);
    });
}

#[test]
fn a_move_that_gets_another_target_and_is_cancelled_leaves_the_old_replicas_and_their_leader() {
    run(2, &[], async |machines| {
        let admin = machines.begin_with_spare(1).await;
        machines.reassign(vec![1, 2]).await;
        machines.wait_for_leader(1).await;
        set_rate(&admin, "move.rate", Some("1KiB")).await;
        machines.open().await.produce_each(0..RECORDS / 2, &"x".repeat(RECORD_BYTES)).await;
        let move_to = async |nodes| {
            admin
                .change_cluster(Change::Reassign { topic: "orders".into(), partition: 0, nodes })
                .await
                .unwrap();
            admin.operation().await.unwrap().moves.remove(0)
        };
        move_to(vec![LATER, 2]).await;
        let moving = move_to(vec![3, 2]).await;
        assert_eq!((moving.adding, moving.removing), (vec![3], vec![1]));
        admin.cancel_moves().await.unwrap();
        machines.wait_until("orders", |known| known.partitions[0].replicas == [1, 2]).await;
    });
}

#[test]
fn settings_wait_for_their_level_and_nodes_are_emptied_as_before() {
    run(1, &[], async |machines| {
        machines.hosts.values().for_each(|host| host.set_release(Some(levels::SCHEMA_IDS)));
        let admin = machines.begin_with_spare(2).await;
        let refused =
            admin.alter_cluster([("move.rate".to_owned(), Some("1m".to_owned()))]).await.unwrap_err();
        assert!(refused.to_string().contains("level 5"), "{refused}");
        set_rate(&admin, "move.rate", None).await;
        machines.change(&ChangeCluster::Empty { node: 1 }).await;
        admin.cancel_moves().await.unwrap();
    });
}

#[test]
fn kafkas_throttles_are_the_rate_of_their_node() {
    run(1, &[], async |machines| {
        machines.begin_in_sync().await;
        let (admin, mut client) =
            (machines.client().await.admin(), KafkaClient::connect_to(kafka_address(1)).await.unwrap());
        let mut alter = async |broker, values: [Option<&'static str>; 2]| {
            let configs = ["leader", "follower"].into_iter().zip(values).map(|(side, value)| {
                let config =
                    AlterableConfig::default().with_name(format!("{side}.replication.throttled.rate").into());
                config
                    .with_config_operation(value.is_none().into())
                    .with_value(value.map(StrBytes::from_static_str))
            });
            let resource =
                AlterConfigsResource::default().with_resource_type(4).with_configs(configs.collect());
            let resources = vec![resource.with_resource_name(StrBytes::from_static_str(broker))];
            let reply =
                client.ask(1, &IncrementalAlterConfigsRequest::default().with_resources(resources)).await;
            (reply.responses[0].error_code, Vec::from_iter(admin.operation().await.unwrap().settings))
        };
        let set = vec![("move.rate.2".to_owned(), "5000".to_owned())];
        assert_eq!(alter("2", [Some("10000"), Some("5000")]).await, (0, set.clone()));
        assert_eq!(
            alter("2", [Some("0"), Some("7")]).await,
            (ringlog_kafka::Code::InvalidConfig.code(), set)
        );
        assert_eq!(alter("2", [None, None]).await, (0, vec![]));
    });
}

#[test]
fn the_refusal_to_empty_a_node_names_the_limit_for_the_other_disks() {
    run(1, &[], async |machines| {
        let admin = machines.begin_with_spare(1).await;
        machines.open().await.produce_each(0..RECORDS, &"x".repeat(RECORD_BYTES)).await;
        machines.hosts[&LATER].disk().set_total_bytes(400 << 20);
        let limit = |percent: &str| [("move.disk.percent".to_owned(), Some(percent.to_owned()))];
        admin.alter_cluster(limit("1")).await.unwrap();
        let refusal = admin.change_cluster(Change::Empty { node: 1 }).await.unwrap_err().to_string();
        assert!(refusal.contains("more than 1 % full") && refusal.contains("move.disk.percent"), "{refusal}");
        admin.alter_cluster(limit("85")).await.unwrap();
        machines.change(&ChangeCluster::Empty { node: 1 }).await;
    });
}
