//! Watchdogs and the attention of a core, on the virtual clock.

use std::time::Duration;

use ringlog_reactor::{Attention, Elapsed, Watchdog, now, sleep};
use ringlog_reactor_sim::Simulation;

const LIMIT: Duration = Duration::from_secs(10);

#[test]
fn a_watchdog_gives_each_future_the_whole_limit() {
    Simulation::new(1).run(async {
        let mut watchdog = Watchdog::new(LIMIT);
        // The timer of the first future fires during the second one.
        for seconds in [6, 9, 9] {
            assert_eq!(watchdog.watch(sleep(Duration::from_secs(seconds))).await, Ok(()));
        }
        sleep(LIMIT * 5).await;
        assert_eq!(watchdog.watch(sleep(Duration::from_secs(9))).await, Ok(()));
    });
}

#[test]
fn a_watchdog_ends_the_future_that_takes_too_long() {
    Simulation::new(1).run(async {
        let mut watchdog = Watchdog::new(LIMIT);
        assert_eq!(watchdog.watch(sleep(LIMIT / 2)).await, Ok(()));
        assert_eq!(watchdog.watch(sleep(LIMIT * 2)).await, Err(Elapsed));
        assert_eq!(watchdog.watch(std::future::ready(7)).await, Ok(7));
        assert_eq!(watchdog.watch(std::future::pending::<()>()).await, Err(Elapsed));
    });
}

#[test]
fn a_gap_between_readings_counts_as_one_interval() {
    Simulation::new(1).run(async {
        let attention = Attention::new(Duration::from_secs(1));
        let before = now();
        sleep(Duration::from_secs(2)).await;
        assert_eq!(attention.elapsed().as_secs(), 2);
        sleep(Duration::from_secs(30)).await;
        let within = now();
        sleep(Duration::from_secs(30)).await;
        assert_eq!((attention.elapsed().as_secs(), attention.since(before).as_secs()), (3, 3));
        assert_eq!(attention.since(within), Duration::ZERO);
        let after = now();
        sleep(Duration::from_secs(2)).await;
        assert_eq!((attention.since(before).as_secs(), attention.since(after).as_secs()), (5, 2));
    });
}
