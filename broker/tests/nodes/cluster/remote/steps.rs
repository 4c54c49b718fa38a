//! Steps of an operator that must not change a restore point, or lose a record in silence.

use super::*;

const COUNT: u32 = 4 * PER_SEGMENT;

impl Site {
    /// Starts a broker that has no cluster, on the disk that its machine has.
    async fn alone(machines: &Machines, node: u32, bucket: &SimulatedBucket) -> Site {
        machines.kill(node);
        machines.start_alone(node);
        drop(connect(node).await);
        let client = client_at(node).await;
        Site { bucket: bucket.clone(), admin: client.admin(), client }
    }

    /// The same with a new store, which has a point every second and keeps each for this long.
    async fn alone_with_store(machines: &Machines, keep_seconds: u64) -> Site {
        let site = Site::alone(machines, 1, &SimulatedBucket::create("archive")).await;
        let times =
            RemoteSpec { point_ms: Some(1000), keep_ms: Some(keep_seconds * 1000), ..RemoteSpec::default() };
        site.ask(RemoteRequest::Set(RemoteSpec { address: address(), ..times })).await.unwrap();
        site
    }

    /// Creates the topic `orders`, and waits until only the store has its records.
    async fn fill_tiered(&self) {
        self.create("orders", 1, TIERED).await;
        self.write("orders", 0..COUNT).await;
        self.wait_for_remote("orders", COUNT).await;
    }

    fn objects(&self, part: &str) -> Vec<String> {
        self.bucket.names().into_iter().filter(|name| name.contains(part)).collect()
    }
}

fn of_topic(name: &str) -> RestoreSpec {
    RestoreSpec { topic: Some(name.into()), ..RestoreSpec::default() }
}

fn sim(name: &str) -> Option<StoreAddress> {
    Some(StoreAddress { url: format!("sim://{name}"), ..StoreAddress::default() })
}

#[test]
fn a_copy_that_is_switched_off_and_on_changes_no_point_and_no_restored_topic() {
    run_and_find(1, &["partition compacted"], &["copy-into-old-folder"], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        site.create("orders", 1, &[("segment.bytes", "16384")]).await;
        let producer = site.client.producer("orders").build().await.unwrap();
        for number in 0..COUNT {
            producer.send(record(number).key(number.min(2).to_string())).await.unwrap().await.unwrap();
        }
        sleep(3 * SECOND).await;
        let time_ms = site.point().await;
        site.restore_as("orders", "saved", None).await;
        let off = [("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")];
        site.alter("orders", &[&off[..], &[("cleanup.policy", "compact")]].concat()).await.unwrap();
        let site = Site::alone(machines, 1, &site.bucket).await;
        eventually("compaction", async || site.read("orders").await.len() < COUNT as usize).await;
        site.alter("orders", &[("remote.storage.enable", "true")]).await.unwrap();
        let segments = site.segments();
        let producer = site.client.producer("orders").build().await.unwrap();
        producer.send(Record::new(vec![b' '; 20_000]).key("k")).await.unwrap().await.unwrap();
        eventually("an upload", async || site.segments() > segments).await;
        sleep(3 * SECOND).await;
        site.restore_as("orders", "then", Some(time_ms)).await;
        for topic in ["saved", "then"] {
            assert_eq!(numbers(&site.read(topic).await), Vec::from_iter(0..COUNT));
        }
        assert_eq!(site.faults().await, [""; 0]);
    });
}

#[test]
fn the_first_point_after_a_copy_is_switched_off_and_on_has_all_records() {
    run_and_find(1, &[], &["gap-before-journals"], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        site.create("orders", 1, &[("segment.bytes", "16384")]).await;
        site.write("orders", 0..COUNT).await;
        sleep(3 * SECOND).await;
        site.write("orders", COUNT..COUNT + 1).await;
        site.point().await;
        site.alter("orders", &[("remote.storage.enable", "false")]).await.unwrap();
        site.alter("orders", &[("remote.storage.enable", "true"), ("segment.bytes", "1048576")])
            .await
            .unwrap();
        site.point().await;
        assert_eq!(site.faults().await, [""; 0]);
        site.restore_as("orders", "saved", None).await;
        assert_eq!(numbers(&site.read("saved").await), Vec::from_iter(0..=COUNT));
    });
}

