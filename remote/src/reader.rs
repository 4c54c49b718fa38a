//! Reads remote segments for consumers, with a bounded cache in memory.
//!
//! Invariants:
//! - The batches that are cached or on their way have at most about [`MAX_CACHED_BYTES`]. Nothing
//!   here is shared with local reads, so a store that hangs delays none of those.
//! - A reader never gets "out of range" for an object that is missing: that would reset its offset.
//!
//! Tested by `many_readers_get_their_records_and_little_else_is_fetched` and
//! `a_missing_or_damaged_segment_is_named_and_the_others_are_read`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, now, sleep, spawn};
use ringlog_storage::{
    AbortedTransaction, PartitionId, ReadBatches, ReadError, RemotePart, RemoteRead, RemoteReader,
};

use crate::bucket::Error;
use crate::homes;
use crate::limits::{
    BLOCK_BYTES, CACHED_IDLE, FAILURE_KEPT, FAULT_SHOWN, MAX_CACHED_BYTES, MAX_CACHED_INDEXES,
    MAX_RANGE_BYTES, NEAR_NAMES, READS_FAIL_FOR,
};
use crate::names::{Folder, Listed, SegmentName};
use crate::objects::Objects;
use crate::pack::{Batch, Footer, read_blocks};
use crate::segments::{EARLIEST, Found, LATEST, Walk, choose, gap, list};

/// How often a reader looks for room in the cache.
const ROOM_CHECKED_EVERY: Duration = Duration::from_millis(10);

/// The reader of a shard. Clones share the cache.
#[derive(Clone)]
pub struct Reader(Rc<Cache>);

struct Cache {
    objects: Rc<Objects>,
    /// The loads, by the log and the offset that was asked for.
    loads: RefCell<BTreeMap<(PartitionId, i64), Rc<Load>>>,
    /// When each log was last read. With more logs, each range is smaller.
    readers: RefCell<BTreeMap<PartitionId, Instant>>,
    listings: RefCell<BTreeMap<Folder, Rc<Vec<Listed<SegmentName>>>>>,
    footers: RefCell<BTreeMap<String, Rc<Footer>>>,
    /// The last object that was missing or corrupt, and when.
    fault: RefCell<Option<(Error, Instant)>>,
    /// Why the last read has failed, and the times of the first and the last failure since one has worked.
    failure: RefCell<Option<(Error, Range<Instant>)>>,
}

/// One range of a segment that is being read, or has been read.
struct Load {
    /// The branch of the range's first offset.
    folder: Folder,
    result: Shared<LocalBoxFuture<'static, Result<Rc<Run>, Error>>>,
    /// The offset after the range, as soon as the footer is read.
    end: Rc<Cell<Option<i64>>>,
    bytes: usize,
    used_at: Cell<Instant>,
    /// A reader has got the last batch of the range.
    is_read: Cell<bool>,
}

struct Run {
    batches: Vec<Batch>,
    aborted: Arc<Vec<AbortedTransaction>>,
}

/// The branch with an offset, and its offsets from there on.
fn span_of(id: PartitionId, part: &RemotePart, offset: i64) -> Option<(Folder, Range<i64>)> {
    let (branch, offsets) = part.spans().find(|(_, offsets)| offsets.contains(&offset))?;
    Some((Folder::of(branch, id), offset..offsets.end))
}

fn keep<K: Ord, V>(cache: &RefCell<BTreeMap<K, Rc<V>>>, key: K, value: V) -> Rc<V> {
    let mut cache = cache.borrow_mut();
    if cache.len() >= MAX_CACHED_INDEXES {
        cache.clear();
    }
    Rc::clone(cache.entry(key).insert_entry(Rc::new(value)).get())
}

impl Cache {
    /// Finds the segment with the first of these offsets.
    async fn locate(
        &self,
        folder: Folder,
        offsets: Range<i64>,
        is_restored: bool,
    ) -> Result<(Found, Rc<Footer>), Error> {
        let choose =
            |listed: &[_]| choose(listed, offsets.clone(), if is_restored { EARLIEST } else { LATEST });
        let known = self.listings.borrow().get(&folder).and_then(|listed| choose(listed));
        if let Some(found) = known {
            match self.footer(&found).await {
                // The collector may have deleted one of two segments that overlap.
                Err(Error::Missing(_)) => {}
                footer => return Ok((found, footer?)),
            }
        }
        let listed =
            keep(&self.listings, folder, list(&self.objects, folder, offsets.start, NEAR_NAMES).await?);
        let Some(found) = choose(&listed) else {
            // A directory that is not mounted looks empty. That is an outage, and not a loss of data.
            homes::find(&self.objects, folder.home).await?;
            return Err(gap(folder, &listed, offsets).0);
        };
        Ok((found.clone(), self.footer(&found).await?))
    }

