//! Clusters with TLS and users.

use ringlog_broker::config::{Mode, PeerTls, SecurityConfig};
use ringlog_client::{Position, Record};
use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_reactor::Task;
use ringlog_security::access::{Operation, Resource, Rule};

use super::*;
use crate::kafka::KafkaClient;
use crate::kafka::admin::delete_records;
use crate::security::{PASSWORD, client_of, required, write_secrets};

/// The settings of the three restarts in `docs/security.md`.
fn secured(node: u32, step: PeerTls) -> BrokerConfig {
    let optional = (step != PeerTls::Require).then_some(Mode::Optional);
    let security = SecurityConfig {
        peer_cert: Some("/keys/node".into()),
        peer_ca: Some("/keys/nodes".into()),
        peer_tls: Some(step),
        tls: optional,
        authentication: optional,
        super_users: optional.map(|_| vec!["User:ANONYMOUS".into()]),
        ..required()
    };
    BrokerConfig { security, ..config_of(node, begin_of(node)) }
}

impl Machines {
    fn restart_secured(&self, node: u32, config: BrokerConfig) {
        self.kill(node);
        self.hosts[&node].start(move || async move {
            write_secrets(&ip_of(node).to_string()).await;
            serve(config, 1 + node as usize % 2, |_| {}, std::future::pending()).await.unwrap();
        });
        self.running.borrow_mut().push(node);
    }

    /// Starts all nodes at once with the settings of the last step.
    fn restart_all_with_tls(&self) {
        (1..=NODES).for_each(|node| self.restart_secured(node, secured(node, PeerTls::Require)));
    }

    async fn restart_all(&self, step: PeerTls, admin: &Client) {
        for node in 1..=NODES {
            self.restart_secured(node, secured(node, step));
            sleep(Duration::from_secs(2)).await;
            while !admin.admin().restart_plan().await.is_ok_and(|plan| plan.iter().all(|one| one.may_stop()))
            {
                sleep(PAUSE).await;
            }
        }
    }
}

/// Connects as this user. A starting node may let a user wait, but must never report a wrong password.
async fn log_in(user: &str, nodes: &[u32]) -> Client {
    loop {
        match client_of(user).connect(nodes.iter().map(|node| client_address(*node).to_string())).await {
            Ok(client) => return client,
            Err(error) if error.is_retryable() => sleep(PAUSE / 10).await,
            Err(error) => panic!("{nodes:?}: {error}"),
        }
    }
}

async fn add_alice(admin: &Client) {
    admin.admin().set_password("alice", PASSWORD.as_bytes(), Duration::ZERO).await.unwrap();
    let rules = [
        Rule::allow("alice", Operation::All, Resource::topic("orders")),
        Rule::allow("alice", Operation::Describe, Resource::CLUSTER),
    ];
    admin.admin().add_rules(&rules).await.unwrap();
}

/// Produces the numbers from `next` on during `change`. Returns the next one.
async fn under_load(client: &Client, mut next: u32, change: impl Future<Output = ()>) -> u32 {
    let (producer, ends) = (client.producer("orders").build().await.unwrap(), Rc::new(Cell::new(false)));
    let is_over = Rc::clone(&ends);
    let writing: Task<u32> = spawn(async move {
        while !is_over.get() {
            producer.send(Record::new(next.to_string())).await.unwrap().await.unwrap();
            next += 1;
            sleep(PAUSE / 4).await;
        }
        next
    });
    change.await;
    ends.set(true);
    writing.await
}

#[test]
fn a_running_cluster_is_secured_without_a_lost_record() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        machines.raise_level().await;
        let (plain, mut sent) = (machines.client().await, 0);
        for step in [PeerTls::Accept, PeerTls::Prefer] {
            sent = under_load(&plain, sent, machines.restart_all(step, &plain)).await;
        }
        add_alice(&plain).await;
        drop(plain);
        sleep(PAUSE).await;
        let alice = log_in("alice", &[1, 2, 3]).await;
        sent = under_load(&alice, sent, machines.restart_all(PeerTls::Require, &alice)).await;
        let mut consumer = alice.consumer("orders").from(Position::Begin).build().await.unwrap();
        for number in 0..sent {
            let record = consumer.next().await.unwrap().unwrap();
            assert_eq!(record.value.as_deref(), Some(number.to_string().as_bytes()));
        }
        let refused = Client::connect([client_address(1).to_string()]).await.map(drop).unwrap_err();
        assert!(refused.to_string().contains("TLS"), "{refused}");
    });
}

