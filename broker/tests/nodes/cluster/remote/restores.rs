//! Restore points, and restores of topics and of whole clusters.

use ringlog_client::access::{Entity, Name, Rate};
use ringlog_reactor::wall_clock_ms;
use ringlog_remote::address::Address;
use ringlog_remote::lineage::Lineage;
use ringlog_remote::objects::Objects;
use ringlog_remote::point::Point;

use super::super::mirrored_queues::take_jobs;
use super::*;

const COUNT: u32 = 6 * PER_SEGMENT;

async fn work(site: &Site, is_done: impl Fn(u32) -> bool) -> Vec<u32> {
    take_jobs(&site.client, "jobs", is_done).await
}

#[test]
fn a_lost_cluster_is_restored_with_its_offsets_groups_users_and_jobs() {
    run_and_find(2, &[], &["restore-leaves-open"], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 2, TIERED).await;
        site.create("jobs", 2, &[]).await;
        site.create("uncopied", 1, &[("remote.storage.enable", "false")]).await;
        let named = site.client.producer("orders").name("import").build().await.unwrap();
        named.send(record(9999).partition(1)).await.unwrap().await.unwrap();
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        site.admin.set_group_offsets("billing", [(("orders".to_owned(), 1), 30)]).await.unwrap();
        site.admin.set_password("alice", b"a long password", Duration::ZERO).await.unwrap();
        site.admin
            .set_quotas(
                &Entity { user: Name::Is("alice".into()), client: Name::Any },
                &[(Rate::Produce, Some(5000.0))],
            )
            .await
            .unwrap();
        site.admin.create_queue("senders", "jobs", Position::End).await.unwrap();
        site.write("jobs", 0..10).await;
        let (scheduling, due_ms) =
            (site.client.producer("jobs").build_scheduler().await.unwrap(), wall_clock_ms() + 60_000);
        for (number, delay) in [(100, SECOND / 2), (101, 60 * SECOND)] {
            scheduling.send_after(record(number).partition(0), delay).await.unwrap().await.unwrap();
        }
        assert_eq!(work(&site, |job| job != 3 && job != 6).await.len(), 11);
        site.write("uncopied", 0..3).await;
        site.write("orders", COUNT..COUNT + 4).await;
        let before = site.read("orders").await;
        let mut open = site.client.transaction("one").build().await.unwrap();
        open.send("orders", record(8888).partition(0)).await.unwrap().await.unwrap();
        site.point().await;
        drop((named, scheduling, open));
        site.write("orders", 500..504).await;

        let site = site.lose(machines).await;
        site.restore_all().await;
        site.write("orders", 600..602).await;
        let mut after = site.read("orders").await;
        assert_eq!(after.extract_if(.., |(.., number)| (600..602).contains(number)).count(), 2);
        assert_eq!((after, site.read("uncopied").await), (before, Vec::new()));
        assert_eq!(site.client.producer("orders").name("import").build().await.unwrap().written(), [0, 1]);
        assert_eq!(
            (site.admin.users().await.unwrap()[0].0.as_str(), site.admin.quotas().await.unwrap().len()),
            ("alice", 1)
        );
        assert_eq!(work(&site, |job| job != 3).await, [3, 6]);
        site.point().await;
        let before = site.read("orders").await;

        // The second restore needs the objects of both clusters.
        let site = site.lose(machines).await;
        site.restore_all().await;
        assert_eq!(site.read("orders").await, before);
        assert!(
            site.admin
                .group("billing")
                .await
                .unwrap()
                .offsets
                .into_iter()
                .eq([(("orders".to_owned(), 1), 30)])
        );
        assert!(wall_clock_ms() < due_ms);
        assert_eq!(work(&site, |_| true).await, [3]);
        sleep(Duration::from_millis((due_ms - wall_clock_ms()).max(0) as u64)).await;
        assert_eq!(work(&site, |_| true).await, [101]);
    });
}

/// All points in the store.
async fn points() -> Vec<(i64, bool, Point)> {
    let objects = Objects::open(&Address::new("sim://archive", "", "").unwrap(), "".into());
    let mut all = Vec::new();
    for listed in Lineage::read(&objects).await.unwrap().points() {
        all.push((listed.name.time_ms, listed.name.is_exact, Point::read(&objects, listed).await.unwrap()));
    }
    all
}

