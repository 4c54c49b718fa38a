//! Clients follow the leader of a partition, whatever happens to the previous leader.

use ringlog_client::{Position, Producer, Record};
use ringlog_reactor::{Instant, Task};
use ringlog_reactor_sim::MAIN_IP;

use super::*;

/// The longest time without an acknowledgement, and without a record.
const LONGEST_GAP: Duration = Duration::from_secs(3);
/// The time between two records.
const SEND_EVERY: Duration = Duration::from_millis(50);

/// A producer that sends records at a steady rate, and does not wait for their acknowledgements.
pub(super) struct Writer {
    ends: Rc<Cell<bool>>,
    writing: Task<usize>,
    acked: Rc<RefCell<Vec<Instant>>>,
}

impl Writer {
    /// `record` makes a record from the count of those before it.
    pub(super) fn start(producer: Producer, every: Duration, record: fn(usize) -> Record) -> Writer {
        let (ends, acked): (Rc<Cell<bool>>, Rc<RefCell<Vec<Instant>>>) = Default::default();
        let (is_over, into) = (Rc::clone(&ends), Rc::clone(&acked));
        let writing = spawn(async move {
            let mut deliveries = Vec::new();
            while !is_over.get() {
                let delivery = producer.send(record(deliveries.len())).await.unwrap();
                let into = Rc::clone(&into);
                deliveries.push(spawn(async move {
                    delivery.await.unwrap();
                    into.borrow_mut().push(now());
                }));
                sleep(every).await;
            }
            let count = deliveries.len();
            for delivery in deliveries {
                delivery.await;
            }
            count
        });
        Writer { ends, writing, acked }
    }

    /// Stops sending. Returns the number of records, and the longest time without an acknowledgement.
    pub(super) async fn end(self) -> (usize, Duration) {
        self.ends.set(true);
        let count =
            timeout(Duration::from_secs(60), self.writing).await.expect("all records are acknowledged");
        (count, longest_between(&self.acked.borrow()))
    }
}

fn longest_between(times: &[Instant]) -> Duration {
    times.windows(2).map(|pair| pair[1] - pair[0]).max().expect("there are several records")
}

/// A producer, and a consumer that reads its records.
struct Flow {
    client: Client,
    writer: Writer,
    /// The numbers that were read, and when.
    read: Rc<RefCell<Vec<(Instant, usize)>>>,
    _reading: Task<()>,
}

/// A client that tries the broker `first` first.
async fn client_of(first: u32) -> Client {
    let addresses = (0..NODES).map(|place| client_address((first - 1 + place) % NODES + 1).to_string());
    Client::connect(addresses).await.unwrap()
}

impl Flow {
    /// Begins with a client that tries this broker first.
    async fn start(first: u32) -> Flow {
        let client = client_of(first).await;
        let producer = client.producer("orders").build().await.unwrap();
        let mut consumer = client.consumer("orders").from(Position::Begin).build().await.unwrap();
        let writer = Writer::start(producer, SEND_EVERY, |number| Record::new(number.to_string()));
        let read: Rc<RefCell<Vec<(Instant, usize)>>> = Rc::default();
        let into = Rc::clone(&read);
        let reading = spawn(async move {
            while let Some(Ok(record)) = consumer.next().await {
                into.borrow_mut().push((now(), value_of(&record).parse().unwrap()));
            }
        });
        Flow { client, writer, read, _reading: reading }
    }

    /// Stops sending. Each record must have been read once, in order, and no gap may be too long.
    async fn end(self, what: &str) {
        let (count, acked) = self.writer.end().await;
        sleep(Duration::from_secs(5)).await;
        let read = self.read.borrow();
        assert!(read.iter().map(|(_, value)| *value).eq(0..count), "{what}: {:?}", read.len());
        let seen = longest_between(&Vec::from_iter(read.iter().map(|(at, _)| *at)));
        println!("{what}: {acked:?} without an acknowledgement, {seen:?} without a record");
        assert!(acked <= LONGEST_GAP && seen <= LONGEST_GAP, "{what}: acks {acked:?}, records {seen:?}");
        drop(self.client);
    }
}

/// Lets the leader fail for some time.
async fn follow(machines: &Machines, what: &str, fail: impl Fn(u32), heal: impl Fn(u32)) {
    machines.begin_in_sync().await;
    let leader = machines.open().await.leader;
    let flow = Flow::start(leader).await;
    sleep(Duration::from_secs(3)).await;
    fail(leader);
    sleep(Duration::from_secs(15)).await;
    heal(leader);
    sleep(Duration::from_secs(5)).await;
    flow.end(what).await;
}