#[test]
fn a_removed_rule_ends_the_readers_and_writers_of_all_nodes_within_a_second() {
    run(2, &[], async |machines| {
        machines.restart_all_with_tls();
        sleep(Duration::from_secs(3)).await;
        let admin = log_in("admin", &[1]).await;
        add_alice(&admin).await;
        // Each node leads one partition.
        admin.admin().create_topic("orders").partitions(NODES).send().await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let (alice, mut users) = (log_in("alice", &[2]).await, Vec::new());
        let to = |partition| Record::new("a").partition(partition);
        for partition in 0..NODES {
            let producer = alice.producer("orders").build().await.unwrap();
            producer.send(to(partition)).await.unwrap().await.unwrap();
            let consumer = alice.consumer("orders").partitions([partition]).from(Position::Begin);
            let mut consumer = consumer.build().await.unwrap();
            consumer.next().await.unwrap().unwrap();
            users.push((partition, producer, consumer));
        }
        let rule = Rule::allow("alice", Operation::All, Resource::topic("orders"));
        admin.admin().remove_rules(&[rule]).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let allowed = admin.producer("orders").build().await.unwrap();
        for (partition, producer, mut consumer) in users {
            let refused = producer.send(to(partition)).await.unwrap().await.unwrap_err();
            assert!(refused.to_string().contains("no right to write"), "{refused}");
            allowed.send(to(partition)).await.unwrap().await.unwrap();
            let refused = consumer.next().await.unwrap().unwrap_err();
            assert!(refused.to_string().contains("no right to read"), "{refused}");
        }
    });
}

async fn grow_a_single_node_with_users(machines: &Machines) {
    machines
        .restart_secured(1, BrokerConfig { cluster: None, security: required(), ..secured(1, PeerTls::Off) });
    add_alice(&log_in("admin", &[1]).await).await;
    for _ in 0..2 {
        machines.restart_all_with_tls();
        for node in (1..=NODES).rev() {
            assert_eq!(log_in("alice", &[node]).await.admin().rules().await.unwrap().len(), 2);
        }
    }
}

#[test]
fn a_single_node_keeps_its_users_when_it_becomes_a_cluster() {
    run(2, &["node that was alone began a cluster"], grow_a_single_node_with_users);
}

async fn join_without_tls(machines: &Machines) {
    machines.restart_all_with_tls();
    let admin = log_in("admin", &[1]).await;
    for (step, nodes) in [(PeerTls::Accept, 3), (PeerTls::Require, 4)] {
        machines.restart_secured(LATER, secured(LATER, step));
        sleep(Duration::from_secs(5)).await;
        assert_eq!(admin.admin().cluster(None).await.unwrap().nodes.len(), nodes);
    }
}

#[test]
fn a_node_joins_only_with_tls() {
    run(1, &[], join_without_tls);
}

#[test]
fn a_node_without_a_majority_never_refuses_a_right_password() {
    run(1, &[], async |machines| {
        machines.restart_all_with_tls();
        sleep(Duration::from_secs(3)).await;
        add_alice(&log_in("admin", &[1]).await).await;
        sleep(Duration::from_secs(1)).await;
        machines.cut_off(3, true);
        machines.restart_secured(3, secured(3, PeerTls::Require));
        let waiting = spawn(log_in("alice", &[3]));
        sleep(Duration::from_secs(20)).await;
        machines.cut_off(3, false);
        waiting.await;
    });
}

#[test]
fn the_first_user_waits_for_a_slow_founder() {
    run(2, &[], async |machines| {
        machines.restart_all_with_tls();
        let admin = log_in("admin", &[1]).await;
        machines.cut_off(NODES, true);
        let adding = spawn(async move { add_alice(&admin).await });
        sleep(Duration::from_secs(6)).await;
        assert!(!adding.is_finished(), "the level does not rise without the last founder");
        machines.cut_off(NODES, false);
        adding.await;
    });
}

#[test]
fn a_cluster_of_level_1_says_why_it_takes_no_user() {
    run(1, &[], async |machines| {
        machines.begin_earlier().await;
        machines.hosts[&1].set_release(None);
        machines.restart_secured(1, secured(1, PeerTls::Accept));
        sleep(Duration::from_secs(3)).await;
        let admin = log_in("admin", &[1]).await;
        let refused = admin.admin().set_password("alice", b"any", Duration::ZERO).await.unwrap_err();
        assert!(refused.to_string().contains("need level 2"), "{refused}");
    });
}

#[cfg(feature = "mutants")]
#[test]
fn lost_users_and_plain_nodes_are_found() {
    assert!(finds("lone-users-forgotten", grow_a_single_node_with_users));
    assert!(finds("snapshot-without-access", grow_a_single_node_with_users));
    assert!(finds("plain-peer-taken", join_without_tls));
}

#[test]
fn a_deletion_of_records_that_no_follower_confirms_is_audited() {
    run(1, &[], async |machines| {
        for node in 1..=NODES {
            let security = SecurityConfig { audit: Some(true), ..SecurityConfig::default() };
            machines.start_as(node, BrokerConfig { security, ..config_of(node, begin_of(node)) });
        }
        machines.create("orders", 1, "2").await;
        machines.raise_level().await;
        machines.wait_until_sound("orders").await;
        machines.wait_until_sound(AUDIT_TOPIC).await;
        let leader = machines.open().await.leader;
        let mut kafka = KafkaClient::connect_to(kafka_address(leader)).await.unwrap();
        assert_eq!(kafka.produce_one(0, batch_of(&["a", "b", "c"])).await.error_code, 0);

        machines.cut_off(leader, true);
        assert_ne!(delete_records(&mut kafka, "orders", &[2]).await[0].0, 0);
        machines.cut_off(leader, false);
        let client = machines.client().await;
        let mut audit = client.consumer(AUDIT_TOPIC).from(Position::Begin).build().await.unwrap();
        while !value_of(&audit.next().await.unwrap().unwrap()).contains("records before 2 in partition 0") {}
    });
}
