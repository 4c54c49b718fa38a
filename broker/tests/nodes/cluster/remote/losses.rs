//! The disks lose records that the store has: elections, a recovered cluster, and corruption.

use ringlog_broker_base::metadata::replica_restore::ReplicaRestore;

use super::*;

const COUNT: u32 = 6 * PER_SEGMENT;
const FILLED: &str = "replica filled from the store";
const LACKS: &str = "elected leader lacks records of the store";
const ONE_REPLICA: &[(&str, &str)] = &[("replication.factor", "1")];
const TWO_REPLICAS: &[(&str, &str)] = &[("replication.factor", "2"), ("min.insync.replicas", "1")];
const SMALL_SEGMENTS: &[(&str, &str)] = &[("segment.bytes", "16384")];

fn request(node: u32, copies: bool) -> RemoteRequest {
    ReplicaRestore { topic: "orders".into(), partition: 0, node, copies }.to_request()
}

impl Site {
    /// Compares the replica of `orders` on a node with the store, or fills it. Returns the notes.
    async fn compare(&self, node: u32, copies: bool) -> Result<String, String> {
        loop {
            let reply = self.ask(request(node, copies)).await?;
            if reply.waits.is_none() {
                return Ok(reply.notes.join("\n"));
            }
            sleep(PAUSE).await;
        }
    }

    /// The leader of `orders`, and its follower.
    async fn pair(&self, machines: &Machines) -> (u32, u32) {
        machines.wait_until_sound("orders").await;
        let known = self.admin.cluster(Some("orders")).await.unwrap().partitions.remove(0);
        (known.leader, known.replicas.into_iter().find(|node| *node != known.leader).unwrap())
    }

    /// The follower gets the records before `COUNT`, and the store twice as many. Then only the follower
    /// runs. Returns the old leader and that follower.
    async fn leave_late_follower(&self, machines: &Machines, settings: &[(&str, &str)]) -> (u32, u32) {
        self.create("orders", 1, &[settings, TWO_REPLICAS].concat()).await;
        let (old, late) = self.pair(machines).await;
        self.write("orders", 0..COUNT).await;
        sleep(3 * SECOND).await;
        machines.kill(late);
        self.write("orders", COUNT..2 * COUNT).await;
        if settings == TIERED {
            self.wait_for_remote("orders", 2 * COUNT).await;
        }
        sleep(5 * SECOND).await;
        self.point().await;
        machines.kill(old);
        machines.start_without_leader(late).await;
        (old, late)
    }

    /// Flips a bit in the third record of a topic with one replica.
    async fn corrupt(&self, machines: &Machines, topic: &str) {
        let node = self.leader(topic).await;
        // These starts write the records into segments, and a checkpoint after them.
        for _ in 0..2 {
            machines.restart(node);
            sleep(5 * SECOND).await;
        }
        machines.kill(node);
        let disk = machines.hosts[&node].disk();
        let files = disk.files().into_iter().map(|(path, _)| path.to_string_lossy().into_owned());
        let first = files.filter(|path| path.contains(&format!("/{topic}@")) && path.ends_with(".log")).min();
        assert!(disk.flip_bit(first.unwrap(), 4096 + 2_800, 1));
        machines.start(node);
        sleep(5 * SECOND).await;
    }
}

impl Machines {
    async fn start_without_leader(&self, node: u32) {
        self.start(node);
        sleep(5 * SECOND).await;
        self.wait_until("orders", |described| runs(described, node) && described.partitions[0].leader == 0)
            .await;
    }

    async fn elect(&self, node: u32) {
        self.change(&ChangeCluster::ElectUnclean { topic: "orders".into(), partition: 0, node }).await;
    }

    fn has_side_file(&self, node: u32) -> bool {
        self.hosts[&node].disk().files().iter().any(|(path, _)| path.to_string_lossy().ends_with(".side"))
    }
}

/// Each record has its number as its offset.
fn assert_in_place(records: &[Seen], count: u32) {
    assert_eq!(records, Vec::from_iter((0..count).map(|number| (0, i64::from(number), number))));
}

#[test]
fn a_replica_is_not_filled_from_a_point_of_an_earlier_history() {
    run(3, &["point of a superseded history"], async |machines| {
        let site = Site::start(machines, 1000).await;
        let (_, late) = site.leave_late_follower(machines, SMALL_SEGMENTS).await;
        machines.elect(late).await;
        sleep(5 * SECOND).await;
        let said = site.compare(late, false).await.unwrap();
        assert!(said.contains("nothing is copied") && said.contains("--as orders-saved"), "{said}");
    });
}