#[test]
fn clients_leave_a_leader_that_the_other_nodes_do_not_reach() {
    run(5, &[], async |machines| {
        let cut = |is_cut| move |node| machines.cut_off(node, is_cut);
        follow(machines, "cut off from the nodes", cut(true), cut(false)).await;
    });
}

/// A firewall drops what goes in one direction, or a switch fails between two nodes.
#[test]
fn clients_leave_a_leader_with_a_network_that_fails_in_part() {
    let link = |node: u32, place: u32| (node - 1 + place) % NODES + 1;
    for (what, others, is_deaf, is_mute) in [
        ("hears no other node", 1..NODES, true, false),
        ("is heard by no other node", 1..NODES, false, true),
        ("does not hear the next node", 1..2, true, false),
        ("is not heard by the next node", 1..2, false, true),
        ("no link to the next node", 1..2, true, true),
        ("does not hear the last node", 2..3, true, false),
        ("is not heard by the last node", 2..3, false, true),
        ("no link to the last node", 2..3, true, true),
    ] {
        run(2, &[], async |machines| {
            let cut = |node| {
                for other in others.clone().map(|place| link(node, place)) {
                    if is_deaf {
                        machines.network.cut(ip_of(other), ip_of(node));
                    }
                    if is_mute {
                        machines.network.cut(ip_of(node), ip_of(other));
                    }
                }
            };
            follow(machines, what, cut, |node| machines.cut_off(node, false)).await;
        });
    }
}

/// Drains the other nodes, and waits until this one leads.
async fn drain_all_but(machines: &Machines, leader: u32) {
    for node in all_but(leader) {
        machines.drain(node, true).await;
    }
    machines.wait_for_leader(leader).await;
}

/// The client has a connection to a node that leads nothing. Its machine is lost, and no packet reports that.
async fn lead_from_another_machine(machines: &Machines) {
    machines.begin_in_sync().await;
    let leader = machines.open().await.leader;
    let moved = leader % NODES + 1;
    let flow = Flow::start(moved).await;
    sleep(Duration::from_secs(1)).await;
    machines.hosts[&moved].power_off();
    machines.avoid(moved);
    machines.hosts[&LATER].replace_disk(machines.hosts[&moved].disk());
    let place = |node| peer_address(if node == moved { LATER } else { node }).into();
    machines.start_as(LATER, config_on(LATER, moved, Begin::With((1..=NODES).map(place).collect())));
    sleep(Duration::from_secs(5)).await;
    machines.wait_until_sound("orders").await;
    drain_all_but(machines, moved).await;
    sleep(Duration::from_secs(5)).await;
    flow.end("moved without a word").await;
}

#[test]
fn clients_leave_the_connection_to_a_lost_machine() {
    run(3, &[], lead_from_another_machine);
}

/// The only voter that is left hears nothing from the others.
#[test]
fn readers_go_on_without_a_majority() {
    run(3, &["node without contact to the quorum", "reader finds no newer leader"], async |machines| {
        machines.begin().await;
        let leader = machines.open().await.leader;
        let client = client_of(leader).await;
        let producer = client.producer("orders").build().await.unwrap();
        for number in 0..10 {
            producer.send(Record::new(number.to_string())).await.unwrap().await.unwrap();
        }
        all_but(leader).for_each(|node| machines.kill(node));
        sleep(Duration::from_secs(5)).await;
        for client in [client, client_of(leader).await] {
            let mut consumer = client.consumer("orders").from(Position::Begin).build().await.unwrap();
            for number in 0..10 {
                let next = timeout(Duration::from_secs(10), consumer.next()).await;
                let record = next.expect("there is a record").unwrap().unwrap();
                assert_eq!(record.offset, number);
            }
        }
    });
}

