//! AMQP, MQTT and STOMP, on one node and on three.

mod amqp;
mod mqtt;
mod random;
mod stomp;

use super::*;
use crate::gateway_clients::amqp::*;
use crate::gateway_clients::mqtt::{Mqtt, hello, message};
use crate::gateway_clients::stomp::Stomp;
use crate::gateway_clients::{QUIET, ports, text};
use crate::old_folders::OldFolder;

/// A single node, or a cluster, with all gateways.
struct Nodes<'a> {
    machines: &'a Machines,
    count: u32,
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// Tries something until it succeeds.
async fn eventually<T, E>(attempt: impl AsyncFn() -> Result<T, E>) -> T {
    loop {
        match timeout(seconds(25), attempt()).await {
            Ok(Ok(done)) => return done,
            _ => sleep(PAUSE).await,
        }
    }
}

impl Nodes<'_> {
    async fn begin(machines: &Machines, count: u32) -> Nodes<'_> {
        let nodes = Nodes { machines, count };
        (1..=count).for_each(|node| nodes.start(node));
        if count > 1 {
            machines.wait_until_sound("mqtt").await;
        }
        nodes
    }

    fn start(&self, node: u32) {
        let config = config_of(node, begin_of(node));
        let cluster = config.cluster.clone().filter(|_| self.count > 1);
        self.machines.start_as(node, BrokerConfig { further_ports: ports(ip_of(node)), cluster, ..config });
    }

    /// The node with this number, or the only one.
    fn of(&self, node: u32) -> u32 {
        node.min(self.count)
    }

    /// Cuts the power of a node, and starts it again.
    fn crash(&self, node: u32) {
        self.machines.hosts[&self.of(node)].power_off();
        self.machines.avoid(self.of(node));
        self.start(self.of(node));
    }

    async fn amqp(&self, node: u32) -> Amqp {
        eventually(async || Amqp::connect(ip_of(self.of(node))).await).await
    }

    async fn mqtt(&self, node: u32, connect: crate::gateway_clients::mqtt::Connect) -> Mqtt {
        eventually(async || Mqtt::connect(ip_of(self.of(node)), connect.clone()).await).await
    }

    async fn stomp(&self, node: u32) -> Stomp {
        eventually(async || Stomp::connect(ip_of(self.of(node)), &[]).await).await
    }

    async fn client(&self) -> Client {
        eventually(async || Client::connect([client_address(1).to_string()]).await).await
    }
}

/// Runs a test on each of these numbers of nodes. It must fail with each of the mutants.
fn on_each(counts: &[u32], mutants: &[&'static str], test: impl AsyncFn(&Nodes<'_>)) {
    for count in counts {
        let whole = async |machines: &Machines| Box::pin(test(&Nodes::begin(machines, *count).await)).await;
        run(1, &[], whole);
        for _mutant in mutants.iter().filter(|_| Some(count) == counts.last()) {
            #[cfg(feature = "mutants")]
            assert!(finds(_mutant, whole), "{_mutant} was not found");
        }
    }
}

/// Runs a test on one node, and on three.
fn on_both(mutants: &[&'static str], test: impl AsyncFn(&Nodes<'_>)) {
    on_each(&[1, NODES], mutants, test);
}

#[test]
fn what_one_protocol_writes_all_others_read() {
    on_both(&[], async |nodes| {
        let (mut device, mut worker, mut page) =
            (nodes.mqtt(1, hello("d", 0)).await, nodes.amqp(2).await, nodes.stomp(3).await);
        worker.ask_all([declare("mqtt", &[]), consume("mqtt", false), bind("mqtt", "amq.fanout", "")]).await;
        page.subscribe("/topic/mqtt").await.unwrap();
        assert_eq!(device.subscribe("a/#", 1).await, Some(1));
        let client = nodes.client().await;
        let mut reader = client.consumer("mqtt").build().await.unwrap();

        assert_eq!(device.publish(message("a/b", 1, "mqtt")).await, Some(0));
        assert_eq!(worker.publish("amq.fanout", "a/b", "amqp").await, Ok(true));
        page.send("/exchange/amq.fanout/a%2Fb", "stomp").await.unwrap();
        let producer = client.producer("mqtt").build().await.unwrap();
        producer.send(ringlog_client::Record::new("native").key("a/b")).await.unwrap().await.unwrap();

        let all = ["mqtt", "amqp", "stomp", "native"];
        assert_eq!(
            (device.payloads().await, worker.bodies().await),
            (all.map(String::from).into(), all.map(String::from).into())
        );
        for body in all {
            assert_eq!(page.message().await.unwrap().body, body);
            assert_eq!(reader.next().await.unwrap().unwrap().value.unwrap(), body);
        }
    });
}

