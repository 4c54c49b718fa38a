//! Requests of earlier clients get the same answers, except for texts and random numbers.

use ringlog_protocol::batch::split_batches;
use ringlog_protocol::messages::*;
use ringlog_protocol::{Body, Frame, FrameHeader, Kind, encode, split_frame};
use rkyv::rancor::Error;
use serde::Deserialize;

use super::super::helpers::Broker;
use super::super::wire::{Answer, Wire};
use super::{answers, data_of};

/// A request and its answers, in hexadecimal digits.
#[derive(Deserialize)]
pub struct Recorded {
    request: String,
    answers: Vec<String>,
}

/// The reply to `Metadata` in version 1. Later fields are before these.
#[derive(Debug, rkyv::Archive, rkyv::Serialize, rkyv::Deserialize)]
struct FirstMetadataReply {
    shards: u32,
    topics: Vec<TopicMetadata>,
    unknown: Vec<String>,
}

fn bytes_of(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// The content of an answer, without what is different in each run. `version` is that of the protocol.
fn content(header: FrameHeader, body: &[u8], payload: &[u8], version: u16) -> String {
    let frame = Frame { header, body, payload };
    let text = match header.kind {
        Kind::Welcome => format!("{:?}", Welcome { broker: String::new(), node: 0, ..message(&frame) }),
        Kind::Error => {
            let ErrorReply { code, retryable, .. } = message(&frame);
            format!("error {code}, {retryable}")
        }
        Kind::MetadataReply if version == 1 => {
            let mut reply = rkyv::from_bytes::<FirstMetadataReply, Error>(body).expect("a sound body");
            reply.topics.iter_mut().for_each(forget_leaders);
            format!("{reply:?}")
        }
        Kind::MetadataReply => {
            let mut reply: MetadataReply = message(&frame);
            reply.nodes.iter_mut().for_each(|node| node.address.clear());
            reply.topics.iter_mut().for_each(forget_leaders);
            format!("{reply:?}")
        }
        Kind::DescribeClusterReply => {
            let mut reply: DescribeClusterReply = message(&frame);
            for node in &mut reply.nodes {
                *node = ClusterNode { address: String::new(), leads: 0, replicas: 0, ..node.clone() };
            }
            format!("{reply:?}")
        }
        Kind::TransactionReply => format!("{:?}", TransactionReply { producer: 0, ..message(&frame) }),
        Kind::CreateTopicReply => {
            let mut reply: CreateTopicReply = message(&frame);
            forget_leaders(&mut reply.topic);
            format!("{reply:?}")
        }
        Kind::ChangeClusterReply => text::<ChangeClusterReply>(&frame),
        Kind::DescribeReplicasReply => text::<DescribeReplicasReply>(&frame),
        Kind::GroupReply => text::<GroupReply>(&frame),
        Kind::Opened if version == 1 => text::<FirstOpened>(&frame),
        Kind::Opened => text::<Opened>(&frame),
        Kind::Produced => text::<Produced>(&frame),
        Kind::Fetched => text::<Fetched>(&frame),
        Kind::Subscribed => text::<Subscribed>(&frame),
        Kind::Delivery => text::<Delivery>(&frame),
        // A record that was acknowledged in memory may be readable only later.
        Kind::ListOffsetsReply => format!("{:?}", ListOffsetsReply { high_watermark: 0, ..message(&frame) }),
        Kind::Resumed => text::<Resumed>(&frame),
        _ => text::<()>(&frame),
    };
    let batches = split_batches(payload).map(|batch| {
        let (batch, bytes) = batch.expect("a sound batch");
        // The leader's epoch is the only part that a broker of today may choose differently.
        (batch.base_offset, bytes[16..].to_vec())
    });
    format!("{:?} for request {}: {text} {:?}", header.kind, header.request, batches.collect::<Vec<_>>())
}

/// A broker without a cluster was node 0 in version 1, and is node 1 now.
fn forget_leaders(topic: &mut TopicMetadata) {
    topic.partitions.iter_mut().for_each(|partition| (partition.leader, partition.leader_epoch) = (0, 0));
}

fn message<T: Body>(frame: &Frame<'_>) -> T {
    frame.message().expect("a sound body")
}

fn text<T: Body + std::fmt::Debug>(frame: &Frame<'_>) -> String {
    format!("{:?}", message::<T>(frame))
}

/// Waits until the record at `offset` can be read. If it was acknowledged in memory, that takes a moment.
fn wait_for(broker: &Broker, offset: i64) {
    let mut wire = Wire::greeted(broker.address);
    let handle = wire.open("frames", 0);
    let ask = encode(Kind::ListOffsets, 2, handle, 0, &ListOffsets { at: Position::End });
    let mut end = 0;
    while end <= offset {
        wire.send(&ask);
        end = wire.receive().message::<ListOffsetsReply>(Kind::ListOffsetsReply).offset;
    }
}

#[test]
fn requests_for_earlier_versions_get_the_same_answers() {
    let mut differences = Vec::new();
    for version in answers() {
        let data = data_of(&version.version);
        let broker = Broker::start(data.path());
        // In the recording, the commands ran before the frames, so their topics are created first.
        for creation in version.commands.iter().filter_map(super::commands::Recorded::creation) {
            broker.run(&creation);
        }
        let (mut wire, mut protocol) = (None, 0);
        for Recorded { request, answers } in &version.frames {
            let request = bytes_of(request);
            let (asked, _) = split_frame(&request).expect("a sound frame").expect("a whole frame");
            let kind = asked.header.kind;
            if kind == Kind::Hello {
                wire = Some(Wire::connect(broker.address));
            }
            let wire: &mut Wire = wire.as_mut().expect("a hello comes first");
            wire.send(&request);
            for old in answers {
                let old = bytes_of(old);
                let (old, _) = split_frame(&old).expect("a sound frame").expect("a whole frame");
                let Answer::Frame { header, body, payload } = wire.receive() else {
                    panic!("{}: the broker closed the connection after {kind:?}", version.version);
                };
                if old.header.kind == Kind::Welcome {
                    protocol = message::<Welcome>(&old).version;
                }
                if header.kind == Kind::Produced {
                    let Produced { base_offset, .. } = message(&Frame { header, body: &body, payload: &[] });
                    wait_for(&broker, base_offset);
                }
                let new = content(header, &body, &payload, protocol);
                let old = content(old.header, old.body, old.payload, protocol);
                if new != old {
                    differences.push(format!("{}, {kind:?}:\n  {old}\n  {new}", version.version));
                }
                if header.kind == Kind::Error {
                    // Nothing comes after a refusal.
                    break;
                }
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
