//! Uploads, local and total retention, and reads from the store.

use std::collections::BTreeSet;

use ringlog_client::ChangeCluster as Change;
use ringlog_reactor::wall_clock_ms;
use ringlog_reactor_sim::DiskHang;
use ringlog_storage::limits::MAX_COLD_READS;

use super::*;
use crate::kafka::admin::delete_records;
use crate::kafka::{KafkaClient, fetch, list_offsets};

const COUNT: u32 = 6 * PER_SEGMENT;

async fn kafka_at_leader(site: &Site) -> KafkaClient {
    KafkaClient::connect_to(kafka_address(site.leader("orders").await)).await.unwrap()
}

async fn kafka_offset(site: &Site, time: i64) -> i64 {
    kafka_at_leader(site).await.ask(9, &list_offsets(&[time])).await.topics[0].partitions[0].offset
}

/// Transactions of three segments each, of which every second one is aborted. Returns the committed numbers.
async fn write_transactions(site: &Site, count: u32) -> Vec<u32> {
    let (mut transaction, mut committed) =
        (site.client.transaction("one").build().await.unwrap(), Vec::new());
    for round in 0..count {
        let all = round * 3 * PER_SEGMENT..(round + 1) * 3 * PER_SEGMENT;
        for number in all.clone() {
            transaction.send("orders", record(number).partition(0)).await.unwrap().await.unwrap();
        }
        // An uploader that wrongly does not wait for the end of the transaction has time to upload now.
        sleep(2 * SECOND).await;
        if round % 2 == 0 {
            transaction.abort().await.unwrap();
        } else {
            transaction.commit().await.unwrap();
            committed.extend(all);
        }
    }
    committed
}

#[test]
fn both_protocols_read_old_offsets_also_by_time_and_only_committed_ones() {
    run(2, &["read from the object store", "local retention let a segment go"], async |machines| {
        let site = Site::start(machines, 5).await;
        site.create("orders", 1, TIERED).await;
        let mut committed = write_transactions(&site, 2).await;
        sleep(PAUSE).await;
        let between_ms = wall_clock_ms();
        site.write("orders", 1000..1010).await;
        site.wait_for_remote("orders", COUNT + 12).await;
        // A further transaction lets the leader forget the aborted ones that are not on its disk.
        write_transactions(&site, 1).await;
        committed.extend(1000..1010);
        assert_eq!(numbers(&site.read("orders").await), committed);
        assert_eq!(
            numbers(&site.read_from("orders", Position::Time(between_ms)).await),
            Vec::from_iter(1000..1010)
        );

        let found = kafka_at_leader(&site).await.fetch_one(&fetch(1, &[20]).with_isolation_level(1)).await;
        assert_eq!((found.log_start_offset, found.aborted_transactions.unwrap()[0].first_offset), (0, 0));
        assert_eq!(split_batches(&found.records.unwrap()).next().unwrap().unwrap().0.base_offset, 20);
        assert_eq!(
            (kafka_offset(&site, -2).await, kafka_offset(&site, between_ms).await),
            (0, i64::from(COUNT) + 2)
        );
        assert!(
            (i64::from(COUNT)..=kafka_offset(&site, -5).await + 1).contains(&kafka_offset(&site, -4).await)
        );

        site.admin.create_queue("senders", "orders", Position::Begin).await.unwrap();
        let setting = ("share.isolation.level".to_owned(), Some("read_committed".to_owned()));
        site.admin.alter_queue("senders", [setting]).await.unwrap();
        let mut queue = site.client.queue("orders", "senders").build().await.unwrap();
        assert_eq!(value_of(&queue.next().await.unwrap()).trim_end(), committed[0].to_string());
    });
}