#[test]
fn a_message_that_is_not_stored_is_never_dropped_silently() {
    on_both(&[], async |nodes| {
        let (mut device, mut worker, mut page) =
            (nodes.mqtt(1, hello("d", 0)).await, nodes.amqp(2).await, nodes.stomp(3).await);
        let small = [("max.message.bytes".to_owned(), Some("1024".to_owned()))];
        nodes.client().await.admin().alter_topic("mqtt", small).await.unwrap();
        worker.ask_all([declare("mqtt", &[])]).await;
        let large = "x".repeat(2000);
        assert_eq!(device.publish(message("a", 1, &large)).await, Some(0x80));
        assert_eq!(device.publish(message("a", 0, &large)).await, Some(0x80), "it is disconnected");
        assert!(page.send("/topic/mqtt", &large).await.unwrap_err().contains("may not be stored"));
        assert_eq!(
            (worker.publish("", "mqtt", &large).await, worker.publish("", "mqtt", "x").await),
            (Ok(false), Ok(true))
        );
        worker.send_on(2, Method::ChannelOpen { unused: String::new() }).await;
        worker.reply().await.unwrap();
        worker.begin((2, "", "mqtt"), &Properties::default(), &large).await;
        assert_eq!(worker.reply().await, Err(541));
    });
}

#[test]
fn a_cluster_serves_these_clients_only_from_its_level_on() {
    run(1, &[], async |machines| {
        let nodes = Nodes { machines, count: NODES };
        machines.hosts[&3].set_release(Some(ringlog_replication::levels::SITES));
        machines.start(3);
        [1, 2].into_iter().for_each(|node| nodes.start(node));
        machines.create("orders", 1, "2").await;
        assert_eq!(Amqp::connect(ip_of(1)).await.err(), Some(541));
        assert_eq!(Mqtt::connect(ip_of(2), hello("d", 0)).await.err(), Some(0x88));
        let admin = nodes.client().await.admin();
        let refused = admin.alter_queue("q", [("record.ttl.ms".to_owned(), Some("5".to_owned()))]).await;
        assert!(refused.unwrap_err().to_string().contains("level 7"));
        assert_eq!(admin.topics().await.unwrap().len(), 1);

        machines.hosts[&3].set_release(None);
        machines.restart(3);
        machines.wait_for_second_start(3).await;
        eventually(async || admin.upgrade(ringlog_client::UpgradeAction::Now).await).await;
        nodes.amqp(1).await.ask_all([declare("q", &[])]).await;
    });
}

/// The data directories were written by `scripts/compat/make gateways`.
#[test]
fn the_exchanges_queues_and_sessions_of_an_earlier_version_go_on() {
    for count in [1, NODES] {
        let folder =
            OldFolder::all(count > 1).into_iter().find(|folder| folder.name.contains("gateways")).unwrap();
        let part = |node: u32| if count > 1 { node.to_string() } else { String::new() };
        let disks = Vec::from_iter((1..=count).map(|node| (node, folder.disk(&part(node)))));
        run(1, &[], async |machines| {
            disks.iter().for_each(|(node, disk)| machines.hosts[node].replace_disk(disk.copy()));
            let nodes = Nodes::begin(machines, count).await;
            let mut device = nodes.mqtt(2, hello("device", 60)).await;
            assert_eq!(device.message().await.payload, "missed");
            assert_eq!(device.subscribe("a/kept", 0).await, Some(0));
            assert_eq!(device.payloads().await, ["kept"]);
            let mut worker = nodes.amqp(3).await;
            let old = worker.get("a job").await.unwrap().unwrap();
            assert_eq!(old.properties.headers.unwrap().get("number"), Some(&Value::Integer(b'I', 7)));
            worker.send(Method::BasicReject { tag: old.tag, requeue: false }).await;
            worker.ask_all([consume("dead", false)]).await;
            assert_eq!(worker.delivery().await.unwrap().body, "old");
            assert_eq!(worker.publish("e", "a.2", "new").await, Ok(true));
            assert_eq!(worker.counts("a job").await, Ok((1, 0)));
        });
    }
}

#[test]
fn an_orderly_stop_answers_what_is_stored_and_says_why_it_ends_the_connections() {
    use crate::gateway_clients::mqtt::{Connect, Kind, Packet, Publish};
    let ip = crate::kafka::ADDRESS.ip();
    let start = || crate::SimNode::start_as(BrokerConfig { further_ports: ports(ip), ..crate::config() }, 2);
    for seed in 0..4 {
        Simulation::new(seed).run(async {
            let node = start().await;
            let mut reader = Mqtt::connect(ip, hello("r", 60)).await.unwrap();
            assert_eq!(reader.subscribe("a", 1).await, Some(1));
            let device = Mqtt::connect(ip, Connect { will: Some(message("a", 1, "will")), ..hello("d", 60) })
                .await
                .unwrap();
            let (mut worker, mut page) =
                (Amqp::connect(ip).await.unwrap(), Stomp::connect(ip, &[]).await.unwrap());
            device.send(Packet::Publish(message("a", 2, "once"))).await;
            sleep(Duration::from_micros(100 << seed)).await;
            node.stop().await;
            assert_eq!(worker.reply().await, Err(320));
            assert!(page.message().await.unwrap_err().contains("the broker stops"));
            let _node = start().await;
            let mut device = Mqtt::connect(ip, hello("d", 60)).await.unwrap();
            let again = Publish { is_duplicate: true, ..message("a", 2, "once") };
            assert!(matches!(
                device.ask(Packet::Publish(again)).await,
                Some(Packet::Ack(Kind::PubRec, _, 0))
            ));
            sleep(seconds(5)).await;
            let mut all = Mqtt::connect(ip, hello("r", 60)).await.unwrap().payloads().await;
            all.sort();
            assert_eq!(all, ["once", "will"]);
        });
    }
}
