//! Compares the bytes of commands and snapshots with `docs/on_disk.md`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

use ringlog_replication::cluster::codec::{DecodeError, decode, encode};
use ringlog_replication::cluster::command::{AccessChanges, Change, Command, Refusal};
use ringlog_replication::cluster::groups::{Group, Logs, QueueEntry, QueueStart};
use ringlog_replication::cluster::state::{Cluster, NodeInfo, PartitionId, TopicSettings};
use ringlog_replication::levels::{self, QUEUES, SECTIONS, SETTINGS};
use ringlog_replication::quorum::voter::Voter;

const PAGE: &str = include_str!("../../../docs/on_disk.md");

/// Returns the last column of a table, by the number in the first column.
fn golden(name: &str) -> BTreeMap<u8, Vec<u8>> {
    let table = PAGE.split_once(&format!("<!-- golden: {name} -->\n")).expect("the page has the table").1;
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    rows.map(|row| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let hex = cells[cells.len() - 2].replace(['`', ' '], "");
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits");
        (cells[1].parse().expect("a kind"), (0..hex.len()).step_by(2).map(byte).collect())
    })
    .collect()
}

/// One command of each kind, with the values from the page.
fn examples() -> Vec<Command> {
    let (node, generation, topic) = (2, 5, 7);
    let partition = PartitionId { topic, index: 3 };
    let settings = TopicSettings {
        min_insync: 2,
        is_volatile: false,
        others: BTreeMap::from([("a".to_owned(), "b".to_owned())]),
    };
    let listeners = [("native", "n2:9"), ("kafka", "n2:7"), ("nodes", "n2:8")];
    let listeners = listeners.map(|(name, address)| (name.to_owned(), address.to_owned())).into();
    let info = NodeInfo { data: 9, generation, start_id: 6, listeners, shards: 4, rack: "r1".to_owned() };
    vec![
        Command::Register { node, info, stopped_in_order: true, damaged: [partition].into() },
        Command::Fence { node, generation },
        Command::Unfence { node, generation },
        Command::Leave { node },
        Command::Drain { node, on: true },
        Command::CreateTopic {
            name: "t".to_owned(),
            settings: settings.clone(),
            replicas: vec![vec![1, 2], vec![2, 1]],
        },
        Command::DeleteTopic { topic },
        Command::AlterTopic { topic, seen: settings.clone(), settings },
        Command::AlterIsr { partition, leader_epoch: 4, partition_epoch: 6, members: vec![(2, 5), (1, 8)] },
        Command::ElectPreferred { partition },
        Command::ElectUnclean { partition, leader: 2 },
        Command::Reassign { partition, replicas: vec![2, 3] },
        Command::ReplicaDamaged { partition, node, generation },
        Command::AllocateProducerIds { node, generation },
        Command::Voters([Voter { node, data: 9 }].into_iter().collect()),
        Command::Leader { node },
        Command::DiskFull { node, generation, is_full: true },
        Command::GrowTopic { topic, present: 3, replicas: vec![vec![1, 2]] },
    ]
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn commands_have_the_documented_bytes() {
    let golden = golden("commands");
    assert_eq!(golden.len(), examples().len(), "one row for each kind");
    for (kind, command) in (1..).zip(examples()) {
        let bytes = encode(&command, levels::FIRST);
        assert_eq!(hex(&bytes), hex(&golden[&kind]), "{kind}: {command:?}");
        assert_eq!(decode(&bytes), Ok(command));
    }
}

#[test]
fn commands_of_level_2_have_the_documented_bytes() {
    let golden = golden("commands of level 2");
    let register = examples().swap_remove(0);
    let access = AccessChanges(vec![("k".to_owned(), Some("v".to_owned())), ("gone".to_owned(), None)]);
    for (kind, command) in
        [(1, register), (19, Command::SetLevel(SECTIONS)), (20, Command::ChangeAccess(access))]
    {
        let bytes = encode(&command, SECTIONS);
        assert_eq!(hex(&bytes), hex(&golden[&kind]), "{kind}: {command:?}");
        assert_eq!(decode(&bytes), Ok(command));
    }
    for command in examples().split_off(1) {
        assert_eq!(encode(&command, SECTIONS), encode(&command, levels::FIRST), "{command:?}");
    }
}

/// The commands of feature level 3, with the values from the page.
fn of_queues(topic: u64) -> [Command; 2] {
    let queue = QueueEntry { id: 9, partitions: 1, from: QueueStart::Time(5) };
    let group = Group { config: [("a".to_owned(), "b".to_owned())].into(), queues: [(topic, queue)].into() };
    [
        Command::ChangeGroup { name: "g".into(), seen: Default::default(), group: group.into() },
        Command::AddLogs { topic, logs: Logs::WithSchedule },
    ]
}

#[test]
fn commands_of_level_3_have_the_documented_bytes() {
    for (kind, command) in (21..).zip(of_queues(7)) {
        let bytes = encode(&command, QUEUES);
        assert_eq!(hex(&bytes), hex(&golden("commands of level 3")[&kind]), "{kind}: {command:?}");
        assert_eq!(decode(&bytes), Ok(command));
    }
}

fn of_settings() -> Command {
    Command::ChangeSettings(vec![("k".to_owned(), Some("v".to_owned())), ("gone".to_owned(), None)])
}

#[test]
fn settings_of_level_5_have_the_documented_bytes_and_are_in_snapshots() {
    let bytes = encode(&of_settings(), SETTINGS);
    assert_eq!(hex(&bytes), hex(&golden("commands of level 5")[&23]));
    assert_eq!(decode(&bytes), Ok(of_settings()));
    let mut cluster = with_one_topic();
    for command in [Command::SetLevel(SETTINGS), of_settings()] {
        cluster.apply(&command).unwrap();
    }
    assert!(cluster.settings.has("k"));
    assert_eq!(Cluster::decode(&cluster.encode()), Ok(cluster));
}

fn of_entries() -> Command {
    let entry = |value: Option<&str>| vec![("k".to_owned(), value.map(str::to_owned))];
    Command::ReplaceSettings { seen: entry(None), changes: entry(Some("v")) }
}

#[test]
fn a_replacement_of_level_7_has_the_documented_bytes_and_needs_the_values_that_it_saw() {
    let bytes = encode(&of_entries(), levels::GATEWAYS);
    assert_eq!(hex(&bytes), hex(&golden("commands of level 7")[&24]));
    assert_eq!(decode(&bytes), Ok(of_entries()));
    let mut cluster = with_one_topic();
    assert_eq!([(); 2].map(|()| cluster.apply(&of_entries())), [Ok(vec![]), Err(Refusal::StaleSettings)]);
}

#[test]
fn a_queue_gives_its_topic_state_logs_and_ends_with_it() {
    let (mut cluster, [change, add]) = (with_one_topic(), of_queues(1));
    assert_eq!(cluster.apply(&of_queues(2)[0]), Err(Refusal::UnknownPartition));
    assert_eq!(cluster.apply(&change), Ok(vec![Change::Topic(1)]));
    assert_eq!((cluster.apply(&change), cluster.count_logs()), (Err(Refusal::StaleSettings), 2));
    cluster.apply(&add).unwrap();
    assert_eq!(
        (cluster.apply(&Command::AddLogs { topic: 1, logs: Logs::WithState }), cluster.count_logs()),
        (Ok(vec![]), 3)
    );
    cluster.apply(&Command::DeleteTopic { topic: 1 }).unwrap();
    assert!(cluster.logs.is_empty() && cluster.groups["g"].queues.is_empty());
}

fn with_one_topic() -> Cluster {
    let mut cluster = Cluster::default();
    let settings = TopicSettings { min_insync: 1, is_volatile: false, others: BTreeMap::new() };
    let topic = Command::CreateTopic { name: "t".to_owned(), settings, replicas: vec![vec![2]] };
    let [register, unfence, voters] = [0, 2, 14].map(|at| examples()[at].clone());
    for command in [register, unfence, topic, voters] {
        cluster.apply(&command).expect("the command is valid");
    }
    cluster
}

#[test]
fn a_snapshot_has_the_documented_bytes() {
    let mut cluster = with_one_topic();
    let to_level_3 = [Command::SetLevel(QUEUES)].into_iter().chain(of_queues(1)).collect();
    for (table, commands) in [
        ("snapshot", vec![]),
        ("snapshot of level 2", vec![Command::SetLevel(SECTIONS)]),
        ("snapshot of level 3", to_level_3),
    ] {
        commands.iter().for_each(|command| drop(cluster.apply(command).expect("it is valid")));
        let bytes = cluster.encode();
        assert_eq!(hex(&bytes), hex(&golden(table)[&0]));
        assert_eq!(decode(&bytes), Ok(Command::Snapshot(Box::new(cluster.clone()))));
    }
}

/// The feature level that introduced a kind of command. Brokers of these levels are in use, and stop at an
/// entry that they cannot read. So a new kind needs a new level: never add one to these arms.
fn first_level_of(command: &Command) -> u8 {
    use Command::*;
    match command {
        Snapshot(_) | Register { .. } | Fence { .. } | Unfence { .. } | Leave { .. } | Drain { .. } => 1,
        CreateTopic { .. } | DeleteTopic { .. } | AlterTopic { .. } | GrowTopic { .. } => 1,
        AlterIsr { .. } | ElectPreferred { .. } | ElectUnclean { .. } | Reassign { .. } => 1,
        ReplicaDamaged { .. } | AllocateProducerIds { .. } | Voters(_) | Leader { .. } | DiskFull { .. } => 1,
        SetLevel(_) | ChangeAccess(_) => 2,
        ChangeGroup { .. } | AddLogs { .. } => 3,
        ChangeSettings(_) => 5,
        ReplaceSettings { .. } => 7,
    }
}

#[test]
fn a_level_has_the_same_kinds_and_sections_as_in_earlier_versions() {
    let later = [Command::SetLevel(SECTIONS), Command::ChangeAccess(AccessChanges(Vec::new()))];
    for command in
        examples().into_iter().chain(later).chain(of_queues(7)).chain([of_settings(), of_entries()])
    {
        assert_eq!(encode(&command, levels::FIRST)[0], first_level_of(&command), "{command:?}");
    }
    // Zeros are an archive of an empty list, and of numbers.
    for (level, last) in [(SECTIONS, 5), (QUEUES, 7), (levels::SCHEMA_IDS, 7), (SETTINGS, 8)] {
        let is_read =
            |section: &u8| decode(&[&[level, 0, *section, 64, 0, 0, 0][..], &[0; 64]].concat()).is_ok();
        assert!((0..=u8::MAX).filter(is_read).eq(1..=last));
    }
}

#[test]
fn an_entry_of_a_newer_version_is_not_skipped() {
    let level = levels::NEWEST + 1;
    assert_eq!(decode(&[level, 1, 0]), Err(DecodeError::Newer { level }));
    assert_eq!(Cluster::decode(&[level, 0, 0]), Err(DecodeError::Newer { level }));
}

#[test]
fn damaged_bytes_are_refused() {
    for command in examples() {
        let bytes = encode(&command, levels::FIRST);
        for len in 0..bytes.len() {
            // A shorter archive may still be valid, because the root is at the end.
            let _ = decode(&bytes[..len]);
        }
        assert_eq!(decode(&[&bytes[..1], &[99], &bytes[2..]].concat()), Err(DecodeError::Malformed));
    }
    assert_eq!(decode(&[1, 5, 2, 0, 0, 0, 7]), Err(DecodeError::Malformed), "7 is no bool");
    assert_eq!(decode(&[1, 2, 0]), Err(DecodeError::Malformed), "too short");
}

/// Returns a number, and the bytes after it.
fn number(bytes: &[u8]) -> (u32, &[u8]) {
    let (number, rest) = bytes.split_first_chunk().expect("a number");
    (u32::from_le_bytes(*number), rest)
}

/// Nodes of two versions in one cluster must agree, also about commands that they refuse. `compat/README.md`
/// describes the files.
#[test]
fn commands_of_earlier_versions_lead_to_the_same_states() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/commands");
    for path in fs::read_dir(folder).expect("a folder").map(|file| file.expect("a file").path()) {
        let recorded = File::open(&path).and_then(zstd::decode_all).expect("a file");
        let (mut rest, mut cluster, mut applied) = (&recorded[..], Cluster::default(), 0);
        while !rest.is_empty() {
            let (length, entry) = number(rest);
            if length == 0 {
                (rest, cluster) = (entry, Cluster::default());
                continue;
            }
            let (entry, checksum) = entry.split_at(length as usize);
            let (expected, next) = number(checksum);
            let command = decode(entry).expect("an entry of an earlier version");
            let before = cluster.clone();
            let result = cluster.apply(&command);
            applied += 1;
            assert!(
                crc32c::crc32c(&cluster.encode()) == expected,
                "{}, entry {applied}: {command:?}\n{result:?}\nfrom {before:?}\nto {cluster:?}",
                path.display()
            );
            rest = next;
        }
        assert!(applied > 1000);
    }
}
