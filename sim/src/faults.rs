//! Faults during a life of the broker, except for its end. All of them stop when the life ends.

use std::net::IpAddr;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::{Task, marks, sleep, spawn};
use ringlog_reactor_sim::{DiskFaults, Host, SimDisk};

use crate::machines::{FAULT_WITHIN, Scenario};
use crate::plan::{Damage, DiskPlan, Plan};
use crate::random::Rng;
use crate::sickness;

/// The running faults. They stop when this is dropped.
pub struct Faults {
    _tasks: Vec<Task<()>>,
}

/// Starts the faults of the plan.
pub fn begin(scenario: &Rc<Scenario>, mut rng: Rng) -> Faults {
    let Plan { disk, network, pauses, clock_jumps, kill_clients, .. } = &*scenario.plan;
    let host = scenario.broker.host();
    let mut tasks = Vec::new();
    if *pauses {
        tasks.push(spawn(pause(host.clone(), rng.split(1))));
    }
    if *clock_jumps {
        tasks.push(spawn(jump(host.clone(), rng.split(2))));
    }
    // The brokers of a cluster have the same clients.
    if *kill_clients && scenario.node == 0 {
        tasks.push(spawn(kill_clients_of(scenario.clone(), rng.split(4))));
    }
    let (least, spread) = network.delay.unwrap_or_default();
    set_network(scenario, least, spread, network.reset_one_in);
    if network.cuts {
        tasks.push(spawn(cut(Rc::clone(scenario), rng.split(5))));
    }
    if network.half_closes {
        tasks.push(spawn(half_close(Rc::clone(scenario), rng.split(6))));
    }
    begin_on_disk(scenario);
    if disk.full {
        tasks.push(spawn(fill(host.disk(), rng.split(3))));
    }
    if disk.no_descriptors {
        tasks.push(spawn(take_descriptors(Rc::clone(scenario), rng.split(7))));
    }
    tasks.extend(sickness::begin(scenario, rng.split(8)));
    Faults { _tasks: tasks }
}

/// Starts the random faults of the disk.
pub fn begin_on_disk(scenario: &Scenario) {
    scenario.broker.host().disk().set_faults(disk_faults(&scenario.plan));
}

/// Stops all faults.
pub fn stop(scenario: &Scenario) {
    let disk = scenario.broker.host().disk();
    disk.set_full(false);
    disk.set_faults(DiskFaults::default());
    scenario.broker.allow_files();
    // A broker whose clock is hours behind refuses records, because their timestamps are in its future.
    scenario.broker.host().set_clock_skew(0);
    sickness::stop(scenario);
    heal(scenario);
    set_network(scenario, Duration::ZERO, Duration::ZERO, 0);
}

/// Sets delays and resets between the broker and its clients, and the other brokers of its cluster.
fn set_network(scenario: &Scenario, least: Duration, spread: Duration, reset_one_in: u64) {
    let (net, broker) = (scenario.world.network(), scenario.broker.host().ip());
    for other in scenario.clients.iter().map(Host::ip).chain(scenario.other_brokers()) {
        for (from, to) in [(broker, other), (other, broker)] {
            net.set_delay_between(from, to, least, spread);
            net.reset_one_in_between(from, to, reset_one_in);
        }
    }
}

fn cut_one_way(scenario: &Scenario, from: IpAddr, to: IpAddr) {
    scenario.world.network().cut(from, to);
    scenario.cuts.borrow_mut().push((from, to));
}

/// Cuts the network between the broker and other machines, in one direction or in both.
pub fn cut_from(scenario: &Scenario, others: &[IpAddr], rng: &mut Rng) {
    let directions = rng.within(0..3);
    let broker = scenario.broker.host().ip();
    for other in others {
        if directions != 1 {
            cut_one_way(scenario, broker, *other);
        }
        if directions != 0 {
            cut_one_way(scenario, *other, broker);
        }
    }
}

/// Undoes the cuts of this broker, and not those of other brokers.
pub fn heal(scenario: &Scenario) {
    for (from, to) in scenario.cuts.take() {
        scenario.world.network().heal_between(from, to);
    }
}

fn disk_faults(plan: &Plan) -> DiskFaults {
    let DiskPlan { read_error, write_error, sync_error, stall, stall_for, short_write, short_read, .. } =
        plan.disk;
    let none = DiskFaults {
        capacity_bytes: plan.disk.capacity_bytes,
        read_error,
        write_error,
        sync_error,
        stall,
        stall_for,
        short_write,
        short_read,
        ..DiskFaults::default()
    };
    match plan.damage {
        Some(Damage::Misdirected(misdirect)) => DiskFaults { misdirect, ..none },
        Some(Damage::Lost(lost_write)) => DiskFaults { lost_write, ..none },
        Some(Damage::RotOnRead(bit_rot)) => DiskFaults { bit_rot, ..none },
        _ => none,
    }
}

