//! A start on a full disk goes on with the old journals.

use ringlog_reactor::sim::Simulation;
use ringlog_storage::{StoreConfig, Way, recover_in};

use crate::common::resumed::{after_a_torn_tail, lives};
use crate::common::side_files::{follow, make_topic, replicated};

#[test]
fn acknowledged_batches_survive_starts_on_a_full_disk() {
    (0..60).for_each(|seed| lives(seed, |_| ()));
}

#[test]
fn a_partition_that_the_old_journal_still_names_is_reset_before_it_comes_back() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(1));
    simulation.run(async {
        make_topic().await;
        let (store, _) = broker.start(1).await.partition(0);
        let moved = store.create_partition(replicated(2).specs.remove(1)).unwrap();
        follow(&store, &moved, 1, &[10]).await;
        store.delete_partition(moved.id()).await.unwrap();
    });
    let again = Simulation::with_disk(2, simulation.disk());
    again.run(async {
        let config = StoreConfig { previous: broker.previous, ..StoreConfig::new("/data", 0, 2) };
        let (recovered, _) = recover_in(Way::InOldJournals, config, broker.specs.clone()).await.unwrap();
        let store = recovered.activate().await.unwrap();
        assert!(store.create_partition(replicated(2).specs.remove(1)).unwrap().quarantined().is_some());
    });
    assert!(again.reached().contains_key("start goes on in the old journals"));
}

#[test]
fn a_frame_of_a_torn_tail_does_not_follow_a_new_one() {
    after_a_torn_tail(1, |_| ());
}