/// An unreadable block in the log of a leader, whose followers have all records.
#[test]
fn clients_leave_a_leader_with_a_damaged_log() {
    run(3, &["reader sent away from a damaged log", "damaged replica rebuilt"], async |machines| {
        machines.begin_in_sync().await;
        let mut open = machines.open().await;
        let damaged = open.leader;
        for _ in 0..40 {
            open.produce(&"y".repeat(5_000)).await;
        }
        drop(open);
        // The first start writes the records into a segment.
        for life in 0..2 {
            machines.kill(damaged);
            let disk = machines.hosts[&damaged].disk();
            for (path, bytes) in disk.files().into_iter().filter(|_| life == 1) {
                let name = path.to_string_lossy();
                if name.contains("/orders@") && name.ends_with(".log") && bytes > 0 {
                    disk.flip_bit(&path, 100_000, 1);
                }
            }
            machines.start(damaged);
            sleep(Duration::from_secs(3)).await;
            machines.wait_until_sound("orders").await;
        }
        drain_all_but(machines, damaged).await;
        let client = client_of(damaged).await;
        let producer = client.producer("orders").build().await.unwrap();
        let mut consumer = client.consumer("orders").from(Position::Begin).build().await.unwrap();
        for offset in 0..40 {
            let next = timeout(LONGEST_GAP, consumer.next()).await.expect("no gap is long");
            assert_eq!(next.unwrap().unwrap().offset, offset);
            let acked = timeout(LONGEST_GAP, producer.send(Record::new("more")).await.unwrap()).await;
            assert_eq!(acked.expect("no gap is long").unwrap().offset, 40 + offset);
        }
        machines.wait_until("orders", |described| described.partitions[0].leader != damaged).await;
        machines.wait_until_sound("orders").await;
    });
}

#[test]
fn clients_leave_a_leader_that_hangs() {
    run(5, &["silent broker left"], async |machines| {
        let pause = |node| machines.hosts[&node].pause(Duration::from_secs(15));
        follow(machines, "hangs", pause, |_| {}).await;
    });
}

#[test]
fn clients_leave_a_leader_whose_machine_is_out_of_reach() {
    run(5, &[], async |machines| {
        let cut = |is_cut| {
            move |node| {
                machines.cut_off(node, is_cut);
                for (from, to) in [(ip_of(node), MAIN_IP), (MAIN_IP, ip_of(node))] {
                    match is_cut {
                        true => machines.network.cut(from, to),
                        false => machines.network.heal_between(from, to),
                    }
                }
            }
        };
        follow(machines, "out of reach", cut(true), cut(false)).await;
    });
}

#[test]
fn clients_leave_a_leader_without_power() {
    run(5, &[], async |machines| {
        let power_off = |node| machines.hosts[&node].power_off();
        follow(machines, "without power", power_off, |node| machines.start(node)).await;
    });
}

/// Kafka's clients and older ones have no other way to learn that a leader has no space.
#[test]
fn clients_leave_a_leader_with_a_full_disk() {
    run(3, &["partitions handed over"], async |machines| {
        let fill = |node: u32| machines.leave(node, 0);
        follow(machines, "full disk", fill, |node| machines.leave(node, 1 << 30)).await;
    });
}

/// A client that has such a node first in its list then tries the next node.
#[test]
fn a_node_that_waits_for_its_cluster_refuses_clients_at_once() {
    run(2, &[], async |machines| {
        machines.begin().await;
        machines.kill(1);
        // Node 1 reaches no other node, and its start does not end.
        machines.cut_off(1, true);
        machines.start(1);
        sleep(Duration::from_secs(2)).await;
        let begun = now();
        assert!(WireClient::try_connect(client_address(1)).await.is_none());
        let client = client_of(1).await;
        assert_eq!(client.admin().topics().await.unwrap().len(), 1);
        assert!(now() - begun < Duration::from_millis(500), "{:?}", now() - begun);
        machines.cut_off(1, false);
    });
}

#[test]
fn a_partition_without_a_leader_names_the_node_to_start() {
    run(2, &[], async |machines| {
        machines.start_all();
        machines.create_on("orders", 1, ("1", "1")).await;
        let only = machines.open().await.leader;
        machines.wait_until("orders", |described| described.nodes.len() == NODES as usize).await;
        machines.kill(only);
        machines.wait_for_leader(0).await;
        let (client, begun) = (client_of(only % NODES + 1).await, now());
        let patience = Duration::from_secs(1);
        let refused = client.admin().offsets_within("orders", 0, Position::End, patience).await;
        let words = refused.expect_err("no node leads").to_string();
        assert!(words.contains(&format!("has no leader: start node {only}")), "{words}");
        assert!(now() - begun < Duration::from_secs(2), "{:?}", now() - begun);
        let producer = client.producer("orders").delivery_timeout(patience).build().await.unwrap();
        let failed = producer.send(Record::new("a")).await.unwrap().await;
        let words = failed.expect_err("no node leads").to_string();
        assert!(words.contains(&format!("start node {only}")), "{words}");
    });
}