/// Flips bits in the broker's files between two lives, if the plan says so.
pub fn rot(scenario: &Scenario, rng: &mut Rng) {
    let (flips, journals) = match scenario.plan.damage {
        Some(Damage::Rot(flips)) => (flips, false),
        Some(Damage::RotAnywhere(flips)) => (flips, true),
        _ => return,
    };
    let disk = scenario.broker.host().disk();
    let is_journal =
        |path: &Path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("journal-"));
    let files =
        disk.files().into_iter().filter(|(path, bytes)| *bytes > 0 && (journals || !is_journal(path)));
    let files: Vec<_> = files.collect();
    for _ in 0..flips {
        let Some((path, bytes)) = files.get(rng.within(0..files.len().max(1) as u64) as usize) else {
            return;
        };
        let (at, bit) = (rng.within(0..*bytes), rng.within(0..8) as u8);
        if disk.flip_bit(path, at, bit) {
            marks::reached("bit flipped");
            marks::note(&format!("bit {bit} of byte {at} of {} flipped", path.display()));
        }
    }
}

/// Sometimes cuts the network between the broker and one of its clients or another broker, or all other
/// brokers.
async fn cut(scenario: Rc<Scenario>, mut rng: Rng) {
    let brokers: Vec<IpAddr> = scenario.other_brokers().collect();
    let far: Vec<IpAddr> = scenario.clients.iter().map(Host::ip).chain(scenario.other_brokers()).collect();
    loop {
        sleep(Duration::from_micros(rng.any_magnitude(100..3_000_000))).await;
        marks::reached("network cut");
        if !brokers.is_empty() && rng.once_in(3) {
            cut_from(&scenario, &brokers, &mut rng);
        } else {
            cut_from(&scenario, &[*rng.pick(&far)], &mut rng);
        }
        // Sometimes this is longer than a client waits for a reply.
        sleep(Duration::from_micros(rng.any_magnitude(100..12_000_000))).await;
        heal(&scenario);
    }
}

async fn half_close(scenario: Rc<Scenario>, mut rng: Rng) {
    let (net, broker) = (scenario.world.network(), scenario.broker.host().ip());
    loop {
        sleep(Duration::from_micros(rng.any_magnitude(1_000..3_000_000))).await;
        let client = rng.pick(&scenario.clients).ip();
        marks::reached("connection half closed");
        if rng.once_in(2) { net.half_close(broker, client) } else { net.half_close(client, broker) }
    }
}

async fn pause(host: Host, mut rng: Rng) {
    loop {
        sleep(Duration::from_micros(rng.any_magnitude(100..2_000_000))).await;
        let length = Duration::from_micros(rng.any_magnitude(100..FAULT_WITHIN.as_micros() as u64));
        if host.is_running() {
            marks::reached("paused");
            host.pause(length);
        }
        sleep(length).await;
    }
}

/// Kills clients only once or twice, because a killed client begins its work again.
async fn kill_clients_of(scenario: Rc<Scenario>, mut rng: Rng) {
    for _ in 0..rng.within(1..3) {
        sleep(Duration::from_micros(rng.any_magnitude(1_000..2_000_000))).await;
        let number = rng.within(0..scenario.clients.len() as u64) as usize;
        marks::reached("client killed");
        scenario.clients[number].kill();
        scenario.context.lost_client(number);
        sleep(Duration::from_micros(rng.any_magnitude(1..100_000))).await;
        scenario.boot_client(number);
    }
}

async fn jump(host: Host, mut rng: Rng) {
    loop {
        sleep(Duration::from_micros(rng.any_magnitude(100..2_000_000))).await;
        let ms = rng.any_magnitude(1..100_000_000) as i64;
        marks::reached("clock jumped");
        host.set_clock_skew(if rng.once_in(2) { ms } else { -ms });
    }
}

async fn fill(disk: SimDisk, mut rng: Rng) {
    loop {
        sleep(Duration::from_micros(rng.any_magnitude(100..1_000_000))).await;
        marks::reached("disk full");
        disk.set_full(true);
        sleep(Duration::from_micros(rng.any_magnitude(100..FAULT_WITHIN.as_micros() as u64))).await;
        disk.set_full(false);
    }
}

/// Sometimes other processes use all descriptors of the system. A broker retries only once a second, so
/// descriptors must sometimes be free for longer than that.
async fn take_descriptors(scenario: Rc<Scenario>, mut rng: Rng) {
    loop {
        sleep(Duration::from_micros(rng.any_magnitude(10_000..3_000_000))).await;
        marks::reached("no descriptors");
        scenario.broker.host().set_open_files(0);
        sleep(Duration::from_micros(rng.any_magnitude(100..FAULT_WITHIN.as_micros() as u64))).await;
        scenario.broker.allow_files();
    }
}

impl DiskPlan {
    /// Whether operations of the disk may fail permanently.
    pub fn may_fail(&self) -> bool {
        self.read_error > 0 || self.write_error > 0 || self.sync_error > 0 || self.full
    }

    /// Whether a broker may be unable to stop cleanly. On a full disk, the journal cannot be flushed.
    pub fn may_prevent_a_stop(&self) -> bool {
        self.may_fail() || self.capacity_bytes.is_some() || self.no_descriptors
    }
}