#[test]
fn an_outage_delays_no_producer_and_no_local_reader() {
    run_and_find(2, &[], &["local-past-remote"], async |machines| {
        let site = Site::start(machines, 5).await;
        site.create("orders", 2, TIERED).await;
        let leader = site.leader("orders").await;
        let nodes = Vec::from_iter([leader].into_iter().chain(all_but(leader)));
        site.admin
            .change_cluster(Change::Reassign { topic: "orders".into(), partition: 1, nodes })
            .await
            .unwrap();
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        site.bucket.set_behaviour(Behaviour::Hanging);
        let began = now();
        site.write("orders", COUNT..2 * COUNT).await;
        let found = kafka_at_leader(&site).await.ask(11, &fetch(1, &[0, i64::from(COUNT) / 2])).await;
        let bytes = Vec::from_iter(
            found.responses[0].partitions.iter().map(|one| one.records.as_ref().unwrap().len()),
        );
        assert!(bytes[0] == 0 && bytes[1] > 0 && began.elapsed() < 5 * SECOND, "{bytes:?}");
        let is_named = async || {
            site.admin.remote_status().await.unwrap().problems.concat().contains("segments are not uploaded")
        };
        eventually("a problem", is_named).await;
        site.bucket.set_behaviour(Behaviour::Down);
        machines.restart(leader);
        let mut waiting = site.client.consumer("orders").from(Position::Begin).build().await.unwrap();
        assert!(timeout(20 * SECOND, waiting.next()).await.is_err(), "it waits, and gets no error");
        site.bucket.set_behaviour(Behaviour::Sound);
        assert_eq!(waiting.next().await.unwrap().unwrap().offset, 0);
        site.wait_for_remote("orders", 2 * COUNT).await;
        assert_eq!(site.read("orders").await.len() as u32, 2 * COUNT);
        eventually("no problem", async || site.admin.remote_status().await.unwrap().problems.is_empty())
            .await;
    });
}

#[test]
fn readers_that_wait_for_the_store_delay_no_other_request_of_their_connection() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        let settings =
            [("segment.bytes", "16384"), ("local.retention.bytes", "50000"), ("replication.factor", "1")];
        site.create("orders", 1, &settings).await;
        site.write("orders", 0..2 * COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        // After the start, no batch is in memory.
        sleep(10 * SECOND).await;
        let leader = site.leader("orders").await;
        machines.restart(leader);
        machines.wait_for_second_start(leader).await;
        machines.wait_until_sound("orders").await;
        site.bucket.set_behaviour(Behaviour::Hanging);
        let mut waiting = Vec::new();
        for _ in 0..2 * MAX_COLD_READS {
            waiting.push(site.client.consumer("orders").from(Position::Begin).build().await.unwrap());
        }
        sleep(SECOND).await;
        let local_start = kafka_offset(&site, -4).await;
        let found = site.read_from("orders", Position::Offset(local_start)).await;
        assert_eq!(numbers(&found), Vec::from_iter(local_start as u32..2 * COUNT));
        timeout(SECOND, site.write("orders", 0..1)).await.expect("a producer does not wait");
    });
}

#[test]
fn a_job_that_waits_for_the_store_uses_up_no_delivery() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, TIERED).await;
        site.admin.create_queue("senders", "orders", Position::Begin).await.unwrap();
        let limit = ("share.delivery.count.limit".to_owned(), Some("2".to_owned()));
        site.admin.alter_queue("senders", [limit]).await.unwrap();
        site.write("orders", 0..1).await;
        let mut queue =
            site.client.queue("orders", "senders").lock_duration(2 * SECOND).build().await.unwrap();
        queue.next().await.unwrap().retry_after(20 * SECOND).await.unwrap();
        site.wait_for_remote("orders", 1).await;
        site.bucket.set_behaviour(Behaviour::Hanging);
        assert!(timeout(50 * SECOND, queue.next()).await.is_err());
        let oldest_ms = site.admin.queue("senders").await.unwrap()[0].oldest_ms;
        site.bucket.set_behaviour(Behaviour::Sound);
        assert_eq!(timeout(30 * SECOND, queue.next()).await.unwrap().unwrap().deliveries(), 2);
        assert!(oldest_ms.is_some_and(|ms| ms < wall_clock_ms() - 50_000), "its lag has an age");
    });
}