    async fn footer(&self, found: &Found) -> Result<Rc<Footer>, Error> {
        let name = found.segment.name.to_string();
        let known = self.footers.borrow().get(&name).cloned();
        match known {
            Some(footer) => Ok(footer),
            None => Ok(keep(&self.footers, name, found.footer(&self.objects).await?)),
        }
    }

    /// Reads about `bytes` from the first of these offsets on.
    async fn fetch(
        self: &Rc<Self>,
        (folder, offsets): (Folder, Range<i64>),
        bytes: usize,
        is_restored: bool,
        end: &Cell<Option<i64>>,
    ) -> Result<Run, Error> {
        let (found, footer) = self.locate(folder, offsets.clone(), is_restored).await?;
        let later =
            &footer.blocks[footer.blocks.partition_point(|block| block.offsets.end <= found.offsets.start)..];
        let mut last_byte = later[0].bytes.end.max(later[0].bytes.start + bytes as u64);
        if later[later.len() - 1].bytes.end <= last_byte + bytes as u64 / 8 {
            // A small rest is not worth a request of its own.
            last_byte = u64::MAX;
        }
        let wanted = later
            .iter()
            .take_while(|block| block.bytes.end <= last_byte && block.offsets.start < found.offsets.end);
        let blocks = Vec::from_iter(wanted.cloned());
        let name = found.segment.name.to_string();
        end.set(blocks.last().map(|last| last.offsets.end.min(found.offsets.end)));
        let middle = &footer.blocks[footer.blocks.len() / 2];
        let next = found.offsets.end..offsets.end;
        if blocks.iter().any(|block| block.bytes == middle.bytes)
            && end.get() < Some(next.start)
            && !next.is_empty()
        {
            // Without the next footer, the ranges after this segment would wait for one more request.
            reached("next footer read ahead");
            let cache = Rc::clone(self);
            spawn(async move { drop(cache.locate(folder, next, is_restored).await) }).detach();
        }
        let read = read_blocks(&self.objects, &name, blocks, is_restored).await;
        if let Err(error) = &read {
            // Forgets what is cached about the object, because an operator may put it back.
            self.listings.borrow_mut().remove(&folder);
            self.footers.borrow_mut().remove(&name);
            if matches!(error, Error::Missing(_)) {
                homes::find(&self.objects, folder.home).await?;
            }
        }
        let batches =
            read?.into_iter().flatten().filter(|(header, _)| header.base_offset < found.offsets.end);
        Ok(Run { batches: batches.collect(), aborted: Arc::clone(&footer.aborted) })
    }

    /// Remembers how a load has ended, for [`Reader::fault`].
    fn note(&self, error: Option<&Error>) {
        let first = self.failure.take().map_or_else(now, |(_, times)| times.start);
        match error.cloned() {
            Some(error @ (Error::Missing(_) | Error::Damaged(..))) => {
                drop(self.fault.replace(Some((error, now()))))
            }
            Some(error) => drop(self.failure.replace(Some((error, first..now())))),
            None => {}
        }
    }

    /// The load that has an offset, or is about to.
    fn load_with(&self, id: PartitionId, folder: Folder, offset: i64) -> Option<Rc<Load>> {
        let has_it = |((_, from), load): &(&(PartitionId, i64), &Rc<Load>)| match load.result.peek() {
            _ if load.folder != folder => false,
            Some(Err(_)) => *from == offset && load.used_at.get().elapsed() < FAILURE_KEPT,
            _ => *from == offset || load.end.get().is_some_and(|end| offset < end),
        };
        self.loads
            .borrow()
            .range((id, i64::MIN)..=(id, offset))
            .rev()
            .find(has_it)
            .map(|(_, load)| Rc::clone(load))
    }

    /// The size of the next range. Each reader has the one that it reads, and the next two.
    fn range_bytes(&self) -> usize {
        let mut readers = self.readers.borrow_mut();
        readers.retain(|_, at| at.elapsed() < CACHED_IDLE);
        (MAX_CACHED_BYTES / 3 / readers.len().max(1)).clamp(BLOCK_BYTES, MAX_RANGE_BYTES)
    }

