//! Corrupt and random bytes in both files.

use ringlog_reactor_sim::Simulation;

use super::cluster_file::{CLUSTER_FILE, ClusterFile};
use super::copied_file::CopiedFile;
use super::error::MetadataError;
use super::hosted_topic::HostedTopic;
use super::node_file::{NODE_FILE, NodeFile, ReadNode};
use super::random_id::RandomId;
use super::topic::Topic;

fn topic() -> Topic {
    Topic { id: 1, name: "orders".into(), partitions: 3, config: Default::default() }
}

/// Creates both files on a core, because random ids need one.
fn files() -> (NodeFile, ClusterFile) {
    Simulation::new(1).run(async {
        let cluster = ClusterFile { topics: vec![topic()], ..ClusterFile::new(RandomId::draw()) };
        let node = NodeFile {
            hosted: vec![HostedTopic::of(&topic())],
            generation: 7,
            shards: 2,
            ..NodeFile::new(cluster.cluster)
        };
        (node, cluster)
    })
}

#[test]
fn what_is_written_is_read() {
    let (node, cluster) = files();
    assert_eq!(NodeFile::decode(&NODE_FILE.encode(&node)).unwrap(), ReadNode::Today(node));
    assert_eq!(ClusterFile::decode(&CLUSTER_FILE.encode(&cluster)).unwrap(), cluster);
}

#[test]
fn every_flipped_byte_is_seen() {
    let (node, cluster) = files();
    no_change_is_read(&NODE_FILE.encode(&node), |file| NodeFile::decode(file).is_ok());
    no_change_is_read(&CLUSTER_FILE.encode(&cluster), |file| ClusterFile::decode(file).is_ok());
}

fn no_change_is_read(good: &[u8], is_read: impl Fn(&[u8]) -> bool) {
    assert!(is_read(good));
    for at in 0..good.len() {
        let mut bad = good.to_vec();
        bad[at] ^= 0x11;
        assert!(!is_read(&bad), "a flip at {at} went through");
    }
    assert!((0..good.len()).all(|cut| !is_read(&good[..cut])), "a cut went through");
}

#[test]
fn settings_that_are_not_known_are_refused_and_not_replaced() {
    let (mut node, mut cluster) = files();
    let setting = ("retention.hours".to_owned(), "8".to_owned());
    node.hosted[0].config.extend([setting.clone()]);
    cluster.topics[0].config.extend([setting]);
    let refused = [
        NodeFile::decode(&NODE_FILE.encode(&node)).map(drop).unwrap_err(),
        ClusterFile::decode(&CLUSTER_FILE.encode(&cluster)).map(drop).unwrap_err(),
    ];
    for refused in refused {
        assert!(matches!(&refused, MetadataError::Settings { topic, .. } if topic == "orders"), "{refused}");
    }
}

#[test]
fn partitions_and_generations_that_cannot_be_are_damage() {
    let (node, _) = files();
    let mut wrong = [node.clone(), node];
    wrong[0].hosted[0].partitions = vec![(0, u32::MAX)];
    wrong[1].generation = u64::MAX;
    for node in wrong {
        let refused = NodeFile::decode(&NODE_FILE.encode(&node)).unwrap_err();
        assert!(matches!(refused, MetadataError::Damaged { file: "metadata", .. }), "{refused}");
    }
}

#[test]
fn a_newer_format_says_so() {
    let newer = |file: &CopiedFile| format!("ringlog-{} 99 crc32c=00000000\n{{}}", file.name());
    let refused = [
        NodeFile::decode(newer(&NODE_FILE).as_bytes()).map(drop),
        ClusterFile::decode(newer(&CLUSTER_FILE).as_bytes()).map(drop),
    ];
    for refused in refused {
        assert!(matches!(refused, Err(MetadataError::NewerFormat { found: 99, .. })), "{refused:?}");
    }
}

/// Corrects the checksum of a file.
fn mend(file: &mut Vec<u8>, kind: &CopiedFile) {
    let Some(end) = file.iter().position(|byte| *byte == b'\n') else { return };
    let json = file.split_off(end + 1);
    let format = file.split(|byte| *byte == b' ').nth(1).and_then(|word| std::str::from_utf8(word).ok());
    let format: u32 = format.and_then(|word| word.parse().ok()).unwrap_or(kind.format);
    let line = format!("ringlog-{} {format} crc32c={:08x}\n", kind.name(), crc32c::crc32c(&json));
    *file = [line.as_bytes(), &json].concat();
}

#[test]
fn fuzz_metadata() {
    // A topic takes several hundred bytes of memory, but an empty map in JSON only two bytes.
    let target = ringlog_fuzz::Target::new("metadata").corpus(env!("CARGO_MANIFEST_DIR"));
    target.mending(|file| mend(file, &NODE_FILE)).allowing(64 << 10, 256).run(|file| {
        match NodeFile::decode(file).map_err(|error| error.to_string())? {
            ReadNode::Today(node) => {
                let again = NodeFile::decode(&NODE_FILE.encode(&node));
                assert_eq!(again.ok(), Some(ReadNode::Today(node)));
            }
            // Old formats are never written.
            ReadNode::Old(_) => {}
        }
        Ok(())
    });
}

#[test]
fn fuzz_cluster() {
    let target = ringlog_fuzz::Target::new("cluster").corpus(env!("CARGO_MANIFEST_DIR"));
    target.mending(|file| mend(file, &CLUSTER_FILE)).allowing(64 << 10, 256).run(|file| {
        let read = ClusterFile::decode(file).map_err(|error| error.to_string())?;
        assert_eq!(ClusterFile::decode(&CLUSTER_FILE.encode(&read)).ok().as_ref(), Some(&read));
        Ok(())
    });
}
