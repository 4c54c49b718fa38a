//! S3 and directories, through the crate `object_store`. The calls run on threads with a low priority, which
//! start with the first call.

mod errors;
mod http;
mod keys;
mod roles;
mod s3;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutPayload};
use ringlog_reactor::{oneshot, run_in_background, threads};
use tokio::runtime::{Builder, Handle};
use tokio::task::AbortHandle;

use self::errors::explain;
use self::keys::Keys;
use self::s3::{S3, headers_of};
use crate::address::{Address, Place};
use crate::bucket::{Bucket, Call, Error, Object};
use crate::limits::{KEYS_READ_EVERY, MAX_THREADS};

type Store = Arc<dyn ObjectStore>;

/// A real object store.
pub struct RealBucket(Arc<Opener>);

struct Opener {
    address: Address,
    key_file: PathBuf,
    /// The store, and when its keys were read.
    opened: Mutex<Option<(Opened, Instant)>>,
}

#[derive(Clone)]
enum Opened {
    S3(Arc<S3>),
    Directory(Store),
}

/// Ends a call that is not awaited any more.
struct Running(AbortHandle);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn runtime() -> Result<&'static Handle, String> {
    static RUNTIME: OnceLock<Result<Handle, String>> = OnceLock::new();
    let start = || {
        let mut builder = Builder::new_current_thread();
        builder.enable_time().max_blocking_threads(MAX_THREADS).thread_name("ringlog-remote");
        let runtime = builder.on_thread_start(run_in_background).build()?;
        let handle = runtime.handle().clone();
        let run = move || {
            run_in_background();
            runtime.block_on(std::future::pending::<()>());
        };
        threads::start("ringlog-remote", run).map(|()| handle)
    };
    let started =
        RUNTIME.get_or_init(|| start().map_err(|error: std::io::Error| format!("no thread: {error}")));
    started.as_ref().map_err(Clone::clone)
}

impl Opener {
    /// Opens the store, and blocks. New keys take effect without a restart.
    fn open(&self) -> Result<Opened, String> {
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((store, _)) = opened.as_ref().filter(|(_, at)| at.elapsed() < KEYS_READ_EVERY) {
            return Ok(store.clone());
        }
        let store = match self.address.place() {
            Place::S3 { bucket, prefix } => match (opened.take(), Keys::read(&self.key_file)?) {
                (Some((Opened::S3(known), _)), keys) if known.keys == keys => Opened::S3(known),
                (_, keys) => Opened::S3(Arc::new(S3::open(&self.address, bucket, prefix, keys)?)),
            },
            Place::Directory(path) if path.is_dir() => {
                let store = LocalFileSystem::new_with_prefix(path).map_err(|error| error.to_string())?;
                Opened::Directory(Arc::new(store.with_fsync(true)))
            }
            Place::Directory(path) => {
                return Err(format!("there is no directory {}; create or mount it", path.display()));
            }
            Place::Simulated(_) => return Err("only a simulation has this store".to_owned()),
        };
        Ok(opened.insert((store, Instant::now())).0.clone())
    }

    /// The store for one call. `content` is that of a PUT.
    async fn store(self: Arc<Self>, content: Option<Vec<Bytes>>) -> Result<Store, String> {
        let prepare = move || {
            let content = content.filter(|_| self.address.directory().is_none());
            self.open().map(|opened| (opened, content.as_deref().map(headers_of)))
        };
        match tokio::task::spawn_blocking(prepare).await.map_err(|error| error.to_string())?? {
            (Opened::S3(s3), headers) => s3.store(headers.unwrap_or_default()).await,
            (Opened::Directory(store), _) => Ok(store),
        }
    }
}

impl RealBucket {
    /// A store that connects at the first call. `key_file` has the keys for S3.
    pub fn new(address: Address, key_file: PathBuf) -> RealBucket {
        RealBucket(Arc::new(Opener { address, key_file, opened: Mutex::default() }))
    }

    /// Runs `work` on the store's threads. `name` is the object that the call is about.
    fn call<T, F>(&self, name: String, work: impl FnOnce(Store, Path) -> F + Send + 'static) -> Call<T>
    where
        T: Send + 'static,
        F: Future<Output = object_store::Result<T>> + Send,
    {
        self.call_with(name, None, work)
    }

    /// As [`RealBucket::call`]. `content` is that of a PUT.
    fn call_with<T, F>(
        &self,
        name: String,
        content: Option<Vec<Bytes>>,
        work: impl FnOnce(Store, Path) -> F + Send + 'static,
    ) -> Call<T>
    where
        T: Send + 'static,
        F: Future<Output = object_store::Result<T>> + Send,
    {
        let store = Arc::clone(&self.0).store(content).boxed();
        let (done, result) = oneshot::channel();
        let work = async move {
            let store = store.await.map_err(Error::Unavailable)?;
            work(store, Path::from(name.as_str())).await.map_err(|error| explain(name, &error))
        };
        let call = async move {
            let task =
                runtime().map_err(Error::Unavailable)?.spawn(work.map(move |outcome| done.send(outcome)));
            let _running = Running(task.abort_handle());
            result.await.unwrap_or_else(|| Err(Error::Unavailable("the call has failed".to_owned())))
        };
        call.boxed_local()
    }
}

impl Bucket for RealBucket {
    fn put(&self, name: String, content: Vec<Bytes>) -> Call<()> {
        self.call_with(name, Some(content.clone()), async |store, path| {
            store.put(&path, PutPayload::from_iter(content)).await.map(drop)
        })
    }

    fn get(&self, name: String, range: Option<Range<u64>>) -> Call<Bytes> {
        self.call(name, async |store, path| match range {
            Some(range) => store.get_range(&path, range).await,
            None => store.get(&path).await?.bytes().await,
        })
    }

    fn list(&self, folder: String, after: String, most: usize) -> Call<Vec<Object>> {
        // A directory is not sorted, so all of it is read.
        let read = if self.0.address.directory().is_some() { usize::MAX } else { most };
        let object = |found: ObjectMeta| Object {
            name: found.location.into(),
            bytes: found.size,
            written_ms: found.last_modified.timestamp_millis(),
        };
        self.call(folder, async move |store, path| {
            let found = if after.is_empty() {
                store.list(Some(&path))
            } else {
                store.list_with_offset(Some(&path), &Path::parse(&after)?)
            };
            let mut all: Vec<Object> = found.take(read).map_ok(object).try_collect().await?;
            all.sort_unstable_by(|one, other| one.name.cmp(&other.name));
            all.truncate(most);
            Ok(all)
        })
    }

    fn folders(&self) -> Call<Vec<String>> {
        self.call(String::new(), async |store, _| {
            Ok(store.list_with_delimiter(None).await?.common_prefixes.into_iter().map(String::from).collect())
        })
    }

    fn delete(&self, names: Vec<String>) -> Call<()> {
        self.call(String::new(), async |store, _| {
            let paths = stream::iter(names).map(|name| Ok(Path::from(name)));
            let mut results = store.delete_stream(paths.boxed());
            while let Some(result) = results.next().await {
                match result {
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(())
        })
    }
}