#[test]
fn each_exact_point_restores_whole_transactions_and_the_offsets_of_their_groups() {
    run(2, &["commit held for a restore point"], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 3, &[]).await;
        // The nodes note their ends at different times.
        machines.network.set_delay_between(
            ip_of(1),
            ip_of(2),
            Duration::from_millis(5),
            Duration::from_millis(5),
        );
        machines.network.set_delay_between(
            ip_of(3),
            ip_of(2),
            Duration::from_millis(5),
            Duration::from_millis(5),
        );
        let (client, admin) = (site.client.clone(), site.admin.clone());
        let writing = spawn(async move {
            let mut transaction = client.transaction("one").build().await.unwrap();
            for number in 0.. {
                let mut end = 0;
                for partition in 0..3 {
                    let sent = transaction
                        .send("orders", Record::new(number.to_string()).partition(partition))
                        .await;
                    end = sent.unwrap().await.unwrap().offset;
                }
                if number % 5 == 4 {
                    transaction.abort().await.unwrap()
                } else {
                    transaction.commit().await.unwrap()
                }
                if number % 10 == 0 {
                    admin.set_group_offsets("billing", [(("orders".to_owned(), 2), end)]).await.unwrap();
                }
            }
        });
        sleep(SECOND / 2).await;
        for _ in 0..6 {
            site.point().await;
        }
        drop(writing);
        for (time_ms, _, point) in
            points().await.into_iter().filter(|(_, is_exact, point)| *is_exact && point.share.rows.len() == 3)
        {
            assert!(
                point
                    .share
                    .offsets
                    .values()
                    .flatten()
                    .all(|(.., offset, _)| *offset <= point.share.rows[2].records.end)
            );
            let name = format!("at-{time_ms}");
            site.restore_as("orders", &name, Some(time_ms)).await;
            let all = site.read(&name).await;
            let whole = Vec::from_iter((0..).filter(|number| number % 5 != 4).take(all.len() / 3));
            assert_eq!(numbers(&all), whole.repeat(3));
        }
    });
}

#[test]
fn a_transaction_that_was_open_at_the_point_is_aborted_although_later_segments_have_its_commit() {
    run(2, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, TIERED).await;
        site.write("orders", 0..3).await;
        let mut open = site.client.transaction("one").build().await.unwrap();
        open.send("orders", record(8888).partition(0)).await.unwrap().await.unwrap();
        let time_ms = site.point().await;
        open.commit().await.unwrap();
        site.write("orders", 3..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        site.restore_as("orders", "then", Some(time_ms)).await;
        assert_eq!(numbers(&site.read("then").await), [0, 1, 2]);
    });
}

#[test]
fn a_point_names_only_journals_that_the_store_has() {
    run_and_find(2, &[], &["point-before-journal"], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 6, &[]).await;
        site.bucket.set_behaviour(Behaviour::Faulty);
        for round in 0..8 {
            site.write("orders", 6 * round..6 * round + 6).await;
            let _ = timeout(5 * SECOND, site.ask(RemoteRequest::MakePoint)).await;
        }
        site.bucket.set_behaviour(Behaviour::Sound);
        site.point().await;
        assert_eq!(site.faults().await, [""; 0]);
    });
}

#[test]
fn a_partition_without_a_leader_keeps_its_row_and_the_point_is_not_exact() {
    run(2, &["partial restore point"], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, &[("replication.factor", "1")]).await;
        site.create("others", 1, &[]).await;
        site.write("orders", 0..5).await;
        site.point().await;
        machines.kill(site.leader("orders").await);
        machines.wait_for_leader(0).await;
        site.write("others", 0..3).await;
        let made = site.ask(RemoteRequest::MakePoint).await.unwrap();
        assert!(
            !made.points[0].is_exact && made.notes[0].contains("partition 0 of topic `orders`"),
            "{made:?}"
        );
        // This also brings back a topic whose only replica is lost.
        site.admin.delete_topic("orders").await.unwrap();
        for (topic, name, takes_partial, count) in
            [("orders", "orders", true, 5), ("others", "exact", false, 3), ("others", "partial", true, 3)]
        {
            let settings = vec![("replication.factor".to_owned(), "2".to_owned())];
            let (topic, new_name) = (Some(topic.into()), Some(name.into()));
            site.restore(RestoreSpec { topic, new_name, takes_partial, settings, ..RestoreSpec::default() })
                .await;
            assert_eq!(numbers(&site.read(name).await), Vec::from_iter(0..count));
        }
    });
}

#[test]
fn a_deleted_topic_is_restored_and_keeps_its_old_segments_from_the_collector() {
    run(2, &["objects collected"], async |machines| {
        let site = Site::start(machines, 2).await;
        site.create("orders", 1, TIERED).await;
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        site.admin.delete_topic("orders").await.unwrap();
        sleep(12 * SECOND).await;
        let segments = site.segments();
        site.restore_as("orders", "orders", None).await;
        sleep(40 * SECOND).await;
        assert_eq!(
            (numbers(&site.read("orders").await), site.segments()),
            (Vec::from_iter(0..COUNT), segments)
        );
        site.admin.delete_topic("orders").await.unwrap();
        eventually("an empty store", async || {
            site.bucket.names().iter().all(|name| !name.contains("/logs/") && !name.contains("/journal/"))
        })
        .await;
    });
}

