//! The calls of an object store as all other code makes them: with a deadline, a rate and counters.
//!
//! Invariant: each call returns. A call that never returned would stop the uploads of its partition. Tested
//! by `a_call_that_never_returns_fails_at_its_deadline`.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_reactor::{Workers, sleep, timeout};

use crate::address::{Address, Place};
use crate::bucket::{Bucket, Call, Error, Object};
use crate::limits::{
    CALL_WITHIN, FAILURE_KEPT, MAX_PACK_BYTES, PAGE_NAMES, READ_REPEATS, SLOWEST_BYTES_A_SECOND,
};
use crate::real::RealBucket;
use crate::simulated::SimulatedBucket;

static WORKERS: Workers = Workers::new("ringlog-packs", 4);

/// Runs work on another thread, because it would block a shard.
pub async fn aside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
    WORKERS.run(work).await.map_err(|error| Error::Unavailable(error.to_string()))
}

/// What a shard has asked of the store.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The calls that write, read, list and delete, in this order.
    pub calls: [u64; 4],
    /// The calls that have failed.
    pub failures: u64,
    /// The bytes that were written.
    pub written_bytes: u64,
    /// The bytes that were read.
    pub read_bytes: u64,
}

/// The names of [`Usage::calls`].
pub const CALLS: [&str; 4] = ["put", "get", "list", "delete"];
const PUT: usize = 0;
const GET: usize = 1;
const LIST: usize = 2;
const DELETE: usize = 3;

/// Counts bytes for a rate, and returns how long they have to wait.
pub type Rate = Rc<dyn Fn(usize) -> Duration>;

/// An object store, for one shard.
pub struct Objects {
    address: Address,
    bucket: Box<dyn Bucket>,
    usage: Cell<Usage>,
    /// The rates for writes and for reads.
    rates: RefCell<[Option<Rate>; 2]>,
    /// How often a failed read of a whole object, or a failed listing, is repeated.
    repeats: Cell<u32>,
}

impl Objects {
    /// Opens a store. It connects at the first call. `key_file` has the keys for S3.
    pub fn open(address: &Address, key_file: PathBuf) -> Rc<Objects> {
        let simulated =
            if let Place::Simulated(name) = address.place() { SimulatedBucket::named(name) } else { None };
        let bucket: Box<dyn Bucket> = match simulated {
            Some(bucket) => Box::new(bucket),
            None => Box::new(RealBucket::new(address.clone(), key_file)),
        };
        Rc::new(Objects {
            address: address.clone(),
            bucket,
            usage: Cell::default(),
            rates: RefCell::default(),
            repeats: Cell::default(),
        })
    }

    /// The address of the store.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// The calls and bytes so far.
    pub fn usage(&self) -> Usage {
        self.usage.get()
    }

    /// Limits the writes and the reads of batches.
    pub fn set_rates(&self, rates: [Option<Rate>; 2]) {
        self.rates.replace(rates);
    }

    /// Repeats failed reads of whole objects and failed listings, for a request that has no later round.
    pub fn repeat_failed_reads(&self) {
        self.repeats.set(READ_REPEATS);
    }

    async fn read<T>(&self, kind: usize, bytes: u64, begin: &dyn Fn() -> Call<T>) -> Result<T, Error> {
        let mut left = self.repeats.get();
        loop {
            match self.call(kind, bytes, begin()).await {
                Err(Error::Unavailable(_)) if left > 0 => left -= 1,
                outcome => return outcome,
            }
            sleep(FAILURE_KEPT).await;
        }
    }

    fn count(&self, change: impl FnOnce(&mut Usage)) {
        let mut usage = self.usage.get();
        change(&mut usage);
        self.usage.set(usage);
    }

    /// Waits until the rate of writes allows this many bytes of a segment.
    pub async fn pace_upload(&self, bytes: usize) {
        self.pace(PUT, bytes).await;
    }

