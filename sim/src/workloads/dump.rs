//! The dump records every stored batch of every partition, with its leader epoch and checksum. So two disks
//! that should have the same log can be compared exactly.

use std::io::{Error, Result};

use ringlog_protocol::batch::split_batches;
use ringlog_protocol::messages::{Hello, Open, Opened, Position, Subscribe};
use ringlog_protocol::{Body, Frame, Kind, split_frame, try_encode};

use super::frames::Frames;
use crate::context::Context;
use crate::history::{Dump, Event, Place, StoredBatch};

/// The credit of a subscription: more bytes than a run writes to a partition.
const CREDIT_BYTES: u32 = 1 << 30;

/// Dumps the topics of the broker at `address`. That broker runs on the copy `copy` of the disk, and gets no
/// new records.
pub async fn take(context: &Context, address: std::net::SocketAddr, copy: u32) -> Result<()> {
    for topic in context.topics() {
        for partition in 0..topic.partitions {
            let place = Place { topic: topic.made.id, partition };
            let batches = read(address, &topic.made.name, partition).await?;
            context.saw(Event::Dumped(Dump { copy, place, batches }));
        }
    }
    Ok(())
}

async fn read(address: std::net::SocketAddr, topic: &str, partition: u32) -> Result<Vec<StoredBatch>> {
    let mut frames = Frames::connect(address).await?;
    ask(&mut frames, Kind::Hello, 0, &Hello::new("dump", None)).await?;
    let answer = ask(&mut frames, Kind::Open, 0, &Open { topic: topic.to_owned(), partition }).await?;
    let opened = whole(&answer)?;
    let (handle, Opened { start_offset, high_watermark, .. }) =
        (opened.header.handle, opened.message().map_err(Error::other)?);
    let (mut batches, mut next) = (Vec::new(), start_offset);
    if next < high_watermark {
        let subscribe = Subscribe { from: Position::Begin, credit_bytes: CREDIT_BYTES };
        ask(&mut frames, Kind::Subscribe, handle, &subscribe).await?;
    }
    while next < high_watermark {
        let pushed = frames.next().await?;
        for batch in split_batches(whole(&pushed)?.payload) {
            let (header, bytes) = batch.map_err(Error::other)?;
            next = header.next_offset();
            batches.push(StoredBatch {
                base_offset: header.base_offset,
                next_offset: next,
                leader_epoch: header.leader_epoch,
                checksum: crc32c::crc32c(bytes),
            });
        }
    }
    Ok(batches)
}

async fn ask<T: Body>(frames: &mut Frames, kind: Kind, handle: u32, body: &T) -> Result<bytes::Bytes> {
    let answer = frames.ask(try_encode(kind, 1, handle, 0, body).expect("a short message fits")).await?;
    match whole(&answer)?.header.kind {
        Kind::Error => Err(Error::other(format!("{kind:?} was refused"))),
        _ => Ok(answer),
    }
}

fn whole(frame: &[u8]) -> Result<Frame<'_>> {
    let split = split_frame(frame).map_err(Error::other)?;
    split.map(|(frame, _)| frame).ok_or_else(|| Error::other("a frame shorter than its length"))
}
