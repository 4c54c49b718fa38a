//! Faults during the lives of a cluster's brokers that leave a broker running and sending heartbeats. They
//! begin and end on all brokers at once, in addition to the other faults. So no time limit holds, but nothing
//! may be lost.

use std::net::IpAddr;
use std::num::NonZeroU64;
use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::{Task, marks, sleep, spawn};
use ringlog_reactor_sim::{Bottleneck, DiskHang, Host};

use crate::machines::{FAULT_WITHIN, Scenario};
use crate::plan::SicknessPlan;
use crate::random::Rng;

/// The most bytes of a packet on a link with a wrong MTU.
pub const LARGEST_PACKET: usize = 1_400;

/// Starts the faults of the plan.
pub fn begin(scenario: &Rc<Scenario>, mut rng: Rng) -> Vec<Task<()>> {
    let SicknessPlan { hung_disk, slow_disk, bottlenecks, starved } = scenario.plan.sickness;
    let kinds: [(bool, Begin, End); 4] = [
        (hung_disk, hang_disk, |scenario| scenario.broker.host().release_disk()),
        (slow_disk, slow_down_disk, |scenario| scenario.broker.host().slow_disk(Duration::ZERO)),
        (bottlenecks, narrow_links, widen_links),
        (starved, starve, |scenario| scenario.broker.host().stop_starving()),
    ];
    let chosen = kinds.into_iter().filter(|(is_on, ..)| *is_on);
    chosen.map(|(_, begin, end)| spawn(come_and_go(Rc::clone(scenario), begin, end, rng.split(1)))).collect()
}

/// Stops all of these faults.
pub fn stop(scenario: &Scenario) {
    let host = scenario.broker.host();
    host.release_disk();
    host.slow_disk(Duration::ZERO);
    host.stop_starving();
    widen_links(scenario);
}

/// Draws a bottleneck: a wrong MTU, or a rate that is only enough for heartbeats.
pub fn some_bottleneck(rng: &mut Rng) -> Bottleneck {
    match NonZeroU64::new(rng.any_magnitude(2_000..20_000)) {
        Some(rate) if rng.once_in(3) => Bottleneck::BytesPerSecond(rate),
        _ => Bottleneck::LargestPacket(LARGEST_PACKET),
    }
}

type Begin = fn(&Scenario, &mut Rng);
type End = fn(&Scenario);

async fn come_and_go(scenario: Rc<Scenario>, begin: Begin, end: End, mut rng: Rng) {
    let longest = FAULT_WITHIN.as_millis() as u64;
    loop {
        sleep(Duration::from_millis(rng.within(0..longest))).await;
        begin(&scenario, &mut rng);
        // Most of these faults last long enough for a broker to give up its partitions.
        sleep(Duration::from_millis(rng.within(0..longest))).await;
        end(&scenario);
    }
}

fn hang_disk(scenario: &Scenario, rng: &mut Rng) {
    marks::reached("disk hung");
    scenario.broker.host().hang_disk(*rng.pick(&[DiskHang::All, DiskHang::Writes]));
}

fn slow_down_disk(scenario: &Scenario, rng: &mut Rng) {
    marks::reached("disk slow");
    scenario.broker.host().slow_disk(Duration::from_millis(rng.any_magnitude(10..4_000)));
}

fn starve(scenario: &Scenario, rng: &mut Rng) {
    marks::reached("broker starved");
    let slice = Duration::from_micros(rng.any_magnitude(100..100_000));
    scenario.broker.host().starve(slice, Duration::from_millis(rng.any_magnitude(10..3_000)));
}

/// The machines to which the broker sends.
fn receivers(scenario: &Scenario) -> impl Iterator<Item = IpAddr> {
    scenario.other_brokers().chain(scenario.clients.iter().map(Host::ip))
}

fn narrow_links(scenario: &Scenario, rng: &mut Rng) {
    marks::reached("link with a bottleneck");
    let bottleneck = some_bottleneck(rng);
    for to in receivers(scenario).filter(|_| !rng.once_in(4)) {
        scenario.world.network().set_bottleneck(scenario.broker.host().ip(), to, Some(bottleneck));
    }
}

fn widen_links(scenario: &Scenario) {
    for to in receivers(scenario) {
        scenario.world.network().set_bottleneck(scenario.broker.host().ip(), to, None);
    }
}