#[test]
fn an_archive_with_one_replica_goes_on_from_the_end_of_the_store() {
    run(3, &[], async |machines| {
        let site = Site::start(machines, 1000).await;
        site.create("orders", 1, &[TIERED, ONE_REPLICA].concat()).await;
        site.write("orders", 0..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        // The next records stay in a journal.
        site.alter("orders", &[("local.retention.ms", "3600000")]).await.unwrap();
        site.write("orders", COUNT..COUNT + 3).await;
        let before_ms = site.point().await;
        let node = site.leader("orders").await;
        machines.kill(node);
        machines.lose_disk(node);
        machines.start_without_leader(node).await;
        let said = site.compare(node, false).await.unwrap();
        let lack = format!("offsets 0 to 99 of partition 0 of topic `orders`; node {node} lacks 99 of them");
        assert!(said.contains(&lack) && said.contains("restore --topic orders --as orders-saved"), "{said}");

        site.bucket.set_behaviour(Behaviour::Down);
        assert!(site.compare(node, true).await.is_err());
        site.bucket.set_behaviour(Behaviour::Sound);
        for _ in 0..4 {
            let _ = site.ask(request(node, true)).await;
            sleep(Duration::from_millis(random_u64() % 80)).await;
            machines.kill(node);
            machines.hosts[&node].disk().crash();
            machines.start_without_leader(node).await;
        }
        site.compare(node, true).await.unwrap();
        machines.kill(node);
        machines.hosts[&node].disk().crash();
        machines.start_without_leader(node).await;
        machines.elect(node).await;
        site.write("orders", COUNT + 3..2 * COUNT).await;
        assert_in_place(&site.read("orders").await, 2 * COUNT);
        site.point().await;
        site.restore_as("orders", "before", Some(before_ms)).await;
        assert_in_place(&site.read("before").await, COUNT + 3);
        site.restore_as("orders", "after", None).await;
        assert_in_place(&site.read("after").await, 2 * COUNT);
    });
}

#[test]
fn segments_that_were_uploaded_after_the_last_point_are_kept() {
    run(1, &[FILLED], async |machines| {
        let site = Site::start(machines, 1000).await;
        site.create("orders", 1, &[TIERED, ONE_REPLICA].concat()).await;
        site.write("orders", 0..3).await;
        site.point().await;
        site.write("orders", 3..COUNT).await;
        site.wait_for_remote("orders", COUNT).await;
        let node = site.leader("orders").await;
        machines.kill(node);
        machines.lose_disk(node);
        machines.start_without_leader(node).await;
        site.compare(node, true).await.unwrap();
        machines.elect(node).await;
        site.write("orders", COUNT..COUNT + 1).await;
        assert_in_place(&site.read("orders").await, COUNT + 1);
    });
}

#[test]
fn a_late_follower_gets_the_records_of_the_store_and_the_old_leader_follows_it() {
    for settings in [TIERED, SMALL_SEGMENTS, &[]] {
        run(2, &[FILLED], async |machines| {
            let site = Site::start(machines, 1000).await;
            let (old, late) = site.leave_late_follower(machines, settings).await;
            let said = site.compare(late, true).await.unwrap();
            assert!(
                said.contains(&format!("0 to 192 of partition 0 of topic `orders`; node {late} got 96")),
                "{said}"
            );
            machines.elect(late).await;
            site.write("orders", 2 * COUNT..3 * COUNT).await;
            machines.start(old);
            machines.wait_until_sound("orders").await;
            machines.kill(late);
            machines.wait_for_leader(old).await;
            assert_in_place(&site.read("orders").await, 3 * COUNT);
            assert!(!machines.has_side_file(old), "no record was lost");
            assert!(settings == TIERED || site.copy_of("orders").await.remote_only == 0);
        });
    }
}

#[test]
fn a_compacted_log_comes_back_whole_to_the_disk() {
    run(2, &[FILLED], async |machines| {
        let site = Site::start(machines, 1000).await;
        site.create("orders", 1, &[SMALL_SEGMENTS, &[("cleanup.policy", "compact")], ONE_REPLICA].concat())
            .await;
        let producer = site.client.producer("orders").build().await.unwrap();
        for number in 0..COUNT {
            producer.send(record(number).key(format!("{}", number % 8))).await.unwrap().await.unwrap();
        }
        sleep(30 * SECOND).await;
        site.point().await;
        let node = site.leader("orders").await;
        machines.kill(node);
        machines.lose_disk(node);
        machines.start_without_leader(node).await;
        site.compare(node, true).await.unwrap();
        machines.elect(node).await;
        site.bucket.set_behaviour(Behaviour::Down);
        let records = site.read("orders").await;
        assert!(records.iter().all(|(_, offset, number)| *offset == i64::from(*number)));
        assert!(numbers(&records).ends_with(&Vec::from_iter(COUNT - 8..COUNT)));
    });
}

#[test]
fn records_of_a_replica_that_were_never_committed_give_way_to_those_of_the_store() {
    run(2, &[FILLED, "replica differs from the store"], async |machines| {
        let site = Site::start(machines, 1000).await;
        site.create("orders", 1, TWO_REPLICAS).await;
        let (first, second) = site.pair(machines).await;
        site.write("orders", 0..5).await;
        sleep(2 * SECOND).await;
        let mut open = machines.open().await;
        machines.cut_off(first, true);
        let _ = timeout(SECOND / 2, open.client.try_send_batch(open.handle, batch_of(&["777"; 9]))).await;
        machines.kill(first);
        site.write("orders", 5..8).await;
        site.point().await;
        machines.kill(second);
        machines.cut_off(first, false);
        machines.start_without_leader(first).await;
        site.compare(first, true).await.unwrap();
        machines.elect(first).await;
        site.write("orders", 8..10).await;
        assert_in_place(&site.read("orders").await, 10);
        assert!(machines.has_side_file(first));
    });
}

#[test]
fn the_old_leader_can_return_while_a_replica_is_filled_from_the_store() {
    for settings in [TIERED, SMALL_SEGMENTS] {
        run(4, &[], async |machines| {
            let site = Site::start(machines, 1000).await;
            let (old, late) = site.leave_late_follower(machines, settings).await;
            machines.hosts[&late].slow_disk(Duration::from_millis(random_u64() % 100));
            site.ask(request(late, true)).await.unwrap();
            machines.start(old);
            site.write("orders", 2 * COUNT..2 * COUNT + 1).await;
            machines.hosts[&late].slow_disk(Duration::ZERO);
            machines.wait_until_sound("orders").await;
            assert!(site.compare(late, true).await.unwrap_err().contains("has got a leader"));
            machines.kill(old);
            machines.wait_for_leader(late).await;
            assert_in_place(&site.read("orders").await, 2 * COUNT + 1);
        });
    }
}

#[test]
fn an_election_without_the_store_logs_what_only_the_earlier_points_have() {
    run(1, &[LACKS, "doubtful records are only in the object store"], async |machines| {
        let site = Site::start(machines, 1000).await;
        let (old, late) = site.leave_late_follower(machines, TIERED).await;
        machines.elect(late).await;
        machines.start(old);
        machines.wait_until_sound("orders").await;
        assert_in_place(&site.read("orders").await, COUNT);
    });
}

#[test]
fn a_recovered_cluster_names_the_records_that_only_the_store_has() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 1000).await;
        let (_, late) = site.leave_late_follower(machines, &[]).await;
        machines.kill_all();
        machines.recover(late, true).await;
        machines.start(late);
        let admin = machines.client().await.admin();
        let site = Site { client: machines.client().await, admin, ..site };
        site.write("orders", 1000..1005).await;
        let lack = "96 of the offsets 0 to 192 of partition 0 of topic `orders`, see `ringlog restore --topic orders";
        eventually("the problem", async || site.problems().await.contains(lack)).await;
    });
}

