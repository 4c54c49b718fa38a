//! Two machines have mounted the same data directory, and the lock of one does not exclude the other.

use std::cell::RefCell;

use ringlog_broker::node::run;
use ringlog_reactor_sim::Host;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn machines(simulation: &Simulation) -> [Host; 2] {
    [1, 2].map(|number| simulation.host(&number.to_string(), [10, 0, 0, number].into(), simulation.disk()))
}

/// Runs a node for a minute. The result has its state: `ready`, `stopped`, or its error.
fn start(machine: &Host) -> Rc<RefCell<String>> {
    let state = Rc::new(RefCell::new(String::new()));
    let own = state.clone();
    machine.start(async move || {
        let ready = |_| *own.borrow_mut() = "ready".into();
        let ended =
            run(config().into(), vec![None; 2], true, Default::default(), ready, sleep(60 * SECOND)).await;
        own.replace(ended.map_or_else(|error| error.to_string(), |()| "stopped".into()));
    });
    state
}

/// The state of a node some seconds after its start.
async fn state_after(machine: &Host, seconds: u32) -> String {
    let state = start(machine);
    sleep(seconds * SECOND).await;
    state.take()
}

#[test]
fn of_two_machines_only_one_starts_a_broker() {
    for (seed, later_us) in (0..).zip([0, 0, 0, 30, 100, 300, 1_000, 999_000, 20_000_000]) {
        let simulation = Simulation::new(seed);
        let [one, other] = machines(&simulation);
        simulation.run(async {
            let first = start(&one);
            sleep(Duration::from_micros(later_us)).await;
            let mut states = [state_after(&other, 10).await, first.take()];
            states.sort();
            assert!(states[0] == "ready" && states[1].contains("is in use"), "seed {seed}: {states:?}");
        });
    }
}

#[test]
fn a_broker_that_was_replaced_during_a_pause_ends() {
    let simulation = Simulation::new(1);
    let [one, other] = machines(&simulation);
    simulation.run(async {
        let first = start(&one);
        sleep(3 * SECOND).await;
        one.pause(20 * SECOND);
        assert_eq!(state_after(&other, 21).await, "ready");
        assert!(first.take().contains("has taken over"));
        other.ended().await;
        assert_eq!(state_after(&one, 3).await, "ready", "after a clean stop, no heartbeats are awaited");
    });
}

#[test]
fn a_full_disk_does_not_refuse_the_claim_and_the_folder_is_protected_when_there_is_space() {
    let simulation = Simulation::new(2);
    let [one, other] = machines(&simulation);
    simulation.run(async {
        // This leaves an empty lock file, as earlier releases do.
        let node = SimNode::start(2).await;
        sleep(SECOND).await;
        node.stop().await;
        full_disk::leave(&one.disk(), 0);
        assert_eq!(state_after(&one, 3).await, "ready");
        full_disk::leave(&one.disk(), 1 << 30);
        sleep(2 * SECOND).await;
        assert!(state_after(&other, 10).await.contains("is in use"));
    });
}
