//! Failback: a cluster and a single node have a common prefix and other records after it, and one of them
//! becomes a mirror of the other.

use ringlog_client::{MirrorAction, MirrorSpec, MirrorStage, Record};

use super::mirrored_queues::take_jobs;
use super::mirrors::{SOURCE, Sides, alter, miss_a_tombstone, records, spec, write};
use super::*;
use crate::kafka::KafkaClient;
use crate::kafka::admin::delete_records;

const SECOND: Duration = Duration::from_secs(1);

/// A mirror of this node that asks for a failback.
pub(super) fn failback_from(node: u32) -> MirrorSpec {
    let settings = vec![("mirror.failback".to_owned(), "true".to_owned())];
    MirrorSpec { from: vec![kafka_address(node).to_string()], settings, ..spec() }
}

/// Waits for the end of the first failback. Returns the offset and the note of each partition.
pub(super) async fn failed_back(client: &Client) -> Vec<(i64, String)> {
    let until = now() + 100 * SECOND;
    loop {
        let events = client.admin().mirror_history().await.unwrap_or_default();
        if let Some(event) = events.iter().find(|event| event.stage == MirrorStage::Paused) {
            return event.topics[0].partitions.iter().map(|one| (one.end, one.trouble.clone())).collect();
        }
        assert!(now() < until, "{:?}", client.admin().mirrors().await);
        sleep(5 * PAUSE).await;
    }
}

pub(super) fn cut(offset: i64, records: u32) -> (i64, String) {
    (offset, format!("{records} records are in a side file"))
}

/// The note about a side file that begins before the offset at which the sites differ.
fn differs(offset: i64) -> String {
    format!(
        "; the sites differ from offset {offset} on: produce only what `ringlog side-file print --from {offset}` prints, which the source lacks"
    )
}

/// Copies what the source has, and ends the mirror.
pub(super) async fn part(sides: &Sides) {
    sides.caught_up().await;
    sides.change(MirrorAction::PromoteNow).await;
    sides.ended().await;
}

async fn set_offset(client: &Client, group: &str, offset: i64) {
    client.admin().set_group_offsets(group, [(("orders".to_owned(), 0), offset)]).await.unwrap();
}

async fn offset(client: &Client, group: &str) -> i64 {
    client.admin().group(group).await.unwrap().offsets.into_values().next().unwrap()
}

#[test]
fn a_failback_keeps_the_common_prefix_whichever_nodes_fail() {
    run(8, &["log cut for a failback"], async |machines| {
        let sides = Sides::start(machines, 2).await;
        write(&sides.source, 0..20).await;
        sides.create().await;
        part(&sides).await;
        for value in 50..54 {
            write(&sides.copy, 2 * value..2 * value + 1).await;
        }
        write(&sides.source, 200..220).await;
        sides.change(MirrorAction::Create(failback_from(SOURCE))).await;
        for _ in 0..4 {
            sleep(Duration::from_millis(random_u64() % 2500)).await;
            match (random_u64() % 4) as u32 {
                0 => (1..=NODES).for_each(|node| machines.restart(node)),
                node => machines.restart(node),
            }
        }
        assert_eq!(failed_back(&sides.copy).await, [cut(10, 4), (10, String::new())]);
        sides.caught_up().await;
        machines.wait_until_sound("orders").await;
        // Each replica has the new records, and leads in its turn.
        for node in 1..=NODES {
            assert_eq!(machines.kept_aside(node).await, [10, 11, 12, 13]);
            sleep(5 * SECOND).await;
            assert_eq!(records(&machines.client().await, true).await, records(&sides.source, true).await);
            machines.start(node);
            machines.wait_until_sound("orders").await;
        }
    });
}