#[test]
fn a_cluster_that_takes_its_store_back_names_the_records_of_its_successor() {
    run(1, &[], async |machines| {
        let old = Site::alone_with_store(machines, 600).await;
        old.create("orders", 1, &[]).await;
        old.write("orders", 0..10).await;
        old.point().await;
        machines.kill(1);
        let new = Site::alone(machines, 2, &old.bucket).await;
        new.restore_all().await;
        new.write("orders", 10..25).await;
        new.point().await;
        machines.kill(2);
        let old = Site::alone(machines, 1, &old.bucket).await;
        let spec = RemoteSpec { address: address(), is_urgent: true, ..RemoteSpec::default() };
        let notes = old.ask(RemoteRequest::Set(spec)).await.unwrap().notes.join("\n");
        assert!(notes.contains("has 25 records in 1 topic") && notes.contains("--at"), "{notes}");
    });
}

#[test]
fn a_drill_checks_the_point_that_it_names_and_a_restore_names_the_later_ones() {
    run(1, &[], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        site.create("orders", 1, &[]).await;
        site.write("orders", 0..10).await;
        let time_ms = site.point().await;
        site.write("orders", 10..25).await;
        site.point().await;
        machines.kill(1);
        let early =
            RestoreSpec { from: address(), at_ms: Some(time_ms), is_urgent: true, ..RestoreSpec::default() };
        let drill = Site::alone(machines, 2, &site.bucket).await;
        drill.ask(RemoteRequest::Restore(RestoreSpec { is_drill: true, ..early.clone() })).await.unwrap();
        sleep(5 * SECOND).await;
        let check = drill.ask(RemoteRequest::BeginCheck(false)).await.unwrap().check.unwrap();
        assert_eq!(check.point_ms, time_ms);
        let new = Site::alone(machines, 3, &site.bucket).await;
        let notes = new.ask(RemoteRequest::Restore(early)).await.unwrap().notes.join("\n");
        assert!(notes.contains("the newest restore point has 25 records"), "{notes}");
    });
}

#[test]
fn a_paused_topic_keeps_its_backup_at_a_restart() {
    run_and_find(1, &["objects collected"], &["row-goes-back"], async |machines| {
        let site = Site::alone_with_store(machines, 5).await;
        site.create("orders", 1, &[]).await;
        site.write("orders", 0..10).await;
        site.point().await;
        site.alter("orders", &[("remote.log.copy.disable", "true")]).await.unwrap();
        site.write("orders", 10..20).await;
        let mut site = Site::alone(machines, 1, &site.bucket).await;
        // The second round restores what the first has restored, after the first cluster's points have
        // expired.
        for node in [2, 3] {
            sleep(20 * SECOND).await;
            machines.kill(node - 1);
            site = Site::alone(machines, node, &site.bucket).await;
            site.restore_all().await;
            assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(0..10));
        }
    });
}

#[test]
fn a_running_cluster_keeps_its_store_and_a_replaced_one_its_records() {
    run_and_find(1, &["replaced cluster leaves a sign"], &["late-is-dead"], async |machines| {
        let site = Site::alone_with_store(machines, 5).await;
        site.bucket.set_clock_skew(-90_000);
        site.fill_tiered().await;
        let trial = Site::alone(machines, 2, &site.bucket).await;
        let restore = RemoteRequest::Restore(RestoreSpec { from: address(), ..RestoreSpec::default() });
        assert!(trial.ask(restore.clone()).await.unwrap().waits.is_some());
        sleep(2 * SECOND).await;
        trial.refuses(restore, "still writes").await;

        trial.restore_all().await;
        trial.admin.delete_topic("orders").await.unwrap();
        sleep(30 * SECOND).await;
        assert!(trial.problems().await.contains("still runs"));
        assert_eq!(site.admin.health().await.unwrap().symptoms[0].cause, "replaced");
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(0..COUNT));
        machines.kill(1);
        sleep(150 * SECOND).await;
        eventually("an empty store", async || site.segments() == 0 && site.objects("/running-").is_empty())
            .await;
        assert_eq!(trial.problems().await, "");
    });
}

