//! Each protocol as a workload, while nodes crash, pause and are cut off at random times. `SEEDS=100` runs
//! more plans.
//!
//! Each confirmed message reaches each of its readers, and no other message does. A message that was settled
//! with a receipt does not come again. One with QoS 2 comes only once, unless its publisher has repeated it.

use std::cell::Cell;
use std::collections::BTreeSet;

use futures_util::future::{join, join_all, select};
use ringlog_fuzz::Random;

use super::*;
use crate::gateway_clients::mqtt::{Kind, Packet, Publish};

const PROTOCOLS: [&str; 3] = ["amqp", "stomp", "mqtt"];

struct Plan<'a> {
    nodes: &'a Nodes<'a>,
    random: RefCell<Random>,
    is_calm: Cell<bool>,
    /// The bodies of the sent messages. Each is a protocol and a number.
    sent: RefCell<BTreeSet<String>>,
    confirmed: RefCell<BTreeSet<String>>,
    /// The bodies that were read, for each protocol of a reader.
    read: [RefCell<BTreeSet<String>>; 3],
    settled: RefCell<BTreeSet<String>>,
    /// The packet ids that the reader of MQTT has got and not released.
    unreleased: RefCell<BTreeSet<u16>>,
}

impl Plan<'_> {
    fn below(&self, end: usize) -> u64 {
        self.random.borrow_mut().below(end) as u64
    }

    fn node(&self) -> u32 {
        1 + self.below(NODES as usize) as u32
    }

    /// Runs connections one after the other. Each is dropped at whichever await it has reached.
    async fn again_and_again(&self, connection: impl AsyncFn() -> Option<()>) {
        loop {
            let life =
                if self.is_calm.get() { seconds(20) } else { Duration::from_millis(50 + self.below(8000)) };
            let _ = timeout(life, connection()).await;
            sleep(PAUSE).await;
        }
    }

    async fn write(&self, protocol: &str, mut publish: impl AsyncFnMut(&str) -> Option<()>) -> Option<()> {
        while !self.is_calm.get() {
            let body = format!("{protocol} {}", self.sent.borrow().len());
            self.sent.borrow_mut().insert(body.clone());
            publish(&body).await?;
            self.confirmed.borrow_mut().insert(body);
            sleep(Duration::from_millis(self.below(200))).await;
        }
        std::future::pending().await
    }

    async fn writer(&self, protocol: &str) -> Option<()> {
        match protocol {
            "amqp" => {
                let mut client = self.nodes.amqp(self.node()).await;
                self.write(protocol, async |body| client.publish("all", "k", body).await.ok()?.then_some(()))
                    .await
            }
            "stomp" => {
                let mut client = self.nodes.stomp(self.node()).await;
                self.write(protocol, async |body| client.send("/exchange/all/k", body).await.ok()).await
            }
            _ => {
                let mut client = self.nodes.mqtt(self.node(), hello("writer", 0)).await;
                let publish = async |body: &str| {
                    client
                        .publish(message(&format!("k/{}", self.below(9)), 2, body))
                        .await
                        .filter(|code| *code == 0)?;
                    client
                        .ask(Packet::Ack(Kind::PubRel, 1, 0))
                        .await
                        .filter(|answer| answer.kind() == Kind::PubComp)
                        .map(drop)
                };
                self.write(protocol, publish).await
            }
        }
    }

    /// Returns whether the message is new for this reader.
    fn note(&self, reader: usize, body: String) -> bool {
        assert!(self.sent.borrow().contains(&body), "`{body}` was never sent");
        self.read[reader].borrow_mut().insert(body)
    }

    async fn read_amqp(&self) -> Option<()> {
        let mut client = self.nodes.amqp(self.node()).await;
        client.ask(qos(1 + self.below(5) as u16, false)).await.ok()?;
        client.ask(consume("amqp", false)).await.ok()?;
        loop {
            let Delivery { tag, body, .. } = client.delivery().await.ok()?;
            if self.below(5) == 0 {
                client.send(Method::BasicReject { tag, requeue: true }).await;
            } else {
                self.note(0, body);
                client.send(Method::BasicAck { tag, multiple: false }).await;
            }
        }
    }

    async fn read_stomp(&self) -> Option<()> {
        let mut client = self.nodes.stomp(self.node()).await;
        client.subscribe("/amq/queue/stomp").await.ok()?;
        loop {
            let frame = client.message().await.ok()?;
            assert!(!self.settled.borrow().contains(&text(&frame.body)), "{frame:?} was settled");
            self.note(1, text(&frame.body));
            client.ask("ACK", &[("id", frame.get("ack")?)], "").await.ok()?;
            self.settled.borrow_mut().insert(text(&frame.body));
        }
    }

    async fn read_mqtt(&self) -> Option<()> {
        let mut client = self.nodes.mqtt(self.node(), hello("reader", 3600)).await;
        assert!(client.is_present);
        loop {
            let answer = match client.next().await? {
                Packet::Publish(Publish { id, qos: 2, payload, .. }) => {
                    let is_new = self.unreleased.borrow_mut().insert(id);
                    assert!(!is_new || self.note(2, text(&payload)), "{payload:?} has come twice");
                    Packet::Ack(Kind::PubRec, id, 0)
                }
                Packet::Ack(Kind::PubRel, id, _) => {
                    self.unreleased.borrow_mut().remove(&id);
                    Packet::Ack(Kind::PubComp, id, 0)
                }
                _ => return None,
            };
            client.send(answer).await;
        }
    }

    async fn faults(&self) {
        for _ in 0..6 {
            sleep(Duration::from_millis(self.below(5000))).await;
            let (node, time) = (self.nodes.of(self.node()), Duration::from_millis(self.below(6000)));
            match self.below(3) {
                0 => self.nodes.crash(node),
                1 => self.nodes.machines.hosts[&node].pause(time),
                _ => {
                    self.nodes.machines.cut_off(node, true);
                    sleep(time).await;
                    self.nodes.machines.cut_off(node, false);
                }
            }
        }
        self.is_calm.set(true);
        sleep(seconds(100)).await;
    }
}