#[test]
fn a_corrupt_batch_is_read_from_the_store_and_the_backup_goes_on() {
    let in_segment = (SMALL_SEGMENTS, "corrupt batch read from the object store");
    for (settings, mark) in [in_segment, (&[][..], "corrupt batch taken from a journal")] {
        run(1, &[mark], async |machines| {
            let site = Site::start(machines, 1000).await;
            site.create("orders", 1, &[settings, ONE_REPLICA].concat()).await;
            site.write("orders", 0..COUNT).await;
            sleep(3 * SECOND).await;
            site.point().await;
            site.corrupt(machines, "orders").await;
            site.write("orders", COUNT..COUNT + 1).await;
            if settings == SMALL_SEGMENTS {
                assert_in_place(&site.read("orders").await, COUNT + 1);
            }
            site.point().await;
            site.restore_as("orders", "restored", None).await;
            assert_in_place(&site.read("restored").await, COUNT + 1);
        });
    }
}

#[test]
fn a_corrupt_batch_that_the_store_lacks_is_named_as_the_end_of_the_backup() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 1000).await;
        site.create("orders", 1, ONE_REPLICA).await;
        site.point().await;
        site.write("orders", 0..5).await;
        site.corrupt(machines, "orders").await;
        // The first point finds the corruption, and the second one has the records before it.
        for _ in 0..2 {
            let flaw = site.ask(RemoteRequest::MakePoint).await.unwrap().notes.concat();
            assert!(
                flaw.contains("`orders` is corrupt on the disk") && flaw.contains("ends at offset 2"),
                "{flaw}"
            );
        }
        assert!(site.problems().await.contains("ringlog restore --topic orders --as orders-saved --partial"));
        let (topic, new_name) = (Some("orders".into()), Some("orders-saved".into()));
        site.restore(RestoreSpec { topic, new_name, takes_partial: true, ..RestoreSpec::default() }).await;
        assert_in_place(&site.read("orders-saved").await, 2);
    });
}