#[test]
fn a_single_node_fails_back_with_its_transactions_groups_and_queues() {
    run(3, &["log cut for a failback"], async |machines| {
        let sides = Sides::start(machines, 1).await;
        let (old, new) = (&sides.source, &sides.copy);
        write(old, 0..10).await;
        // The old site commits this transaction, and the promotion aborts it.
        let mut transaction = old.transaction("both").build().await.unwrap();
        transaction.send("orders", Record::new("10")).await.unwrap().await.unwrap();
        sides.create().await;
        part(&sides).await;
        transaction.commit().await.unwrap();
        write(old, 100..104).await;
        assert_eq!(take_jobs(old, "orders", |_| true).await.len(), 15);
        set_offset(old, "billing", 16).await;
        set_offset(old, "only-old", 16).await;
        write(new, 200..210).await;
        take_jobs(new, "orders", |job| job < 202).await;
        set_offset(new, "billing", 13).await;

        let plain = MirrorSpec { settings: Vec::new(), ..failback_from(1) };
        let refused = old.admin().change_mirror("back", MirrorAction::Create(plain)).await.unwrap_err();
        assert!(refused.to_string().contains("has records at 16 offsets; --failback keeps"), "{refused}");
        old.admin().change_mirror("back", MirrorAction::Create(failback_from(1))).await.unwrap();
        assert_eq!(failed_back(old).await, [(10, cut(10, 5).1 + &differs(11))]);
        sleep(12 * SECOND).await;
        assert_eq!(sides.assert_same().await, 20);
        assert_eq!(machines.kept_aside(SOURCE).await, Vec::from_iter(10..16));
        machines.restart_source().await;
        let old = client_at(SOURCE).await;
        assert_eq!(records(&old, true).await, records(new, true).await);
        assert_eq!((offset(&old, "billing").await, offset(&old, "only-old").await), (13, 10));
        assert_eq!(take_jobs(&old, "orders", |_| true).await, Vec::from_iter(202..210));
    });
}

#[test]
fn a_failback_waits_for_consumers_and_nodes_and_removes_nothing_if_it_is_cancelled() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        let waits_for =
            async |words: &str| sides.wait_for(|mirror| mirror.unwrap().waits_for.contains(words)).await;
        write(&sides.source, 0..5).await;
        sides.create().await;
        part(&sides).await;
        write(&sides.copy, 5..8).await;
        set_offset(&sides.copy, "billing", 7).await;
        let mut member =
            sides.copy.consumer_group("billing").topics(["orders"]).manual_commits().build().await.unwrap();
        member.next().await.unwrap();
        sides.change(MirrorAction::Create(failback_from(SOURCE))).await;
        waits_for("group `billing` still has members here").await;
        machines.kill(3);
        drop(member);
        waits_for("node 3 does not answer").await;
        sides.change(MirrorAction::PromoteNow).await;
        sides.ended().await;
        write(&sides.copy, 8..9).await;
        assert!(records(&sides.copy, true).await.into_values().eq((0..9).map(|value| value.to_string())));
        assert_eq!(offset(&sides.copy, "billing").await, 7);
    });
}

#[test]
fn a_copy_that_has_stopped_goes_on_after_a_failback_and_keeps_what_its_source_has_lost() {
    run(2, &["copy of a partition stopped"], async |machines| {
        let sides = Sides::start(machines, 1).await;
        write(&sides.source, 0..5).await;
        let old = machines.hosts[&SOURCE].disk().copy();
        write(&sides.source, 5..10).await;
        sides.create().await;
        sides.caught_up().await;
        machines.kill(SOURCE);
        machines.hosts[&SOURCE].replace_disk(old);
        machines.restart_source().await;
        write(&client_at(SOURCE).await, 100..102).await;
        sides.stopped_because("`ringlog mirror alter old --failback`").await;
        sides.change(MirrorAction::Alter(failback_from(SOURCE))).await;
        assert_eq!(failed_back(&sides.copy).await, [cut(5, 5)]);
        sides.caught_up().await;
        assert_eq!(sides.assert_same().await, 7);
        assert_eq!(machines.kept_aside(1).await, Vec::from_iter(5..10));
    });
}

#[test]
fn a_failback_copies_a_topic_again_that_may_have_missed_a_tombstone() {
    run(1, &[], async |machines| {
        let sides = miss_a_tombstone(machines).await;
        let has_deleted_key =
            async || records(&sides.copy, true).await.values().any(|value| value == "deleted");
        sides.caught_up().await;
        assert!(has_deleted_key().await);
        sides.change(MirrorAction::Alter(failback_from(SOURCE))).await;
        assert_eq!(failed_back(&sides.copy).await[0].0, 0);
        sides.caught_up().await;
        assert!(!has_deleted_key().await);
        assert_eq!(sides.copy.admin().mirrors().await.unwrap()[0].problems, [""; 0]);
    });
}