#[test]
fn the_end_of_a_log_that_only_the_store_has_is_found_also_in_an_outage() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, TIERED).await;
        write_transactions(&site, 2).await;
        let with_markers = i64::from(COUNT) + 2;
        site.wait_for_remote("orders", with_markers as u32).await;
        let end = async || site.admin.offsets("orders", 0, Position::End).await.unwrap().offset;
        site.bucket.set_behaviour(Behaviour::Hanging);
        assert_eq!(timeout(2 * SECOND, end()).await, Ok(with_markers));
        site.bucket.set_behaviour(Behaviour::Sound);
        eventually("the end without the marker", async || end().await == with_markers - 1).await;
    });
}

#[test]
fn after_an_outage_of_a_day_all_records_are_uploaded_and_none_is_collected() {
    const HOUR_MS: i64 = 3_600_000;
    run(2, &["objects collected"], async |machines| {
        let site = Site::start(machines, 1).await;
        site.create("orders", 2, TIERED).await;
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        let before_ms = site.point().await;
        for hour in 1..=25 {
            site.bucket.set_behaviour([Behaviour::Down, Behaviour::Hanging][hour as usize / 8 % 2]);
            machines.hosts.values().for_each(|host| host.set_clock_skew(i64::from(hour) * HOUR_MS));
            site.write("orders", COUNT + 8 * (hour - 1)..COUNT + 8 * hour).await;
            if hour % 7 == 0 {
                machines.restart(hour / 7);
            }
            sleep(3 * SECOND).await;
        }
        let all = |records: Vec<Seen>| BTreeSet::from_iter(numbers(&records)).into_iter().eq(0..COUNT + 200);
        site.bucket.set_behaviour(Behaviour::Sound);
        // The last point before the outage is older than the time for which points are kept.
        site.restore_as("orders", "before", Some(before_ms + HOUR_MS / 2)).await;
        site.wait_for_remote("orders", COUNT + 200).await;
        sleep(40 * SECOND).await;
        assert_eq!((site.read("before").await.len() as u32, site.faults().await), (COUNT, Vec::new()));
        assert_eq!(site.admin.remote_status().await.unwrap().problems, [""; 0]);
        assert!(all(site.read("orders").await));
        let site = site.lose(machines).await;
        site.restore_all().await;
        assert!(all(site.read("orders").await));
    });
}

#[test]
fn a_new_replica_copies_only_the_local_tail_and_can_lead() {
    run_and_find(2, &["follower's log shortened"], &["reset-without-producers"], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, &[TIERED, &[("replication.factor", "1")]].concat()).await;
        let named = site.client.producer("orders").name("import").build().await.unwrap();
        named.send(record(0)).await.unwrap().await.unwrap();
        site.write("orders", 1..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        let (old, new) = (site.leader("orders").await, other_than(site.leader("orders").await));
        machines.reassign(vec![old, new]).await;
        machines.wait_until_sound("orders").await;
        let copied = machines.hosts[&new]
            .disk()
            .files()
            .into_iter()
            .filter(|(path, _)| path.to_string_lossy().contains("/orders@"));
        assert!(copied.map(|(_, bytes)| bytes).sum::<u64>() < 32 << 10);
        machines.kill(old);
        machines.wait_for_leader(new).await;
        machines.hosts[&new].power_off();
        machines.start(new);
        machines.wait_for_second_start(new).await;
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(0..COUNT));

        machines.start(old);
        let third = all_but(old).find(|node| *node != new).unwrap();
        machines.reassign(vec![new, old]).await;
        machines.reassign(vec![old, third]).await;
        machines.wait_until_sound("orders").await;
        site.write("orders", COUNT..2 * COUNT).await;
        site.wait_for_remote("orders", 2 * COUNT).await;
        machines.reassign(vec![third]).await;
        assert_eq!(site.read("orders").await.len() as u32, 2 * COUNT);
        assert_eq!(site.client.producer("orders").name("import").build().await.unwrap().written(), [1]);
    });
}