    /// Drops loads until `bytes` fit. Returns false if readers need too many of them.
    fn make_room(&self, bytes: usize) -> bool {
        let mut loads = self.loads.borrow_mut();
        let mut used: usize = loads.values().map(|load| load.bytes).sum();
        loads.retain(|_, load| {
            let is_spare = load.is_read.get() || load.used_at.get().elapsed() > CACHED_IDLE;
            let goes = used + bytes > MAX_CACHED_BYTES
                && load.result.peek().is_some_and(|result| is_spare || result.is_err());
            used -= if goes { load.bytes } else { 0 };
            !goes
        });
        used + bytes <= MAX_CACHED_BYTES
    }

    /// Begins to load a range. The load continues even if its reader stops waiting. `None`: there is no room.
    fn begin(
        self: &Rc<Self>,
        id: PartitionId,
        span: (Folder, Range<i64>),
        is_restored: bool,
        bytes: usize,
    ) -> Option<Rc<Load>> {
        if !self.make_room(bytes) {
            reached("remote reader waits for room");
            return None;
        }
        let folder = span.0;
        let offset = span.1.start;
        let end = Rc::<Cell<_>>::default();
        let cache = Rc::downgrade(self);
        let known_end = Rc::clone(&end);
        let fetch = async move {
            let cache =
                cache.upgrade().ok_or_else(|| Error::Unavailable("it has another address now".to_owned()))?;
            let run = cache.fetch(span, bytes, is_restored, &known_end).await;
            cache.loads.borrow().get(&(id, offset)).inspect(|load| load.used_at.set(now()));
            cache.note(run.as_ref().err());
            run.map(Rc::new)
        };
        let result = fetch.boxed_local().shared();
        spawn(result.clone().map(drop)).detach();
        let load = Rc::new(Load { folder, result, end, bytes, used_at: now().into(), is_read: false.into() });
        self.loads.borrow_mut().insert((id, offset), Rc::clone(&load));
        Some(load)
    }

    /// Begins the two loads after `last`, as far as their first offsets are known and below `until`.
    fn read_ahead(self: &Rc<Self>, id: PartitionId, part: &RemotePart, mut last: Rc<Load>, until: i64) {
        for _ in 0..2 {
            let ahead = last.end.get().filter(|end| *end < until).and_then(|end| span_of(id, part, end));
            let Some((folder, next)) = ahead else { break };
            let bytes = self.range_bytes().min(4 * last.bytes);
            let begin = || self.begin(id, (folder, next.clone()), next.start < part.restored_end, bytes);
            let Some(further) = self.load_with(id, folder, next.start).or_else(begin) else { break };
            last = further;
        }
    }

    async fn read(
        self: Rc<Self>,
        id: PartitionId,
        part: RemotePart,
        offsets: Range<i64>,
        max_bytes: usize,
    ) -> Result<ReadBatches, Error> {
        let span = span_of(id, &part, offsets.start)
            .ok_or_else(|| Error::Missing(format!("offset {}", offsets.start)))?;
        self.readers.borrow_mut().insert(id, now());
        let load = loop {
            // Many reads want only a few records, so the first range is small.
            let first = || {
                self.begin(
                    id,
                    span.clone(),
                    offsets.start < part.restored_end,
                    max_bytes.clamp(BLOCK_BYTES, self.range_bytes()),
                )
            };
            match self.load_with(id, span.0, offsets.start).or_else(first) {
                Some(load) => break load,
                None => sleep(ROOM_CHECKED_EVERY).await,
            }
        };
        let read_ahead = || {
            if max_bytes > 1 {
                self.read_ahead(id, &part, Rc::clone(&load), offsets.end);
            }
        };
        read_ahead();
        let run = load.result.clone().await?;
        load.used_at.set(now());
        let read = run.slice(offsets.start..offsets.end.min(span.1.end), max_bytes);
        load.is_read.set(load.end.get().is_some_and(|end| read.next_offset >= end.min(offsets.end)));
        // The end of a new load was not known above, and a reader that takes it whole does not come back to
        // it.
        if load.is_read.get() {
            read_ahead();
        }
        assert!(read.next_offset > offsets.start, "a load has the offset that it was found by");
        Ok(read)
    }

