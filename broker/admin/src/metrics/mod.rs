//! The table of metrics. Their names are an interface: docs/monitoring.md lists them, and tests compare that
//! page, the dashboard and the alerts with this table. `sums` adds up what the cores have reported.

pub mod remote;
mod sums;

use ringlog_reactor::wall_clock_ms;
use ringlog_replication::levels;
use ringlog_storage::Health;

pub use self::sums::{TopicSum, each_queue, mirror_lags, mirror_problems};
use self::sums::{
    cluster, each_core, each_follower, each_group, each_lag, each_listener, each_login, each_mirrored,
    each_partition, each_request, each_topic, of_nodes, of_quorum, total,
};
use super::exposition::{Metric, Series};
use super::observer::Snapshot;
use super::process;

macro_rules! table {
    ($($kind:ident $name:ident [$($label:ident)*] $help:literal $fill:expr;)*) => {
        &[$(Metric {
            name: stringify!($name),
            kind: stringify!($kind),
            labels: &[$(stringify!($label)),*],
            help: $help,
            fill: $fill,
        }),*]
    };
}

/// The metrics of `/metrics`.
pub const OF_NODE: &[Metric<Snapshot>] = table! {
    gauge partitions_without_leader [] "Partitions of the cluster that no node leads."
        |all, to| of_quorum(all, to, |cluster| cluster.without_leader);
    gauge partitions_under_replicated [] "Partitions of the cluster with a replica that is out of sync."
        |all, to| of_quorum(all, to, |cluster| cluster.under_replicated);
    gauge partitions_under_min_insync [] "Partitions of the cluster that refuse records, because too few replicas are in sync."
        |all, to| of_quorum(all, to, |cluster| cluster.under_min_insync);
    gauge partitions_quarantined [] "Partitions on this node that refuse records because of damage."
        |all, to| total(all, to, |core| core.logs.quarantined);
    gauge core_up [core] "1 if the core has answered within two seconds."
        |all, to| all.cores.iter().enumerate().for_each(|(number, core)| to.add(&[&number], u8::from(core.is_some())));
    gauge core_storage_failed [core] "1 if a write has failed, and the core acknowledges nothing until a restart."
        |all, to| each_core(all, to, |core| u8::from(matches!(core.health, Health::Failed(_))));
    gauge core_disk_full [core] "1 if the core refuses records because the disk is full."
        |all, to| each_core(all, to, |core| u8::from(core.health == Health::DiskFull));
    gauge quorum_has_leader [] "1 if this node hears a leader of the metadata quorum, or has no cluster."
        sums::has_leader;
    gauge quorum_is_leader [] "1 if this node is that leader."
        |all, to| cluster(all, to, |cluster| cluster.is_leader.into());
    gauge nodes_active [] "Nodes of the cluster that run."
        |all, to| of_nodes(all, to, |cluster| cluster.active_nodes);
    gauge nodes_down [] "Nodes of the cluster that do not run. Without a leader of the quorum: those that this node does not hear."
        |all, to| of_nodes(all, to, |cluster| cluster.fenced.len() as u64);
    gauge node_sick [node cause] "1 while a node reports that it cannot do a part of its work."
        sums::faults;
    counter leader_elections_total [] "Partitions that this node has taken over."
        |all, to| total(all, to, |core| core.changes.elections);
    counter unclean_elections_total [] "Those of them for which it was not in sync, so that records may be lost."
        |all, to| total(all, to, |core| core.changes.unclean_elections);
    counter doubtful_cuts_total [] "How often a leader has lacked records of this node that may have been acknowledged."
        |all, to| total(all, to, |core| core.changes.doubtful_cuts);
    gauge side_files [] "Files on this node that keep such records."
        |all, to| optional(to, all.cluster.as_ref().and_then(|cluster| cluster.side_files));
    counter in_sync_changes_total [] "How often an in-sync set has grown or shrunk while this node led."
        |all, to| total(all, to, |core| core.changes.in_sync_changes);

    counter received_bytes_total [listener] "Bytes from clients."
        |all, to| each_listener(all, to, |core, listener| core.transferred[listener.index()].received);
    counter sent_bytes_total [listener] "Bytes to clients."
        |all, to| each_listener(all, to, |core, listener| core.transferred[listener.index()].sent);
    counter topic_appended_records_total [topic] "Records that this node has appended as the leader."
        |all, to| each_topic(all, to, |sum| sum.traffic.appended_records);
    counter topic_appended_bytes_total [topic] "The bytes of their batches."
        |all, to| each_topic(all, to, |sum| sum.traffic.appended_bytes);
    counter topic_read_bytes_total [topic] "Bytes of batches that clients have read."
        |all, to| each_topic(all, to, |sum| sum.traffic.read_bytes);
    counter requests_total [listener request] "Requests after the handshake and the first login."
        |all, to| each_request(all, |listener, sum| to.add(&[&listener, &sum.name], sum.count));
    counter request_errors_total [listener request error] "Refused requests. For Kafka: refused partitions of Produce and Fetch."
        |all, to| each_request(all, |listener, sum| {
            sum.errors.iter().for_each(|(error, count)| to.add(&[&listener, &sum.name, error], count));
        });
    histogram request_seconds [listener request] "From a whole request until its reply is ready, including a wait for records."
        |all, to| each_request(all, |listener, sum| to.add_histogram(&[&listener, &sum.name], &sum.latencies));
    histogram produce_ack_seconds [ack] "From the append of a batch until all in-sync replicas have it, in memory or on disk."
        sums::acks;
    counter core_busy_seconds_total [core] "Time that the core has not spent waiting for work."
        |all, to| each_core(all, to, |core| core.activity.busy.as_secs_f64());
    gauge connections [listener] "Connected clients."
        |all, to| each_listener(all, to, |core, listener| {
            core.clients.iter().filter(|client| client.listener == listener).count() as u64
        });
    counter connections_refused_total [listener] "Clients that were refused because there were too many."
        |all, to| each_listener(all, to, |core, listener| core.security.refused[listener.index()]);
    counter logins_total [listener mechanism] "Logins with a password, a token or a certificate, and their renewals."
        |all, to| each_login(all, to, 0);
    counter logins_failed_total [listener mechanism] "Logins and certificates that were refused. With the mechanism none: connections that were refused before that."
        |all, to| each_login(all, to, 1);
    counter throttled_seconds_total [direction] "Time that clients have waited for a quota."
        sums::throttled;

    gauge group_lag_records [group topic] "Records after the committed offsets of a group that this node coordinates, or those that a queue has not done in the partitions that it leads."
        |all, to| each_lag(all, to, |lag| lag.records);
    gauge group_lag_seconds [group topic] "The age of the oldest of these records, by its timestamp."
        |all, to| each_lag(all, to, |lag| lag.seconds(wall_clock_ms()));
    gauge group_members [group] "Members of the group."
        |all, to| each_group(all, to, |group| group.members as u64);
    counter group_rebalances_total [group] "Rebalances since the group was created."
        |all, to| each_group(all, to, |group| group.rebalances);
    gauge queue_records [group topic state] "Records of a queue that are not done: ready, out, delayed, archiving until their dead letter is stored, or parked until a person decides."
        |all, to| each_queue(all, |group, topic, sum| {
            let states = [("ready", sum.ready), ("out", sum.out), ("delayed", sum.delayed), ("archiving", sum.archiving), ("parked", sum.parked)];
            states.iter().for_each(|(state, count)| to.add(&[&group, &topic, state], count));
        });
    gauge queue_workers [group topic] "Workers of the queue."
        |all, to| each_queue(all, |group, topic, sum| to.add(&[&group, &topic], sum.workers));
    counter queue_settled_total [group topic outcome] "Deliveries that have ended: acknowledged, released (also by a time-out), retried after a delay, or rejected."
        |all, to| each_queue(all, |group, topic, sum| {
            let outcomes = ["acknowledged", "released", "retried", "rejected"].iter().zip(sum.settled);
            outcomes.for_each(|(outcome, count)| to.add(&[&group, &topic, outcome], count));
        });
    counter queue_redelivered_total [group topic] "Deliveries of a record after its first one."
        |all, to| each_queue(all, |group, topic, sum| to.add(&[&group, &topic], sum.redelivered));
    counter queue_dead_total [group topic] "Records that were rejected, or have returned from their last delivery."
        |all, to| each_queue(all, |group, topic, sum| to.add(&[&group, &topic], sum.dead));
    counter queue_lost_total [group topic] "Records that retention has removed before they were done."
        |all, to| each_queue(all, |group, topic, sum| to.add(&[&group, &topic], sum.lost));
    gauge scheduled_records [topic] "Records that wait for their due time, in the partitions that this node leads."
        sums::scheduled;

    gauge schema_versions [] "Versions in the schema registry, with the soft-deleted ones."
        |all, to| optional(to, all.stage.registry().figures().map(|figures| figures.versions));
    counter schema_records_skipped_total [] "Records of the topic _schemas that the registry could not read."
        |all, to| optional(to, all.stage.registry().figures().map(|figures| figures.skipped));
    counter schema_requests_total [listener status] "Requests to the registry, on the admin port or on its own, by the HTTP status of their reply."
        |all, to| all.stage.registry().figures().into_iter().flat_map(|figures| figures.requests).for_each(|((port, status), count)| {
            to.add(&[&port.name(), &status], count);
        });

    gauge disk_free_bytes [] "Free space on the disk of the data folder."
        |all, to| optional(to, all.space.map(|space| space.free_bytes));
    gauge disk_total_bytes [] "The size of that disk."
        |all, to| optional(to, all.space.map(|space| space.total_bytes));
    gauge topic_bytes [topic] "Bytes of the topic on this node, as leader and as follower."
        |all, to| each_topic(all, to, |sum| sum.bytes);
    histogram journal_commit_seconds [core] "The time of one synced write to the journal."
        |all, to| all.cores().for_each(|(number, core)| to.add_histogram(&[&number], &core.commits));
    gauge disk_oldest_operation_seconds [core] "The age of the oldest write, fsync or other file operation that has not ended."
        |all, to| each_core(all, to, |core| core.oldest_operation.as_secs_f64());
    counter journal_commits_total [core] "Synced writes to the journal."
        |all, to| each_core(all, to, |core| core.store.commits);
    counter journal_bytes_total [core] "Their bytes, with padding."
        |all, to| each_core(all, to, |core| core.store.committed_bytes);
    gauge journal_used_ratio [core] "The part of the journal that waits for a checkpoint. At 1, producers wait."
        |all, to| each_core(all, to, |core| core.journal_used);
    gauge log_memory_bytes [core] "Memory for the newest records."
        |all, to| each_core(all, to, |core| core.store.tail_bytes);
    gauge log_memory_limit_bytes [core] "The most that this memory can grow to."
        |all, to| each_core(all, to, |core| core.log_memory_limit);
    counter segment_reads_total [core] "Reads from the disk, for records that were not in memory."
        |all, to| each_core(all, to, |core| core.store.cold_reads);
    counter checkpoints_total [core] "Checkpoints, each of which frees a part of the journal."
        |all, to| each_core(all, to, |core| core.store.checkpoints);
    counter appends_delayed_total [core] "How often a batch has waited for room in the journal or in log memory."
        |all, to| each_core(all, to, |core| core.store.refused_full);

    gauge follower_lag_bytes [node] "What a node lacks in the partitions that this one leads, estimated by the mean size of their records."
        |all, to| each_follower(all, to, |lag| lag.bytes);
    gauge follower_lag_seconds [node] "For how long it has lacked records there."
        |all, to| each_follower(all, to, |lag| lag.ms as f64 / 1000.0);
    gauge peer_connections [node] "Connections with another node."
        sums::peer_connections;
    gauge partitions_moving [node] "Partitions of the cluster that move to a node."
        |all, to| all.cluster.iter().flat_map(|cluster| &cluster.arriving).for_each(|(node, count)| to.add(&[node], count));
    gauge partitions_crowded [] "Partitions of the cluster whose replicas share a machine or a rack, although they need not."
        |all, to| of_quorum(all, to, |cluster| cluster.crowded);
    gauge place_info [rack machine] "Always 1: where this node of a cluster is. A name that it does not have is empty."
        |all, to| all.cluster.iter().flat_map(|cluster| &cluster.place).for_each(|(rack, machine)| to.add(&[rack, machine], 1));
    gauge mirror_lag_records [mirror topic] "Offsets that the partitions which this node leads lacked when the source last answered."
        |all, to| each_mirrored(all, to, |lag| lag.records);
    gauge mirror_lag_seconds [mirror topic] "For how long one of them has lacked records, or has not heard of the source."
        |all, to| each_mirrored(all, to, |lag| lag.seconds);
    gauge mirror_partitions_stopped [mirror topic] "Those of them that copy nothing any more, because the source differs from the copy."
        |all, to| each_mirrored(all, to, |lag| lag.stopped);
    gauge mirror_problems [mirror] "Reasons why this node does not copy topics, ACLs or the offsets of groups."
        |all, to| mirror_problems(all).into_iter().for_each(|(mirror, count)| to.add(&[mirror], count));
    gauge remote_bytes [topic] "Bytes of the segments in the object store, of the partitions that this node leads."
        |all, to| remote::each_topic(all, to, |sum| sum.remote_bytes);
    gauge remote_waiting_bytes [topic] "Bytes of those partitions that are in no such segment yet."
        |all, to| remote::each_topic(all, to, |sum| sum.waiting_bytes);
    gauge remote_upload_due_seconds [topic] "For how long the oldest upload of one of them has been due."
        |all, to| remote::each_topic(all, to, |sum| sum.due_ms as f64 / 1000.0);
    gauge remote_point_age_seconds [] "The age of the newest restore point. Before the first one, that of the store."
        |all, to| remote::point_age(all, false).into_iter().for_each(|(age, _)| to.add(&[], age));
    gauge remote_exact_point_age_seconds [] "The same for the newest exact restore point."
        |all, to| remote::point_age(all, true).into_iter().for_each(|(age, _)| to.add(&[], age));
    gauge remote_point_interval_seconds [] "The time between two restore points."
        |all, to| remote::point_age(all, true).into_iter().for_each(|(_, every)| to.add(&[], every));
    gauge remote_problems [] "Things that do not work with the object store on this node. `ringlog remote status` names them."
        |all, to| remote::problems(all).into_iter().for_each(|count| to.add(&[], count));
    counter remote_calls_total [call] "Calls of the object store, without their repetitions."
        remote::calls;
    counter remote_failures_total [] "Those of them that have failed."
        |all, to| remote::usage(all, to, |usage| usage.failures);
    counter remote_written_bytes_total [] "Bytes written to the object store."
        |all, to| remote::usage(all, to, |usage| usage.written_bytes);
    counter remote_read_bytes_total [] "Bytes read from it."
        |all, to| remote::usage(all, to, |usage| usage.read_bytes);

    counter ring_submissions_total [core] "Operations on sockets and files."
        |all, to| each_core(all, to, |core| core.activity.submissions);
    counter ring_waits_total [core] "How often the core has run out of work."
        |all, to| each_core(all, to, |core| core.activity.waits);
    counter ring_overflows_total [core] "How often the kernel had more completions than fit into the ring."
        |all, to| each_core(all, to, |core| core.activity.overflows);
    gauge receive_buffers_free [core] "Free buffers for what sockets receive."
        |all, to| each_core(all, to, |core| core.activity.free_buffers);

    gauge build_info [version io] "Always 1."
        |all, to| to.add(&[&levels::software(), &all.config.io], 1);
    gauge start_time_seconds [] "When the broker has started, in Unix time."
        |all, to| optional(to, all.stage.times().0.duration_since(std::time::UNIX_EPOCH).ok().map(|at| at.as_secs()));
    gauge recovery_seconds [] "How long its recovery has taken."
        |all, to| optional(to, all.stage.times().1.map(|took| took.as_secs_f64()));
    gauge process_resident_memory_bytes [] "Memory that it uses."
        |_, to| optional(to, process::resident_bytes());
    gauge process_open_fds [] "Its open files and sockets."
        |_, to| optional(to, process::open_descriptors());
    gauge certificate_expires_seconds [file] "The earliest end in a file with a certificate chain or with CAs, in Unix time."
        |all, to| sums::certificates(all, to, |_, end| end);
    gauge certificate_lifetime_seconds [file] "The whole lifetime of that certificate."
        |all, to| sums::certificates(all, to, |start, end| end - start);
    gauge oauth_keys_fetched_seconds [] "When the keys for tokens were last fetched from their URL, in Unix time. 0: not since the start."
        sums::keys_fetched;
};

