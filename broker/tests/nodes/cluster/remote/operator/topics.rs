//! The steps that write to topics and change them.

use super::model::{Log, key_of};
use super::*;
use crate::kafka::KafkaClient;
use crate::kafka::admin::delete_records;

const ENABLE: &str = "remote.storage.enable";
const GIVE_UP: &str = "remote.log.delete.on.disable";

impl Operator<'_> {
    pub async fn create(&mut self) {
        let Some(name) = self.free_name() else { return };
        let kinds: [&[_]; _] = [
            &[],
            &[],
            &[("local.retention.ms", "1000")],
            &[("cleanup.policy", "compact")],
            &[(ENABLE, "false")],
        ];
        let kind = kinds[below(kinds.len())];
        let small = [("segment.bytes", "16384"), ("min.cleanable.dirty.ratio", "0.01")];
        let replicas: &[_] = if below(3) == 0 { &[("replication.factor", "1")] } else { &[] };
        let logs = vec![Log::default(); 1 + below(2)];
        self.site.create(name, logs.len() as u32, &[kind, &small, replicas].concat()).await;
        let is_compacted = kind.contains(&("cleanup.policy", "compact"));
        let topic = Topic {
            life: self.next_number(),
            logs,
            is_copied: !kind.contains(&(ENABLE, "false")),
            is_paused: false,
            is_held: false,
            is_compacted,
            was_compacted: is_compacted,
        };
        self.topics.insert(name.to_owned(), topic);
    }

    pub async fn write(&mut self) {
        let Some(name) = self.any_topic() else { return };
        self.write_to(&name, 1 + below(5 * PER_SEGMENT as usize)).await;
    }

    pub async fn write_to(&mut self, name: &str, count: usize) {
        let producer = self.site.client.producer(name).build().await.unwrap();
        for _ in 0..count {
            let number = self.next_number();
            let logs = &mut self.topic(name).logs;
            let partition = below(logs.len());
            let record = record(number).key(key_of(number).to_string()).partition(partition as u32);
            let acked = producer.send(record).await.unwrap().await.unwrap();
            assert_eq!(acked.offset, logs[partition].numbers.len() as i64, "the next offset of {name}");
            logs[partition].numbers.push(number);
        }
    }

    /// Commits or aborts a transaction that is long enough to be in several segments.
    pub async fn transact(&mut self) {
        let Some(name) = self.any_topic() else { return };
        let commits = below(2) == 0;
        let mut transaction =
            patiently("an id", async || self.site.client.transaction("one").build().await).await;
        for _ in 0..2 * PER_SEGMENT {
            let number = self.next_number();
            let record = record(number).key(key_of(number).to_string()).partition(0);
            transaction.send(&name, record).await.unwrap().await.unwrap();
            self.topic(&name).logs[0].numbers.push(if commits { number } else { 0 });
        }
        sleep(below(3) as u32 * SECOND).await;
        if commits {
            transaction.commit().await.unwrap()
        } else {
            transaction.abort().await.unwrap()
        }
        sleep(SECOND).await;
        // A reader knows that it is at the end when it has the last record.
        let last = self.next_number();
        let producer = self.site.client.producer(&name).build().await.unwrap();
        producer.send(record(last).key(key_of(last).to_string()).partition(0)).await.unwrap().await.unwrap();
        self.topic(&name).logs[0].numbers.extend([0, last]);
    }

    /// Retention would remove all records, on the disks and in the store, but a queue has not done them.
    pub async fn retain_for_queue(&mut self) {
        let Some(name) = self.any_topic() else { return };
        patiently("a queue", async || self.site.admin.create_queue("workers", &name, Position::Begin).await)
            .await;
        let limits = [("retention.ms", "1000"), ("retention.bytes", "20000"), ("retention.consumed", "true")];
        let _ = self.site.alter(&name, &[("retention.queues", "workers"), limits[below(3)]]).await;
        self.topic(&name).is_held = true;
    }

    fn topic(&mut self, name: &str) -> &mut Topic {
        self.topics.get_mut(name).unwrap()
    }

    pub async fn commit(&mut self) {
        let Some(name) = self.any_topic() else { return };
        self.commit_in(&name).await;
    }

    pub async fn commit_in(&mut self, name: &str) {
        let offset = below(self.topics[name].logs[0].numbers.len() + 1) as i64;
        let set =
            async || self.site.admin.set_group_offsets("readers", [((name.to_owned(), 0), offset)]).await;
        patiently("a commit", set).await;
        self.topic(name).logs[0].committed = Some(offset);
    }

    /// The broker makes a last point first.
    pub async fn delete(&mut self) {
        let Some(name) = self.any_topic() else { return };
        self.site.admin.delete_topic(&name).await.unwrap();
        let mut topic = self.topics.remove(&name).unwrap();
        topic.save();
        self.deleted.push((name, topic));
    }

    pub async fn grow(&mut self) {
        let Some(name) = self.any_topic().filter(|name| self.topics[name].logs.len() < 3) else { return };
        self.site.admin.add_partitions(&name, self.topics[&name].logs.len() as u32 + 1).await.unwrap();
        self.topic(&name).logs.push(Log::default());
        self.reconnect().await;
    }

    pub async fn delete_records(&mut self) {
        let Some(name) = self.any_topic().filter(|name| !self.topics[name].is_compacted) else { return };
        let offset = below(self.topics[&name].logs[0].numbers.len() + 1);
        let leader = self.site.leader(&name).await;
        let mut kafka = KafkaClient::connect_to(kafka_address(leader)).await.unwrap();
        delete_records(&mut kafka, &name, &[offset as i64]).await;
        let log = &mut self.topic(&name).logs[0];
        log.start = log.start.max(offset);
    }

    pub async fn pause_or_resume(&mut self) {
        let Some(name) = self.any_topic() else { return };
        let pauses = !self.topics[&name].is_paused;
        self.make_point().await;
        self.site.alter(&name, &[("remote.log.copy.disable", &pauses.to_string())]).await.unwrap();
        self.topic(&name).is_paused = pauses;
    }

    /// A change of retention on the disks, or of the segments, loses nothing, whether it is refused or not.
    pub async fn change_local_retention(&mut self) {
        let Some(name) = self.any_topic() else { return };
        let changes = [
            ("local.retention.ms", "1000"),
            ("local.retention.ms", "-2"),
            ("local.retention.bytes", "20000"),
        ];
        let _ = self.site.alter(&name, &[changes[below(changes.len())]]).await;
    }

    pub async fn switch_copy(&mut self) {
        let Some(name) = self.any_topic() else { return };
        if self.topics[&name].is_copied {
            self.switch_off(&name, &[]).await
        } else {
            self.switch_on(&name).await
        }
    }

    async fn switch_on(&mut self, name: &str) {
        if self.site.alter(name, &[(ENABLE, "true")]).await.is_ok() {
            self.topic(name).is_copied = true;
        }
    }

    /// Records may be lost only if the change was refused without the flag.
    async fn switch_off(&mut self, name: &str, with: &[(&str, &str)]) {
        let off = [with, &[(ENABLE, "false")]].concat();
        if self.site.alter(name, &off).await.is_err() {
            self.site.alter(name, &[&off[..], &[(GIVE_UP, "true")]].concat()).await.unwrap();
            sleep(SECOND).await;
            let found = self.site.find(&self.nodes, name).await;
            for (log, found) in self.topic(name).logs.iter_mut().zip(found) {
                let first = found.records.first().map_or(found.end, |(offset, _)| *offset);
                log.start = log.start.max(first as usize);
            }
        }
        let topic = self.topic(name);
        topic.is_copied = false;
        topic.logs.iter_mut().for_each(|log| log.saved = 0);
        self.make_point().await;
    }

    /// Follows the broker's advice for a change of `cleanup.policy`.
    pub async fn switch_compaction(&mut self) {
        let Some(name) = self.any_topic() else { return };
        self.make_point().await;
        let compacts = !self.topics[&name].is_compacted;
        let policy = ("cleanup.policy", if compacts { "compact" } else { "delete" });
        let topic = self.topic(&name);
        topic.is_compacted = compacts;
        topic.was_compacted = true;
        self.switch_off(&name, &[policy, ("local.retention.ms", "-2"), ("local.retention.bytes", "-2")])
            .await;
        self.write_to(&name, 2 * PER_SEGMENT as usize).await;
        // A start moves the records from the journal to segments, where compaction finds them.
        self.restart().await;
        sleep(20 * SECOND).await;
        self.switch_on(&name).await;
        sleep(3 * SECOND).await;
    }

    pub async fn move_partition(&mut self) {
        let Some(topic) = self.any_topic().filter(|_| self.nodes.len() > 1) else { return };
        let mut nodes = self.nodes.clone();
        nodes.rotate_left(below(3));
        nodes.truncate(2 + below(2));
        let change = ChangeCluster::Reassign { topic, partition: 0, nodes };
        self.machines.change(&change).await;
        self.reconnect().await;
    }

    pub async fn drain(&mut self) {
        let Some(node) = any(&self.nodes).filter(|_| self.nodes.len() > 1) else { return };
        self.machines.drain(node, true).await;
        self.machines.drain(node, false).await;
        self.reconnect().await;
    }
}