async fn run_plan(nodes: &Nodes<'_>, seed: u64) {
    let queues = ["amqp", "stomp"].map(|queue| [declare(queue, &[]), bind(queue, "all", "")]);
    nodes
        .amqp(1)
        .await
        .ask_all([declare_exchange("all", "fanout")].into_iter().chain(queues.into_iter().flatten()))
        .await;
    assert_eq!(nodes.mqtt(1, hello("reader", 3600)).await.subscribe("k/#", 2).await, Some(2));
    let plan = &Plan {
        nodes,
        random: Random::new(seed).into(),
        is_calm: Default::default(),
        sent: Default::default(),
        confirmed: Default::default(),
        read: Default::default(),
        settled: Default::default(),
        unreleased: Default::default(),
    };
    let writers =
        join_all(PROTOCOLS.map(|protocol| plan.again_and_again(async move || plan.writer(protocol).await)));
    let of_queues = join(
        plan.again_and_again(async || plan.read_amqp().await),
        plan.again_and_again(async || plan.read_stomp().await),
    );
    let readers = join(of_queues, plan.again_and_again(async || plan.read_mqtt().await));
    select(Box::pin(plan.faults()), Box::pin(join(writers, readers))).await;
    for (reader, read) in PROTOCOLS.into_iter().zip(&plan.read) {
        let is_for_it = |body: &&String| body.starts_with("mqtt") == (reader == "mqtt");
        let wanted = BTreeSet::from_iter(plan.confirmed.borrow().iter().filter(is_for_it).cloned());
        assert!(!wanted.is_empty(), "seed {seed}: nothing was confirmed for {reader}");
        assert_eq!(wanted.difference(&read.borrow()).next(), None, "seed {seed}: {reader} lacks it");
    }
}

#[test]
fn confirmed_messages_of_all_protocols_survive_random_faults() {
    let seeds = std::env::var("SEEDS").map_or(ringlog_depth::seeds(0..4), |seeds| 0..seeds.parse().unwrap());
    let seed = Cell::new(seeds.start);
    run_each(&|_| (), seeds, &[], &async |machines: &Machines| {
        let seed = seed.replace(seed.get() + 1);
        println!("seed {seed}");
        run_plan(&Nodes::begin(machines, if seed.is_multiple_of(4) { 1 } else { NODES }).await, seed).await;
    });
}
