//! During a drain or a clean stop, clients notice at most a short pause.

use ringlog_client::Record;

use ringlog_replication::quorum::election::ELECTION_TIMEOUT;

use super::followed::Writer;
use super::*;

/// The longest time without an acknowledgement.
const LONGEST_GAP: Duration = Duration::from_millis(50);
/// Partitions that a stop flushes: fewer than it would leave to the next start.
const MANY: u32 = 150;

impl Machines {
    /// Begins a cluster. Returns the flags that stop its nodes, by their numbers.
    async fn begin_until(&self) -> Vec<Rc<Cell<bool>>> {
        let stops: Vec<Rc<Cell<bool>>> = (0..=NODES).map(|_| Rc::default()).collect();
        (1..=NODES).for_each(|node| self.start_until(node, &stops[node as usize]));
        self.create("orders", 1, "2").await;
        self.wait_until_sound("orders").await;
        stops
    }

    /// Starts a node that stops cleanly when the flag is set.
    fn start_until(&self, node: u32, stops: &Rc<Cell<bool>>) {
        let stops = Rc::clone(stops);
        self.hosts[&node].start(move || async move {
            let stop = async move {
                while !stops.get() {
                    sleep(Duration::from_millis(1)).await;
                }
            };
            serve(config_of(node, begin_of(node)), 1 + node as usize % 2, |_| {}, stop).await.unwrap();
        });
        self.running.borrow_mut().push(node);
    }
}

/// Sends a record to the topic every few milliseconds during `change`. Returns the longest time without an
/// acknowledgement.
async fn longest_gap(change: impl Future<Output = ()>) -> Duration {
    let client = Client::connect((1..=NODES).map(|node| client_address(node).to_string())).await.unwrap();
    let producer = client.producer("orders").build().await.unwrap();
    let writer = Writer::start(producer, Duration::from_millis(3), |_| Record::new("x"));
    sleep(Duration::from_millis(500)).await;
    change.await;
    sleep(Duration::from_millis(800)).await;
    writer.end().await.1
}

/// Stops a node cleanly. Returns the longest time without an acknowledgement.
async fn gap_of_stop(machines: &Machines, node: u32, stops: &[Rc<Cell<bool>>]) -> Duration {
    machines.avoid(node);
    let stop = async {
        stops[node as usize].set(true);
        machines.hosts[&node].ended().await;
    };
    longest_gap(stop).await
}

/// Each partition gets a record, so that the stop has to flush them all.
async fn stop_a_leader_that_has_much_to_flush(machines: &Machines) {
    let stops = machines.begin_until().await;
    machines.create("others", MANY, "2").await;
    machines.wait_until_sound("others").await;
    let client = Client::connect((1..=NODES).map(|node| client_address(node).to_string())).await.unwrap();
    let producer = client.producer("others").build().await.unwrap();
    for partition in 0..MANY {
        drop(producer.send(Record::new("x").partition(partition)).await.unwrap());
    }
    producer.flush().await;
    let leader = machines.open().await.leader;
    slow_down(&machines.hosts[&leader].disk(), Duration::from_millis(5));
    let stopped = gap_of_stop(machines, leader, &stops).await;
    assert!(stopped <= LONGEST_GAP, "{stopped:?}");
}

#[test]
fn clients_do_not_wait_until_a_stopping_leader_has_flushed() {
    run(3, &[], stop_a_leader_that_has_much_to_flush);
}

/// The follower has all records, and is still connected while its stop takes long.
async fn stop_a_follower_of_a_quiet_partition(machines: &Machines) {
    let stops = machines.begin_until().await;
    let mut open = machines.open().await;
    open.produce("first").await;
    let follower = open.leader % NODES + 1;
    stops[follower as usize].set(true);
    // After this time, the fence of the follower is committed.
    sleep(Duration::from_millis(5)).await;
    machines.hosts[&follower].pause(Duration::from_secs(1));
    sleep(Duration::from_millis(100 + random_u64() % 200)).await;
    timeout(LONGEST_GAP, open.produce("second")).await.expect("the leader does not wait for it");
}

#[test]
fn a_leader_does_not_wait_for_a_follower_that_stops() {
    run(3, &[], stop_a_follower_of_a_quiet_partition);
}