/// Removes the records before this offset at the source.
async fn begin_source_at(offset: i64) {
    let mut kafka = KafkaClient::connect_to(kafka_address(SOURCE)).await.unwrap();
    delete_records(&mut kafka, "orders", &[offset]).await;
}

#[test]
fn a_failback_is_refused_if_the_settings_of_its_source_would_remove_records() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        write(&sides.source, 0..10).await;
        sides.create_with(&[("retention.ms", "-1")]).await;
        part(&sides).await;
        begin_source_at(4).await;
        let admin = sides.copy.admin();
        let fail_back = async |settings: &[(&str, &str)]| {
            let mut spec = failback_from(SOURCE);
            spec.settings.extend(settings.iter().map(|(key, value)| (key.to_string(), value.to_string())));
            admin.change_mirror("old", MirrorAction::Create(spec)).await.map_err(|error| error.to_string())
        };
        alter(&sides.source, &[("retention.ms", "600000"), ("retention.bytes", "2000000")]).await;
        let refused = fail_back(&[]).await.unwrap_err();
        let words = "It has 10 offsets here, and the source lacks 4 of them at its start. `--set retention.ms=-1 --set retention.bytes=-1` keeps them";
        assert!(refused.contains(words), "{refused}");
        alter(&sides.source, &[("cleanup.policy", "compact")]).await;
        let refused = fail_back(&[("retention.bytes", "3000000")]).await.unwrap_err();
        assert!(refused.contains("`--set cleanup.policy=delete --set retention.ms=-1` keeps"), "{refused}");
        assert_eq!(admin.mirrors().await.unwrap().len(), 0);

        let named = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "3000000")];
        fail_back(&named).await.unwrap();
        assert_eq!(failed_back(&sides.copy).await, [(10, String::new())]);
        sides.caught_up().await;
        assert_eq!(records(&sides.copy, true).await.len(), 10);
    });
}

#[test]
fn a_failback_that_copies_a_partition_again_says_which_records_the_source_lacks() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        let write_keys = async |client: &Client, keys: Range<u32>| {
            let producer = client.producer("orders").build().await.unwrap();
            for key in keys {
                producer.send(Record::new("value").key(key.to_string())).await.unwrap().await.unwrap();
            }
        };
        alter(&sides.source, &[("cleanup.policy", "compact,delete")]).await;
        write_keys(&sides.source, 0..10).await;
        sides.create().await;
        part(&sides).await;
        write_keys(&sides.copy, 10..12).await;
        begin_source_at(4).await;
        sides.change(MirrorAction::Create(failback_from(SOURCE))).await;
        let note = "12 records are in a side file; its first 4 offsets are before the start of the source, and are not copied again";
        assert_eq!(failed_back(&sides.copy).await, [(0, note.to_owned() + &differs(10))]);
    });
}

#[test]
fn a_failback_names_a_missing_node_before_it_closes_the_topics() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        write(&sides.source, 0..5).await;
        sides.create().await;
        part(&sides).await;
        machines.kill(3);
        sleep(20 * SECOND).await;
        sides.change(MirrorAction::Create(failback_from(SOURCE))).await;
        sleep(10 * SECOND).await;
        sides.wait_for(|mirror| mirror.unwrap().waits_for.contains("node 3 does not answer")).await;
        write(&sides.copy, 5..8).await;
        machines.start(3);
        assert_eq!(failed_back(&sides.copy).await, [cut(5, 3)]);
    });
}

#[test]
fn only_a_promotion_that_has_not_waited_speaks_of_missing_records() {
    for (action, words) in [
        (MirrorAction::Promote, "with all records that its source had"),
        (MirrorAction::PromoteNow, "are not here"),
    ] {
        run(1, &[], async |machines| {
            let sides = Sides::start(machines, 1).await;
            write(&sides.source, 0..5).await;
            sides.create().await;
            sides.caught_up().await;
            sides.change(action.clone()).await;
            sides.ended().await;
            let event = sides.copy.admin().mirror_history().await.unwrap().remove(0);
            assert!(event.waits_for.contains(words), "{event:?}");
        });
    }
}