    async fn pace(&self, kind: usize, bytes: usize) {
        let wait = self.rates.borrow()[kind].as_ref().map(|rate| rate(bytes));
        if let Some(wait) = wait {
            sleep(wait).await;
        }
    }

    /// Counts a call, and gives it a deadline. `bytes` is the most that it transfers.
    async fn call<T>(&self, kind: usize, bytes: u64, call: Call<T>) -> Result<T, Error> {
        let within = CALL_WITHIN + Duration::from_secs(bytes / SLOWEST_BYTES_A_SECOND);
        let late =
            |_| Err(Error::Unavailable(format!("the store has not answered within {} s", within.as_secs())));
        let result = timeout(within, call).await.unwrap_or_else(late);
        self.count(|usage| usage.calls[kind] += 1);
        self.count(|usage| usage.failures += u64::from(matches!(result, Err(Error::Unavailable(_)))));
        result
    }

    /// Writes an object. After an error, it may exist or appear later.
    pub async fn put(&self, name: String, content: Vec<Bytes>) -> Result<(), Error> {
        let bytes = content.iter().map(|chunk| chunk.len() as u64).sum();
        self.call(PUT, bytes, self.bucket.put(name, content)).await?;
        self.count(|usage| usage.written_bytes += bytes);
        Ok(())
    }

    /// Reads a whole object that has about this many bytes.
    pub async fn get(&self, name: &str, bytes: u64) -> Result<Bytes, Error> {
        let begin = || self.bucket.get(name.to_owned(), None);
        let content = self.read(GET, bytes.min(MAX_PACK_BYTES as u64), &begin).await?;
        self.count(|usage| usage.read_bytes += content.len() as u64);
        Ok(content)
    }

    /// Reads a range that the object has.
    pub async fn get_range(&self, name: &str, range: Range<u64>) -> Result<Bytes, Error> {
        let wanted = range.end - range.start;
        self.pace(GET, wanted as usize).await;
        let content = self.call(GET, wanted, self.bucket.get(name.to_owned(), Some(range))).await?;
        self.count(|usage| usage.read_bytes += content.len() as u64);
        match content.len() as u64 {
            found if found == wanted => Ok(content),
            found => Err(Error::Unavailable(format!("it has sent {found} of {wanted} bytes of {name}"))),
        }
    }

    /// The first `most` objects in a folder and its subfolders with names greater than `after`, sorted.
    pub async fn list(&self, folder: &str, after: &str, most: usize) -> Result<Vec<Object>, Error> {
        // The deadline counts 512 bytes for each name, which also covers a round trip for each page.
        let begin = || self.bucket.list(folder.to_owned(), after.to_owned(), most);
        let mut found = self.read(LIST, 512 * most as u64, &begin).await?;
        if found.iter().any(|object| object.name.as_str() <= after) {
            let why = "the store ignores `start-after` in listings, so Ringlog cannot find its objects there";
            return Err(Error::Unavailable(why.to_owned()));
        }
        if !found.is_sorted_by_key(|object| &object.name) {
            found.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        }
        Ok(found)
    }

    /// All objects in a folder and its subfolders with names greater than `after`, sorted.
    pub async fn list_all(&self, folder: &str, after: &str) -> Result<Vec<Object>, Error> {
        let mut all: Vec<Object> = Vec::new();
        loop {
            let page = self.list(folder, all.last().map_or(after, |last| &last.name), PAGE_NAMES).await?;
            let is_last = page.len() < PAGE_NAMES;
            all.extend(page);
            if is_last {
                return Ok(all);
            }
        }
    }

    /// The names of the folders directly below the address, in any order.
    pub async fn folders(&self) -> Result<Vec<String>, Error> {
        self.read(LIST, 0, &|| self.bucket.folders()).await
    }

    /// Deletes objects. Only the collector deletes any that have records.
    pub(crate) async fn delete(&self, names: Vec<String>) -> Result<(), Error> {
        self.call(DELETE, names.len() as u64 * SLOWEST_BYTES_A_SECOND / 4, self.bucket.delete(names)).await
    }
}