async fn drain_and_stop_the_leader(machines: &Machines) {
    let stops = machines.begin_until().await;
    let leader = machines.open().await.leader;
    let drained = longest_gap(machines.drain(leader, true)).await;
    machines.drain(leader, false).await;
    machines.wait_until("orders", |described| described.partitions[0].leader > 0).await;
    let leader = machines.open().await.leader;
    let stopped = gap_of_stop(machines, leader, &stops).await;
    println!("drained: {drained:?}, stopped: {stopped:?}");
    assert!(drained.max(stopped) <= LONGEST_GAP, "drained: {drained:?}, stopped: {stopped:?}");
}

#[test]
fn a_drain_and_a_stop_in_order_cost_a_tenth_of_a_second_at_most() {
    run(12, &[], drain_and_stop_the_leader);
}

/// Restarts the leader of the partition, a follower and the leader of the quorum, as soon as each may stop.
#[test]
fn a_rolling_restart_holds_a_partition_for_a_tenth_of_a_second_at_most() {
    run(4, &[], async |machines| {
        let stops = machines.begin_until().await;
        let gap = longest_gap(async {
            for node in (1..=NODES).chain(1..=NODES) {
                machines.wait_until_it_may_stop(node).await;
                stops[node as usize].set(true);
                machines.hosts[&node].ended().await;
                stops[node as usize].set(false);
                machines.start_until(node, &stops[node as usize]);
            }
        })
        .await;
        println!("longest gap: {gap:?}");
        assert!(gap <= Duration::from_millis(100), "{gap:?}");
    });
}

/// A producer without sequence numbers cannot send a batch again whose outcome is unknown.
async fn stop_a_busy_leader(machines: &Machines) {
    let stops = machines.begin_until().await;
    let mut open = machines.open().await;
    let mut last = open.produce("first").await;
    stops[open.leader as usize].set(true);
    machines.avoid(open.leader);
    let refused = loop {
        match open.client.try_send_batch(open.handle, batch_of(&["more"])).await {
            Ok(produced) => last = produced.base_offset,
            Err(refused) => break refused,
        }
    };
    assert_eq!(refused.error_code(), ErrorCode::NotLeader);
    assert_eq!(machines.open().await.produce("again").await, last + 1);
}

#[test]
fn a_stop_in_order_leaves_no_batch_with_an_unknown_outcome() {
    run(8, &[], stop_a_busy_leader);
}

/// The leader of the quorum waits for its own fence, and the others must hear it meanwhile.
#[test]
fn a_leader_of_the_quorum_is_heard_until_its_slow_stop_is_committed() {
    run(2, &[], async |machines| {
        let stops = machines.begin_until().await;
        let [stopping, other, _] = machines.voters().await;
        machines.hosts.values().for_each(|host| host.slow_disk(Duration::from_secs(2)));
        let mut client = connect(other).await;
        stops[stopping as usize].set(true);
        sleep(ELECTION_TIMEOUT + Duration::from_millis(250)).await;
        let (begun, described) = (now(), described_to(&mut client, None).await);
        assert_eq!(described.controller, stopping, "after {:?}", now() - begun);
    });
}

/// A producer without sequence numbers could not send a batch again whose outcome is unknown.
async fn elect_while_batches_are_committed(machines: &Machines) {
    machines.begin_in_sync().await;
    machines.raise_level().await;
    machines.hosts.values().for_each(|host| slow_down(&host.disk(), Duration::from_millis(3)));
    for _ in 0..4 {
        let mut open = machines.open().await;
        let leader = open.leader;
        let producing = spawn(async move {
            loop {
                if let Err(error) = open.client.try_send_batch(open.handle, batch_of(&["x"])).await {
                    return error.error_code();
                }
            }
        });
        sleep(PAUSE).await;
        machines.drain(leader, true).await;
        assert_eq!(producing.await, ErrorCode::NotLeader);
        machines.drain(leader, false).await;
        sleep(Duration::from_secs(1)).await;
    }
}

#[test]
fn each_batch_has_an_outcome_when_another_leader_is_elected() {
    run(3, &["batches held back for an election"], elect_while_batches_are_committed);
}