#[test]
fn after_an_unclean_election_the_store_has_the_records_of_the_new_leader() {
    run(2, &["branch in the object store"], async |machines| {
        let site = Site::start(machines, 5).await;
        site.create(
            "orders",
            1,
            &[TIERED, &[("replication.factor", "2"), ("min.insync.replicas", "1")]].concat(),
        )
        .await;
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        let known = site.admin.cluster(Some("orders")).await.unwrap().partitions.remove(0);
        let late = known.replicas.iter().copied().find(|node| *node != known.leader).unwrap();
        sleep(6 * SECOND).await;
        machines.kill(late);
        site.write("orders", 1000..1000 + COUNT).await;
        site.wait_for_remote("orders", 2 * COUNT).await;
        let before_ms = site.point().await;
        machines.kill(known.leader);
        machines.start(late);
        machines.wait_for_second_start(late).await;
        machines.wait_for_leader(0).await;
        machines
            .change(&ChangeCluster::ElectUnclean { topic: "orders".into(), partition: 0, node: late })
            .await;
        site.write("orders", 2000..2000 + COUNT).await;
        site.wait_for_remote("orders", 2 * COUNT).await;
        machines.start(known.leader);
        site.restore_as("orders", "before", Some(before_ms)).await;
        assert_eq!(numbers(&site.read("before").await), Vec::from_iter((0..COUNT).chain(1000..1000 + COUNT)));
        machines.reassign(vec![known.leader]).await;
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter((0..COUNT).chain(2000..2000 + COUNT)));
    });
}

#[test]
fn a_replica_that_is_elected_with_less_than_the_store_has_uploads_its_own_records() {
    run_and_find(2, &[], &["cut-keeps-remote-end"], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, &[("segment.bytes", "16384"), ("replication.factor", "1")]).await;
        site.write("orders", 0..100 * PER_SEGMENT).await;
        eventually("uploads", async || site.segments() > 100).await;
        site.admin.alter_cluster([("move.rate".to_owned(), Some("1KiB".to_owned()))]).await.unwrap();
        let (old, new) = (site.leader("orders").await, other_than(site.leader("orders").await));
        site.admin
            .change_cluster(Change::Reassign { topic: "orders".into(), partition: 0, nodes: vec![old, new] })
            .await
            .unwrap();
        sleep(3 * SECOND).await;
        machines.kill(old);
        machines.wait_for_leader(0).await;
        machines
            .change(&ChangeCluster::ElectUnclean { topic: "orders".into(), partition: 0, node: new })
            .await;
        site.write("orders", 5000..5000 + COUNT).await;
        site.point().await;
        site.restore_as("orders", "restored", None).await;
        let records = site.read("orders").await;
        assert!(records.len() < 100 * PER_SEGMENT as usize && site.read("restored").await == records);
    });
}

#[test]
fn total_retention_and_deleted_records_move_the_start_and_the_collector_follows() {
    run(2, &["retention in the object store", "objects collected"], async |machines| {
        let site = Site::start(machines, 1).await;
        site.create("orders", 1, &[TIERED, &[("retention.ms", "100000")]].concat()).await;
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        let producer = site.client.producer("orders").build().await.unwrap();
        producer.send(record(COUNT).timestamp_ms(1_000)).await.unwrap().await.unwrap();
        site.wait_for_remote("orders", COUNT + 1).await;
        assert_eq!(delete_records(&mut kafka_at_leader(&site).await, "orders", &[20]).await, [(0, 20)]);
        sleep(SECOND).await;
        machines.restart(site.leader("orders").await);
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(20..=COUNT));
        site.alter("orders", &[("retention.bytes", "40000")]).await.unwrap();
        eventually("retention by size", async || kafka_offset(&site, -2).await >= 40).await;
        assert!(site.read("orders").await.len() >= 35);
        assert_eq!(site.faults().await, [""; 0]);
        site.alter("orders", &[("retention.ms", "2000")]).await.unwrap();
        eventually("an empty store", async || site.segments() == 0).await;
        assert_eq!(kafka_offset(&site, -2).await, i64::from(COUNT) + 1);
    });
}

