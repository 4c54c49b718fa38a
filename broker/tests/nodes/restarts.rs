//! Crashes, failed writes and corrupt files: what the next start finds.

use std::collections::BTreeSet;

use ringlog_client::ConnectError;

use super::*;

/// Produces to two partitions without end. `acked` counts the acknowledged records of each.
async fn publish_for_ever(shards: usize, acked: [Rc<Cell<i64>>; 2]) {
    let (_node, mut client) = start_with_topic(shards, None, 2).await;
    let handles = [open(&mut client, 0).await, open(&mut client, 1).await];
    loop {
        for (handle, acked) in handles.iter().zip(&acked) {
            assert_eq!(append(&mut client, *handle, batch_of(&["a", "b"])).await, acked.get());
            acked.set(acked.get() + 2);
        }
    }
}

#[test]
fn a_broker_reports_a_long_recovery_and_serves_its_clients_afterwards() {
    const ADDRESS: &str = "127.0.0.1:21003";
    let simulation = Simulation::new(1);
    slow_down(&simulation.disk(), Duration::from_secs(10));
    simulation.run(async {
        let node = spawn(SimNode::start_as(BrokerConfig { listen: ADDRESS.parse().unwrap(), ..config() }, 1));
        let refusal = loop {
            match Client::connect([ADDRESS]).await {
                Err(ConnectError::NoBroker { .. }) => sleep(Duration::from_secs(1)).await,
                Err(ConnectError::Refused { refusal, .. }) => break refusal,
                other => panic!("{other:?}"),
            }
        };
        assert!(refusal.retryable && refusal.message.contains("recovers"), "{refusal}");

        simulation.disk().set_faults(DiskFaults::default());
        // One attempt lasts for the whole connect time-out.
        Client::builder().connect_timeout(Duration::from_secs(600)).connect([ADDRESS]).await.unwrap();
        node.await.stop().await;
    });
}

#[test]
fn what_was_acknowledged_is_there_after_a_crash_at_any_await() {
    let mut acked_in_all = 0;
    for seed in ringlog_depth::sample(0..60) {
        let acked = [Rc::new(Cell::new(0)), Rc::new(Cell::new(0))];
        let simulation = Simulation::new(seed);
        let shards = 1 + seed as usize % 3;
        let polls = 100 + seed * 97;
        assert!(simulation.run_for(polls, publish_for_ever(shards, acked.clone())).is_none());
        simulation.crash();
        let again = Simulation::with_disk(seed + 1000, simulation.disk());
        let ends = again.run(log_ends(1 + (seed as usize + 1) % 3)).unwrap_or_default();
        for (end, acked) in ends.iter().zip(&acked) {
            // One more batch may be durable whose acknowledgement did not reach the client.
            let acked = acked.get();
            assert!((acked..=acked + 2).contains(end), "seed {seed}: {acked} acknowledged, {end} found");
            acked_in_all += acked;
        }
    }
    assert!(
        acked_in_all > ringlog_depth::pick(50, 500),
        "only {acked_in_all} records were acknowledged: the crashes come too early"
    );
}

#[test]
fn a_failed_write_stops_acknowledging_and_a_restart_recovers() {
    let simulation = Simulation::new(13);
    let disk = simulation.disk();
    let acked = simulation.run(async {
        let (_node, mut client, handle) = start_and_open(2).await;
        let acked = append(&mut client, handle, batch_of(&["kept"])).await + 1;
        disk.fail_next_write(5);
        for _ in 0..3 {
            assert_eq!(refusal_of(&mut client, handle, batch_of(&["lost"])).await, ErrorCode::StorageFailed);
        }
        let readable = high_watermark(&mut client, handle, 0).await;
        assert_eq!(readable, acked, "reads go on, and show nothing that was not acknowledged");
        acked
    });
    let again = Simulation::with_disk(14, simulation.disk());
    let ends = again.run(log_ends(2)).expect("the topic is there");
    assert!((acked..=acked + 1).contains(&ends[0]), "{acked} acknowledged, {} found", ends[0]);
}

#[test]
fn a_first_start_that_ends_anywhere_can_be_done_again() {
    for polls in ringlog_depth::sample((0..400).step_by(5)) {
        let simulation = Simulation::new(polls);
        simulation.run_for(polls, start_and_stop(2));
        simulation.crash();
        let again = Simulation::with_disk(polls + 1000, simulation.disk());
        assert_eq!(again.run(log_ends(2)), None);
    }
}

/// A bug found by the simulator: a killed start had created the directory, and the next start did not sync
/// it.
#[test]
fn a_folder_that_a_killed_start_has_made_is_durable_once_something_in_it_is_acknowledged() {
    for seed in 0..60 {
        let polls = seed % 12;
        let killed = Simulation::new(seed);
        killed.run_for(polls, start_and_stop(1));
        let simulation = Simulation::with_disk(seed + 100, killed.disk());
        simulation.run(async {
            let _running = start_with_topic(1, None, 2).await;
        });
        simulation.crash();
        let again = Simulation::with_disk(seed + 200, simulation.disk());
        assert_eq!(again.run(log_ends(1)), Some([0, 0]), "killed after {polls} polls");
    }
}

