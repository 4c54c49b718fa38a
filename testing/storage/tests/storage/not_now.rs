//! A file that is unavailable at one start is not recorded as corruption: when the cause is gone, all records
//! can be read, and the partition accepts records again.

use crate::common::Broker;
use crate::common::not_now::{EACCES, EROFS, PARTITION, Stopped, comes_back, unmounted, unopened};
use ringlog_reactor::fs;
use ringlog_storage::format::checkpoint::Checkpoint;
use ringlog_storage::{PartitionId, ReadError};

#[test]
fn a_file_that_cannot_be_opened_at_one_start_is_whole_at_the_next() {
    unopened(1);
}

#[test]
fn a_folder_whose_disk_is_not_mounted_is_not_empty() {
    unmounted(4, None);
}

#[test]
fn a_partition_whose_file_comes_back_takes_records_again() {
    comes_back(6);
}

#[test]
fn an_active_segment_that_cannot_be_written_refuses_the_start() {
    for errno in [EACCES, EROFS] {
        let stopped = Stopped::new(2, None, false);
        let active = stopped.active();
        stopped.disk.forbid(&active, errno, true);
        assert!(stopped.refusal().contains(&*active.to_string_lossy()));
        stopped.disk.allow(&active);
        stopped.starts_with_everything("it can be written again");
    }
}

#[test]
fn a_checkpoint_that_cannot_be_read_is_not_lost() {
    let stopped = Stopped::new(3, None, true);
    let copies = ["checkpoint", "checkpoint.copy"].map(|name| stopped.broker.shard_dir(0).join(name));
    copies.iter().for_each(|copy| stopped.disk.forbid(copy, EACCES, false));
    assert!(stopped.refusal().contains("checkpoint"));
    stopped.disk.allow(&copies[0]);
    // One copy is enough, and the other one is written again.
    stopped.starts_with_everything("one copy can be read");
}

#[test]
fn an_operator_accepts_that_a_folder_is_lost() {
    let mut stopped = Stopped::new(5, None, false);
    stopped.on_disk(async |_| {
        fs::remove_dir_all(PARTITION).await.unwrap();
        fs::replace("/data/accept-loss", b"").await.unwrap();
    });
    stopped.machine().run(async {
        stopped.starts_without_one().await.shutdown().await;
        fs::remove_file("/data/accept-loss").await.unwrap();
        // The loss is recorded now, so the next start needs no `accept-loss` file.
        stopped.starts_without_one().await.shutdown().await;
    });
}

#[test]
fn records_of_a_journal_without_a_place_are_kept_and_the_quarantine_stays() {
    let mut stopped = Stopped::new(11, None, true);
    let old = stopped.broker.shard_dir(0);
    let kept = old.parent().unwrap().with_extension("damaged");
    stopped.machine().run(async {
        // A segment that was begun after the checkpoint would be made again from the journal.
        let checkpoint = Checkpoint::decode(&fs::read(old.join("checkpoint")).await.unwrap()).unwrap();
        let active = format!("{PARTITION}/{:020}.log", checkpoint.partitions[0].active.unwrap().base_offset);
        fs::rename(&active, "/data/saved").await.unwrap();
        stopped.starts_without_one().await.shutdown().await;
        assert!(
            fs::exists(kept.join("shard-0/journal-0")).await.unwrap(),
            "the journal has acknowledged records"
        );
        fs::rename("/data/saved", &active).await.unwrap();
        fs::remove_dir_all(&kept).await.unwrap();
        stopped.starts_without_one().await.shutdown().await;
    });
}

/// Older releases have quarantined partitions whose files could not be opened, and stored no more than that.
async fn quarantine(broker: &Broker) {
    for copy in ["checkpoint", "checkpoint.copy"] {
        let path = broker.shard_dir(0).join(copy);
        let mut checkpoint = Checkpoint::decode(&fs::read(&path).await.unwrap()).unwrap();
        (checkpoint.partitions[0].quarantined, checkpoint.clean) = (true, true);
        fs::replace(&path, &checkpoint.encode()).await.unwrap();
    }
}

#[test]
fn a_quarantine_of_an_older_release_ends_if_the_files_are_whole() {
    let stopped = Stopped::new(13, None, false);
    stopped.on_disk(async |broker| quarantine(broker).await);
    stopped.starts_with_everything("it was quarantined without damage");
}

#[test]
fn a_quarantine_of_an_older_release_stays_if_the_journal_had_more() {
    // The killed broker has records that are only in the journal. The older release has left them out.
    let mut stopped = Stopped::new(14, None, true);
    stopped.on_disk(async |broker| quarantine(broker).await);
    stopped.machine().run(async {
        for _ in 0..2 {
            // The other partition lacks these records too.
            let started = stopped.broker.start(1).await;
            assert!(started.summaries[0].quarantined.contains(&PartitionId { topic: 7, partition: 0 }));
            started.shutdown().await;
        }
    });
    let mut stopped = Stopped::new(16, None, false);
    stopped.machine().run(async {
        quarantine(&stopped.broker).await;
        fs::create_dir_all("/data/journal/0000000000.damaged").await.unwrap();
        stopped.starts_without_one().await.shutdown().await;
        fs::remove_dir_all("/data/journal/0000000000.damaged").await.unwrap();
        stopped.starts_without_one().await.shutdown().await;
    });
}

#[test]
fn a_disk_that_is_away_while_the_broker_runs_damages_nothing() {
    let mut stopped = Stopped::new(18, None, false);
    stopped.machine().run(async {
        let started = stopped.broker.start(1).await;
        let (_, partition) = started.partition(0);
        fs::rename(PARTITION, "/elsewhere").await.unwrap();
        assert!(matches!(partition.read(0, 1).await, Err(ReadError::Io(_))));
        assert_eq!(partition.quarantined(), None);
        fs::rename("/elsewhere", PARTITION).await.unwrap();
        stopped.model.check(&started).await;
    });
}