#[test]
fn records_that_are_only_in_memory_are_not_uploaded() {
    run(2, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create(
            "orders",
            1,
            &[("segment.bytes", "16384"), ("ack", "memory"), ("replication.factor", "1")],
        )
        .await;
        let (leader, producer) =
            (site.leader("orders").await, site.client.producer("orders").ack(ringlog_client::Ack::Memory));
        let producer = producer.build().await.unwrap();
        site.write("orders", 0..1).await;
        sleep(SECOND).await;
        machines.hosts[&leader].hang_disk(DiskHang::Writes);
        for number in 1..4 * PER_SEGMENT {
            producer.send(record(number)).await.unwrap().await.unwrap();
        }
        sleep(2 * SECOND).await;
        assert!(site.segments() <= 1, "only the first record is on the disk");
        machines.hosts[&leader].release_disk();
        eventually("an upload", async || site.segments() > 1).await;
    });
}

#[test]
fn retention_that_overtakes_an_upload_is_no_problem() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.ask(RemoteRequest::Set(RemoteSpec { copy_rate: Some(64 << 10), ..RemoteSpec::default() }))
            .await
            .unwrap();
        site.create("orders", 1, &[("segment.bytes", "1048576")]).await;
        let producer = site.client.producer("orders").build().await.unwrap();
        for _ in 0..6 {
            producer.send(Record::new(vec![0; 200_000])).await.unwrap().await.unwrap();
        }
        sleep(2 * SECOND).await;
        assert_eq!(delete_records(&mut kafka_at_leader(&site).await, "orders", &[6]).await, [(0, 6)]);
        for _ in 0..30 {
            assert_eq!(site.admin.remote_status().await.unwrap().problems, [""; 0]);
            sleep(SECOND / 2).await;
        }
    });
}

#[test]
fn deleted_records_stay_deleted_when_the_leader_fails_after_its_answer() {
    run(4, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, TIERED).await;
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        let (leader, mut kafka) = (site.leader("orders").await, kafka_at_leader(&site).await);
        all_but(leader).for_each(|node| machines.hosts[&node].pause(SECOND / 5));
        let began = now();
        assert_eq!(delete_records(&mut kafka, "orders", &[20]).await, [(0, 20)]);
        assert!(began.elapsed() >= SECOND / 5, "the followers have not read the new start");
        machines.kill(leader);
        eventually("another leader", async || ![0, leader].contains(&site.leader("orders").await)).await;
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(20..COUNT));
    });
}

#[test]
fn a_deletion_of_records_is_answered_when_a_lost_follower_has_left_the_in_sync_replicas() {
    run(2, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, TIERED).await;
        site.write("orders", 0..30).await;
        let (lost, mut kafka) = (other_than(site.leader("orders").await), kafka_at_leader(&site).await);
        machines.cut_off(lost, true);
        assert_eq!(delete_records(&mut kafka, "orders", &[20]).await, [(0, 20)]);
    });
}

#[test]
fn a_segment_that_a_consumer_misses_is_a_problem_of_the_store() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, &[TIERED, &[("replication.factor", "1")]].concat()).await;
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        site.bucket
            .names()
            .iter()
            .filter(|name| name.contains("/logs/"))
            .take(1)
            .for_each(|name| site.bucket.set(name, None));
        let mut consumer = site.client.consumer("orders").from(Position::Begin).build().await.unwrap();
        assert!(consumer.next().await.unwrap().is_err());
        let is_named =
            async || site.admin.remote_status().await.unwrap().problems.concat().contains("cannot read");
        eventually("a problem", is_named).await;
        timeout(SECOND, site.write("orders", COUNT..COUNT + 1)).await.expect("the log on the disk is sound");
    });
}