#[test]
fn a_restore_with_a_choice_lists_the_candidates_and_stops() {
    run_and_find(1, &[], &["restore-takes-newest"], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        for count in [7, 0] {
            site.create("orders", 1, &[]).await;
            site.write("orders", 0..count).await;
            site.admin.delete_topic("orders").await.unwrap();
        }
        let refusal = site.ask(RemoteRequest::Restore(of_topic("orders"))).await.unwrap_err();
        let candidates = Vec::from_iter(refusal.split("`--at ").skip(1));
        assert!(candidates.len() == 2 && candidates[0].contains("has 0 records"), "{refusal}");
        let (time, rest) = candidates[1].split_once('`').unwrap();
        assert!(rest.contains("has 7 records"), "{refusal}");
        let at_ms = Some(time.parse::<jiff::Timestamp>().unwrap().as_millisecond());
        let begun =
            site.ask(RemoteRequest::Restore(RestoreSpec { at_ms, ..of_topic("orders") })).await.unwrap();
        site.restored().await;
        assert!(begun.notes[0].starts_with("topic `orders` with 7 records, from cluster "), "{begun:?}");
        assert_eq!(site.ask(RemoteRequest::Describe).await.unwrap().notes, begun.notes[..1]);
        assert_eq!(site.read("orders").await.len(), 7);
    });
}

#[test]
fn a_topic_from_a_copy_of_the_own_store_needs_nothing_at_the_own_address() {
    run_and_find(1, &[], &["copy-is-own-store"], async |machines| {
        let site = Site::alone_with_store(machines, 5).await;
        site.fill_tiered().await;
        site.point().await;
        let copy = site.bucket.copy_as("copy");
        site.admin.delete_topic("orders").await.unwrap();
        eventually("an empty store", async || site.segments() == 0).await;
        site.restore(RestoreSpec { from: sim("copy"), ..of_topic("orders") }).await;
        drop(copy);
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(0..COUNT));
    });
}

#[test]
fn a_restore_replaces_the_settings_of_an_empty_topic() {
    run_and_find(1, &[], &["restore-adds-settings"], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        let settings = [("retention.ms", "1000"), ("ack", "memory"), ("remote.storage.enable", "false")];
        for (key, _) in settings {
            site.create(key, 1, &[]).await;
            site.write(key, 0..3).await;
        }
        site.point().await;
        machines.kill(1);
        let site = Site::alone(machines, 2, &site.bucket).await;
        for setting in settings {
            site.create(setting.0, 1, &[setting]).await;
        }
        site.restore_all().await;
        for (key, _) in settings {
            assert!(site.admin.topic(key).await.unwrap().config.iter().all(|(set, _)| set != key), "{key}");
            assert_eq!(site.read(key).await.len(), 3);
        }
    });
}

#[test]
fn a_topic_with_a_missing_segment_stays_closed_unless_that_is_accepted() {
    run(1, &[], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        site.fill_tiered().await;
        site.admin.delete_topic("orders").await.unwrap();
        site.bucket.set(&site.objects("/logs/")[1], None);
        site.ask(RemoteRequest::Restore(of_topic("orders"))).await.unwrap();
        let obstacles =
            async || site.admin.remote_status().await.unwrap().restore.unwrap().obstacles.concat();
        eventually("an obstacle", async || {
            obstacles().await.contains("is missing in the object store; --partial")
        })
        .await;
        site.ask(RemoteRequest::CancelRestore).await.unwrap();
        let described = site.ask(RemoteRequest::Describe).await.unwrap();
        assert_eq!((described.points.len(), described.notes.len()), (1, 0), "it was cancelled");
        site.restore(RestoreSpec { takes_partial: true, ..of_topic("orders") }).await;
        assert_eq!(
            site.read_from("orders", Position::Offset(3 * i64::from(PER_SEGMENT))).await.len() as u32,
            PER_SEGMENT
        );
    });
}

