//! S3 and directories, through the crate `object_store`. The calls run on threads with a low priority, which
//! start with the first call.

mod http;
mod keys;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutPayload, RetryConfig};
use ringlog_reactor::{oneshot, run_in_background, threads};
use ringlog_security::tls::Authorities;
use tokio::runtime::{Builder, Handle};
use tokio::task::AbortHandle;

use self::http::Http;
use self::keys::Keys;
use crate::address::{Address, Place};
use crate::bucket::{Bucket, Call, Error, Object};
use crate::limits::{CALL_WITHIN, KEYS_READ_EVERY, MAX_THREADS};

type Store = Arc<dyn ObjectStore>;

/// A real object store.
pub struct RealBucket(Arc<Opener>);

struct Opener {
    address: Address,
    key_file: PathBuf,
    /// The keys with which the store was opened, and when they were read.
    opened: Mutex<Option<(Store, Keys, Instant)>>,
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
    fn open(&self) -> Result<Store, String> {
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((store, ..)) = opened.as_ref().filter(|(.., at)| at.elapsed() < KEYS_READ_EVERY) {
            return Ok(Arc::clone(store));
        }
        let (store, keys) = match self.address.place() {
            Place::S3 { bucket, prefix } => match (opened.take(), Keys::read(&self.key_file)?) {
                (Some((store, known, _)), keys) if known == keys => (store, keys),
                (_, keys) => (self.open_s3(bucket, prefix, keys.clone())?, keys),
            },
            Place::Directory(path) if path.is_dir() => {
                let store = LocalFileSystem::new_with_prefix(path).map_err(|error| error.to_string())?;
                (Arc::new(store.with_fsync(true)) as Store, Keys::default())
            }
            Place::Directory(path) => {
                return Err(format!("there is no directory {}; create or mount it", path.display()));
            }
            Place::Simulated(_) => return Err("only a simulation has this store".to_owned()),
        };
        Ok(Arc::clone(&opened.insert((store, keys, Instant::now())).0))
    }

    fn open_s3(&self, bucket: &str, prefix: &str, keys: Keys) -> Result<Store, String> {
        let Address { endpoint, region, .. } = &self.address;
        let trusted = match &keys.authorities {
            _ if endpoint.starts_with("http:") => None,
            Some(file) => {
                let pem = std::fs::read(file).map_err(|error| format!("{file} cannot be read: {error}"))?;
                Some(Authorities::from_pem(&pem).map_err(|error| format!("{file}: {error}"))?)
            }
            None => Some(Authorities::of_system(drop).map_err(|error| format!("{error}, or set ca_bundle"))?),
        };
        let retry = RetryConfig { max_retries: 3, retry_timeout: CALL_WITHIN / 2, ..RetryConfig::default() };
        let region = Some(region.clone()).filter(|region| !region.is_empty()).or(keys.region);
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(region.unwrap_or_else(|| "us-east-1".to_owned()))
            .with_http_connector(Http::new(trusted.as_ref()))
            .with_allow_http(true)
            // Not all stores have the request that deletes many objects.
            .with_disable_bulk_delete(true)
            .with_retry(retry);
        if !endpoint.is_empty() {
            builder = builder.with_endpoint(endpoint);
        }
        if let Some((id, secret)) = keys.pair {
            builder = builder.with_access_key_id(id).with_secret_access_key(secret);
        }
        if let Some(token) = keys.token {
            builder = builder.with_token(token);
        }
        Ok(Arc::new(PrefixStore::new(builder.build().map_err(|error| error.to_string())?, prefix)))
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
        let opener = Arc::clone(&self.0);
        let (done, result) = oneshot::channel();
        let work = async move {
            let opened = tokio::task::spawn_blocking(move || opener.open()).await;
            let store = opened.unwrap_or_else(|error| Err(error.to_string())).map_err(Error::Unavailable)?;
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
        self.call(name, async |store, path| store.put(&path, PutPayload::from_iter(content)).await.map(drop))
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

/// Shortens an error of the library to its cause, and adds what to do.
fn explain(name: String, error: &object_store::Error) -> Error {
    let mut cause: &dyn std::error::Error = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    let text = cause.to_string();
    let element = |tag: &str| Some(text.split_once(&format!("<{tag}>"))?.1.split_once('<')?.0);
    let code = element("Code").unwrap_or_default();
    let message = element("Message");
    let advice = match code {
        "NoSuchBucket" => "; create the bucket first",
        "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken" => {
            "; check the keys in the file of --remote-credentials"
        }
        "AccessDenied" => "; the keys need s3:PutObject, s3:GetObject, s3:ListBucket and s3:DeleteObject",
        "AuthorizationHeaderMalformed" | "PermanentRedirect" => "; check --region",
        "RequestTimeTooSkewed" => "; set the clock of this machine",
        "InvalidRange" => return Error::Damaged(name, "it is shorter than its listing says".to_owned()),
        _ if matches!(error, object_store::Error::NotFound { .. }) => return Error::Missing(name),
        _ if text.contains("not valid for name") => "; use one of those names in --endpoint",
        _ if text.contains("invalid peer certificate") => {
            "; name the CA as ca_bundle in the file of --remote-credentials"
        }
        _ if text.contains("InvalidContentType") => "; the server has no TLS, so try http:// in --endpoint",
        _ => "",
    };
    let said =
        message.map_or_else(|| text.chars().take(200).collect(), |message| format!("{code}: {message}"));
    Error::Unavailable(format!("{}{advice}", ringlog_reactor::escape::one_line(said.trim_end_matches('.'))))
}