#[test]
fn a_start_removes_the_old_journals_that_a_killed_one_has_left() {
    let generations = |disk: &SimDisk| -> BTreeSet<_> {
        let files = disk.files().into_iter();
        files
            .filter_map(|(path, _)| Some(path.strip_prefix("/data/journal").ok()?.iter().next()?.to_owned()))
            .collect()
    };
    let first = Simulation::new(1);
    first.run(start_and_stop(1));
    for polls in ringlog_depth::sample((0..400).step_by(5)) {
        let killed = Simulation::with_disk(polls, first.disk().copy());
        killed.run_for(polls, start_and_stop(1));
        Simulation::with_disk(polls, killed.disk()).run(start_and_stop(1));
        assert_eq!(generations(&killed.disk()).len(), 1, "killed after {polls} polls");
    }
}

/// Corrupts a journal between two runs. `prepare` is called before each run.
fn damage_a_journal(prepare: Prepare<'_>) {
    let simulation = Simulation::new(41);
    prepare(&simulation);
    let disk = simulation.disk();
    simulation.run(async {
        let (_node, mut client, handle) = start_and_open(1).await;
        for value in ["one", "two", "three"] {
            append(&mut client, handle, batch_of(&[value])).await;
        }
    });
    assert!(disk.flip_bit("/data/journal/0000000001/shard-0/journal-0", 4096 + 50, 0));
    let again = Simulation::with_disk(42, disk.clone());
    prepare(&again);
    again.run(start_and_stop(1));
    let is_kept = |path: &Path| path.starts_with("/data/journal/0000000001.damaged/shard-0");
    assert!(disk.files().iter().any(|(path, _)| is_kept(path)), "{:?}", disk.files());
}

#[test]
fn journals_in_which_damage_is_found_are_kept() {
    damage_a_journal(&|_| ());
}

#[cfg(feature = "mutants")]
#[test]
fn a_start_that_removes_damaged_journals_is_found() {
    assert_found("damaged-journals-removed", damage_a_journal);
}

#[test]
fn old_metadata_is_refused_if_both_copies_are_and_the_newest_one_starts() {
    let simulation = Simulation::new(21);
    let disk = simulation.disk();
    let life = |seed| Simulation::with_disk(seed, disk.clone());
    let metadata = || async { ringlog_reactor::fs::read("/data/metadata").await.unwrap() };
    simulation.run(produce_and_subscribe(2));
    let old = life(22).run(metadata());
    assert_eq!(life(23).run(log_ends(1)), Some([2, 2]));
    let newest = life(24).run(metadata());
    let put_back = |name, bytes: &[u8]| {
        let bytes = bytes.to_vec();
        life(25).run(async move { ringlog_reactor::fs::replace(name, &bytes).await.unwrap() });
    };
    put_back("/data/metadata", &old);
    put_back("/data/metadata.copy", &old);
    let files = disk.files();
    let refused = life(26).run(serve(config(), 2, |_| panic!("it must not start"), std::future::pending()));
    let words = refused.unwrap_err().to_string();
    assert!(words.contains("/data/journal/0000000002") && words.contains("old copy"), "{words}");
    assert_eq!(disk.files(), files, "nothing was changed");
    let mut report = |_| ();
    let checked =
        life(27).run(async { ringlog_broker::check::check(&config().data_dir, &mut report).await.unwrap() });
    assert!(checked.report.findings.iter().any(|finding| finding.what.contains("old copy")));
    // One intact copy is enough.
    put_back("/data/metadata.copy", &newest);
    assert_eq!(life(29).run(log_ends(2)), Some([2, 2]));
}

#[test]
fn after_a_crash_a_shard_reads_as_much_with_many_shards_as_alone() {
    let read_by_each = |shards: usize| {
        let storage = StorageSizes { journal_file_bytes: 256 << 10, ..StorageSizes::default() };
        let (config, simulation) = (BrokerConfig { storage, ..config() }, Simulation::new(1));
        simulation.run(async {
            let node = SimNode::start_as(config.clone(), shards).await;
            let (mut client, _) = node.create_and_open(shards as u32).await;
            for partition in 0..shards as u32 {
                let handle = open(&mut client, partition).await;
                append(&mut client, handle, batch_of(&["a"])).await;
            }
            sleep(Duration::from_secs(1)).await;
        });
        simulation.crash();
        let (again, before) = (Simulation::with_disk(2, simulation.disk()), simulation.disk().bytes_read());
        again.run(async {
            let node = SimNode::start_as(config, shards).await;
            let (read, mut client) = (again.disk().bytes_read() - before, node.connect().await);
            for partition in 0..shards as u32 {
                let handle = open(&mut client, partition).await;
                assert_eq!(append(&mut client, handle, batch_of(&["b"])).await, 1);
            }
            read / shards as u64
        })
    };
    let [alone, of_16, of_64] = [1, 16, 64].map(read_by_each);
    assert!(alone >= 256 << 10 && of_16.max(of_64) * 10 <= alone * 12, "{alone}, {of_16}, {of_64}");
}