#[test]
fn a_store_without_the_name_of_its_cluster_is_restored_and_gets_it_again() {
    run(1, &[], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        site.fill_tiered().await;
        site.point().await;
        site.bucket.set(&site.objects("clusters/")[0], None);
        eventually("a problem", async || site.problems().await.contains("rule that expires objects")).await;
        let drill = Site::alone(machines, 2, &site.bucket).await;
        drill.restore(RestoreSpec { from: address(), is_drill: true, ..RestoreSpec::default() }).await;
        assert_eq!(drill.read("orders").await.len() as u32, COUNT);
        site.ask(RemoteRequest::Set(RemoteSpec { address: address(), ..RemoteSpec::default() }))
            .await
            .unwrap();
        eventually("no problem", async || site.problems().await.is_empty()).await;
    });
}

#[test]
fn a_second_cluster_at_the_address_is_a_problem_and_a_choice() {
    run(1, &[], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        let other = Site::alone(machines, 2, &SimulatedBucket::create("other")).await;
        other
            .ask(RemoteRequest::Set(RemoteSpec { address: sim("other"), ..RemoteSpec::default() }))
            .await
            .unwrap();
        other.create("theirs", 1, &[]).await;
        site.point().await;
        other.point().await;
        other.bucket.names().iter().for_each(|name| site.bucket.set(name, other.bucket.content(name)));
        eventually("a problem", async || site.problems().await.contains("has points at this address too"))
            .await;
        site.refuses(RemoteRequest::Restore(of_topic("theirs")), "no restore point was found").await;
        let all =
            RemoteRequest::Restore(RestoreSpec { from: address(), is_drill: true, ..RestoreSpec::default() });
        Site::alone(machines, 3, &site.bucket).await.refuses(all, "several clusters").await;
    });
}

#[test]
fn a_store_that_has_moved_is_a_problem_until_the_rest_is_copied() {
    run(1, &[], async |machines| {
        let site = Site::alone_with_store(machines, 600).await;
        let copy = site.bucket.copy_as("copy");
        site.fill_tiered().await;
        site.ask(RemoteRequest::Set(RemoteSpec { address: sim("copy"), ..RemoteSpec::default() }))
            .await
            .unwrap();
        eventually("a problem", async || site.problems().await.contains("has moved, and is not complete"))
            .await;
        site.objects("/logs/").iter().for_each(|name| copy.set(name, site.bucket.content(name)));
        eventually("no problem", async || site.problems().await.is_empty()).await;
    });
}

#[test]
fn a_jump_of_all_clocks_deletes_no_point_early() {
    run(1, &[], async |machines| {
        let site = Site::alone_with_store(machines, 60).await;
        site.fill_tiered().await;
        site.admin.delete_topic("orders").await.unwrap();
        sleep(3 * SECOND).await;
        machines.hosts[&1].set_clock_skew(3_600_000);
        sleep(40 * SECOND).await;
        site.restore(of_topic("orders")).await;
        assert_eq!(site.read("orders").await.len() as u32, COUNT);
    });
}

#[test]
fn points_that_are_asked_for_at_once_are_all_made_and_a_stop_makes_the_last_one() {
    run(3, &[], async |machines| {
        let stops = Vec::from_iter((1..=NODES).map(|node| (node, machines.start_stoppable(node))));
        machines.create("orders", 1, "2").await;
        machines.raise_level().await;
        let client = machines.client().await;
        let site = Site { bucket: SimulatedBucket::create("archive"), admin: client.admin(), client };
        site.ask(RemoteRequest::Set(RemoteSpec { address: address(), ..RemoteSpec::default() }))
            .await
            .unwrap();
        let ask_at = async |node| {
            let mut wire = connect(node).await;
            wire.ask::<_, RemoteReply>(Kind::Remote, 0, &RemoteRequest::MakePoint).await.1.points[0].is_exact
        };
        assert_eq!(futures_util::future::join_all([1, 1, 2, 3].map(ask_at)).await, [true; 4]);
        site.write("orders", 0..5).await;
        machines.stop_all(stops).await;
        let site = Site::alone(machines, LATER, &site.bucket).await;
        site.restore_all().await;
        assert_eq!(site.read("orders").await.len(), 5);
    });
}