/// The metrics of `/metrics/partitions`.
pub const OF_PARTITIONS: &[Metric<Snapshot>] = table! {
    gauge partition_is_leader [topic partition] "1 if this node leads the partition."
        |all, to| each_partition(all, to, |partition| u8::from(partition.is_leader));
    gauge partition_start_offset [topic partition] "The first offset that can be read."
        |all, to| each_partition(all, to, |partition| partition.start);
    gauge partition_end_offset [topic partition] "The offset after the last one: the high watermark."
        |all, to| each_partition(all, to, |partition| partition.high_watermark);
    gauge partition_bytes [topic partition] "Bytes of the partition on this node."
        |all, to| each_partition(all, to, |partition| partition.bytes);
};

fn optional(to: &mut Series<'_>, value: Option<impl std::fmt::Display>) {
    value.into_iter().for_each(|value| to.add(&[], value));
}

pub(super) use self::sums::topics;

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> impl Iterator<Item = &'static Metric<Snapshot>> {
        OF_NODE.iter().chain(OF_PARTITIONS)
    }

    #[test]
    fn the_page_has_the_same_table() {
        let page = include_str!("../../../../docs/monitoring.md");
        let is_row = |line: &&str| {
            ["counter", "gauge", "histogram"].iter().any(|kind| line.contains(&format!("` | {kind} |")))
        };
        let row = |Metric { name, kind, labels, help, .. }: &Metric<Snapshot>| {
            format!("| `{name}` | {kind} | {} | {help} |", labels.join(", "))
        };
        assert_eq!(page.lines().filter(is_row).collect::<Vec<_>>(), all().map(row).collect::<Vec<_>>());
        assert!(all().all(|metric| metric.name.ends_with("_total") == (metric.kind == "counter")));
    }

    #[test]
    fn the_dashboard_the_alerts_and_the_pages_name_only_metrics_that_exist() {
        let texts = [
            include_str!("../../../../packages/grafana/ringlog.json"),
            include_str!("../../../../packages/prometheus/alerts.yaml"),
            include_str!("../../../../docs/monitoring.md"),
        ];
        for text in texts {
            let mut names = text.split("ringlog_").skip(1).peekable();
            assert!(names.peek().is_some());
            for rest in names {
                let name =
                    rest.split(|letter: char| !letter.is_ascii_lowercase() && letter != '_').next().unwrap();
                let is_this = |metric: &Metric<Snapshot>| match metric.kind {
                    "histogram" => ["_bucket", "_count", "_sum"]
                        .iter()
                        .any(|end| name.strip_suffix(end) == Some(metric.name)),
                    _ => name == metric.name,
                };
                assert!(name.is_empty() || all().any(is_this), "there is no metric `{name}`");
            }
        }
    }

    #[test]
    fn each_alert_has_its_advice_in_the_page() {
        let alerts = include_str!("../../../../packages/prometheus/alerts.yaml");
        let names: Vec<&str> =
            alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
        let page = include_str!("../../../../docs/operating.md");
        assert!(
            names.len() >= 10 && names.iter().all(|name| page.contains(&format!("| `{name}` |"))),
            "{names:?}"
        );
    }
}