#[test]
fn a_compacted_topic_is_restored_with_the_values_of_each_point() {
    run(2, &["compacted copy uploaded", "partition compacted"], async |machines| {
        let site = Site::start(machines, 200).await;
        let settings = [
            ("cleanup.policy", "compact"),
            ("segment.bytes", "262144"),
            ("min.cleanable.dirty.ratio", "0.01"),
        ];
        site.create("orders", 1, &settings).await;
        let producer = site.client.producer("orders").build().await.unwrap();
        let write = async |numbers: Range<u32>| {
            for number in numbers {
                let key = if number % 1000 == 500 { 4 } else { number % 4 };
                producer.send(record(number).key(key.to_string())).await.unwrap().await.unwrap();
            }
        };
        let mut points = Vec::new();
        site.alter("orders", &[("remote.log.copy.disable", "true")]).await.unwrap();
        write(0..2000).await;
        sleep(20 * SECOND).await;
        assert_eq!(site.read("orders").await.len(), 2000, "the store must get each record first");
        site.alter("orders", &[("remote.log.copy.disable", "false")]).await.unwrap();
        eventually("uploads", async || site.copy_of("orders").await.waiting_bytes < 300_000).await;
        // Records leave the journal, and are compacted, when they have 1 MiB.
        for (from, end) in [(2000, 2100), (2100, 3200)] {
            write(from..end).await;
            points.push((site.point().await, end));
            sleep(35 * SECOND).await;
        }
        points.push((site.point().await, 3200));
        for (time_ms, end) in points {
            site.restore_as("orders", &format!("at-{time_ms}"), Some(time_ms)).await;
            let all = site.read(&format!("at-{time_ms}")).await;
            assert!(all.iter().all(|(_, offset, number)| *offset == i64::from(*number)));
            assert!(numbers(&all).ends_with(&Vec::from_iter(end - 4..end)));
            assert!(numbers(&all).contains(&(end / 1000 * 1000 - 500)), "the value of the rare key");
        }
        assert!(site.copy_of("orders").await.remote_bytes < 1 << 20);
    });
}

#[test]
fn a_drill_and_the_restore_of_one_topic_change_nothing_in_the_store() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 2, TIERED).await;
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        site.write("orders", COUNT..COUNT + 2).await;
        site.point().await;
        let (records, names) = (site.read("orders").await, site.bucket.names());
        machines.start_alone(LATER);
        machines.avoid(LATER);
        drop(connect(LATER).await);
        let client = client_at(LATER).await;
        let other = Site { bucket: site.bucket.clone(), admin: client.admin(), client };
        let from = RestoreSpec { from: address(), ..RestoreSpec::default() };
        other
            .restore(RestoreSpec {
                topic: Some("orders".into()),
                new_name: Some("whole".into()),
                ..from.clone()
            })
            .await;
        assert!(
            other.ask(RemoteRequest::Restore(from.clone())).await.unwrap().waits.is_some(),
            "the old one may run"
        );
        other.restore(RestoreSpec { is_drill: true, ..from }).await;
        other.write("orders", 900..900 + COUNT).await;
        sleep(5 * SECOND).await;
        assert_eq!(
            (other.read("orders").await.len(), other.faults().await.len()),
            (records.len() + COUNT as usize, 0)
        );
        assert_eq!(
            site.bucket
                .names()
                .iter()
                .filter(|name| !names.contains(name) && !name.contains("/logs/"))
                .count(),
            0
        );
        assert_eq!(site.read("orders").await, records);
        site.bucket.set_behaviour(Behaviour::Down);
        assert_eq!(other.read("whole").await, records);
    });
}

#[test]
fn a_topic_with_a_missing_journal_stays_closed_and_the_others_are_restored() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        for topic in ["orders", "others"] {
            site.create(topic, 1, &[]).await;
            site.write(topic, 0..3).await;
            site.point().await;
            if topic == "orders" {
                site.bucket
                    .names()
                    .iter()
                    .filter(|name| name.contains("/journal/"))
                    .for_each(|name| site.bucket.set(name, None));
            }
        }
        assert!(site.faults().await[0].contains("topic `orders`: the journal with the offsets 0 to 2 in "));
        let site = site.lose(machines).await;
        site.begin_to_restore_all().await;
        let is_stuck = async || {
            site.admin
                .remote_status()
                .await
                .unwrap()
                .restore
                .is_some_and(|one| one.topics == 1 && !one.obstacles.is_empty())
        };
        eventually("an obstacle", is_stuck).await;
        assert_eq!(site.read("others").await.len(), 3);
        site.ask(RemoteRequest::CancelRestore).await.unwrap();
        assert!(
            site.admin.topic("orders").await.is_err()
                && site.admin.remote_status().await.unwrap().is_read_only
        );
    });
}