    async fn find_time(
        self: Rc<Self>,
        id: PartitionId,
        part: RemotePart,
        until: i64,
        time_ms: i64,
    ) -> Result<Option<(i64, i64)>, Error> {
        homes::find(&self.objects, part.last_branch().home).await?;
        let mut walk = Walk::new(&self.objects, id, &part, 0);
        while let Some(found) = walk.next().await?.filter(|found| found.offsets.start < until) {
            if found.segment.name.newest_ms < time_ms {
                continue;
            }
            let footer = self.footer(&found).await?;
            let wanted = found.offsets.start..found.offsets.end.min(until);
            let overlaps = |from: i64, end: i64| from < wanted.end && end > wanted.start;
            for block in footer
                .blocks
                .iter()
                .filter(|one| one.newest_ms >= time_ms && overlaps(one.offsets.start, one.offsets.end))
            {
                let read =
                    read_blocks(&self.objects, &found.segment.name.to_string(), vec![block.clone()], false)
                        .await?;
                let mut headers = read.iter().flatten().map(|(header, _)| header);
                if let Some(first) = headers
                    .find(|one| one.max_timestamp >= time_ms && overlaps(one.base_offset, one.next_offset()))
                {
                    return Ok(Some((first.base_offset.max(wanted.start), first.max_timestamp)));
                }
            }
        }
        Ok(None)
    }
}

impl Run {
    /// The batches with these offsets, in at most `max_bytes`, and at least one.
    fn slice(&self, offsets: Range<i64>, max_bytes: usize) -> ReadBatches {
        let mut read = ReadBatches { aborted: Some(Arc::clone(&self.aborted)), ..ReadBatches::default() };
        let first = self.batches.partition_point(|(header, _)| header.next_offset() <= offsets.start);
        for (header, batch) in self.batches[first..].iter().take(ringlog_storage::limits::MAX_READ_SLICES) {
            if header.base_offset >= offsets.end || read.bytes > 0 && read.bytes + batch.len() > max_bytes {
                break;
            }
            read.push(batch.clone(), header.next_offset());
        }
        read
    }
}

fn for_reader(offset: i64, error: Error) -> ReadError {
    match error {
        Error::Unavailable(why) => ReadError::Unavailable(why),
        lasting => ReadError::Corrupt { offset, reason: format!("{lasting}; see `ringlog remote check`") },
    }
}

impl Reader {
    /// A reader with an empty cache.
    pub fn new(objects: &Rc<Objects>) -> Reader {
        Reader(Rc::new(Cache {
            objects: Rc::clone(objects),
            loads: Default::default(),
            readers: Default::default(),
            listings: Default::default(),
            footers: Default::default(),
            fault: Default::default(),
            failure: Default::default(),
        }))
    }

    /// What a consumer has lately found missing or corrupt, or why its reads keep failing.
    pub fn fault(&self) -> Option<Error> {
        self.0.failure.borrow_mut().take_if(|(_, times)| times.end.elapsed() > 6 * READS_FAIL_FOR);
        let lasting =
            self.0.failure.borrow().clone().filter(|(_, times)| times.end - times.start >= READS_FAIL_FOR);
        let fault = self.0.fault.borrow().clone().filter(|(_, at)| at.elapsed() < FAULT_SHOWN);
        fault.map(|(error, _)| error).or(lasting.map(|(error, _)| error))
    }

    /// Frees the batches that no reader has wanted for a while.
    pub fn rest(&self) {
        let is_needed =
            |load: &Load| load.result.peek().is_none() || load.used_at.get().elapsed() < 6 * CACHED_IDLE;
        self.0.loads.borrow_mut().retain(|_, load| is_needed(load));
    }
}

impl RemoteReader for Reader {
    fn read(
        &self,
        id: PartitionId,
        part: RemotePart,
        offsets: Range<i64>,
        max_bytes: usize,
    ) -> RemoteRead<ReadBatches> {
        let offset = offsets.start;
        let read = Rc::clone(&self.0).read(id, part, offsets, max_bytes);
        Box::pin(read.map(move |read| read.map_err(|error| for_reader(offset, error))))
    }

    fn find_time(
        &self,
        id: PartitionId,
        part: RemotePart,
        until: i64,
        time_ms: i64,
    ) -> RemoteRead<Option<(i64, i64)>> {
        let start = part.start;
        let found = Rc::clone(&self.0).find_time(id, part, until, time_ms);
        Box::pin(found.map(move |found| found.map_err(|error| for_reader(start, error))))
    }
}
