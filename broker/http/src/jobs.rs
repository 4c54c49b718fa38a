//! The jobs of a queue. This node is their worker: it keeps each job until the user's program settles it, or
//! its lock ends.
//!
//! Invariant: only the user who has taken a job can settle it, and only once. Tested by
//! `a_job_is_settled_once_by_its_worker`.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::Write;
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use futures_util::stream;
use ringlog_broker_base::limits::{HTTP_REPLY_BYTES, MAX_HTTP_JOBS, MAX_HTTP_JOBS_BYTES, MAX_HTTP_WAIT};
use ringlog_client::{Client, Job, SettleError};
use ringlog_reactor::random_u64;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::call::{Answer, Call};
use crate::cancel::Cancel;
use crate::describe::json;
use crate::describe::problem::Problem;
use crate::reading::bytes_of;
use crate::reply::reply;

const LOCKS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(12);
const USUAL_LOCK: Duration = Duration::from_secs(30);
const MOST_AT_ONCE: usize = 500;
/// A worker cannot see that a queue is empty, only that no job arrives.
const LEAST_WAIT: Duration = Duration::from_millis(250);
/// After the first job, a request waits this long for each further one.
const NEXT_WITHIN: Duration = Duration::from_millis(5);
const LEADERS_WITHIN: Duration = Duration::from_secs(5);

static TAKEN: Mutex<Taken> = Mutex::new(Taken { jobs: BTreeMap::new(), bytes: 0 });

/// The jobs that programs have, by their ids.
struct Taken {
    jobs: BTreeMap<String, Held>,
    bytes: usize,
}

struct Held {
    job: Job,
    user: String,
    /// Releases the job at the end of its lock.
    _timer: Cancel,
}

/// The ids of jobs whose reply is not sent yet. If the client disconnects first, dropping this value releases
/// the jobs without counting a delivery.
struct Unsent(Vec<String>);

impl Unsent {
    fn sent(mut self) {
        self.0.clear();
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.0.iter().filter_map(|id| taken().remove(id)).for_each(Job::give_back);
    }
}

fn taken() -> MutexGuard<'static, Taken> {
    TAKEN.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Taken {
    fn has_room(&self) -> bool {
        self.jobs.len() < MAX_HTTP_JOBS && self.bytes < MAX_HTTP_JOBS_BYTES
    }

    fn hold(&mut self, id: String, job: Job, call: &Call, lock: Duration) {
        let own = id.clone();
        let timer = tokio::spawn(async move {
            sleep(lock).await;
            taken().remove(&own);
        });
        self.bytes += bytes_of(&job);
        let user = call.user.caller.principal.user.clone();
        self.jobs.insert(id, Held { job, user, _timer: Cancel(timer.abort_handle()) });
    }

    fn remove(&mut self, id: &str) -> Option<Job> {
        let Held { job, .. } = self.jobs.remove(id)?;
        self.bytes -= bytes_of(&job);
        Some(job)
    }
}

/// Removes the job that a request names.
fn job_of(call: &Call) -> Result<Job, Problem> {
    let (id, mut taken) = (call.part("job"), taken());
    let is_own = taken.jobs.get(id).is_some_and(|held| held.user == call.user.caller.principal.user);
    is_own.then(|| taken.remove(id)).flatten().ok_or_else(|| {
        let why = "this broker has no such job of yours: it is settled, its lock has ended, or another broker gave it";
        Problem::new(StatusCode::CONFLICT, "lock_lost", why)
    })
}

pub async fn take(call: Call) -> Answer {
    let limit = call.query.number("limit", 1..=MOST_AT_ONCE)?.unwrap_or(1);
    let wait = call.query.time("wait", Duration::ZERO..=MAX_HTTP_WAIT)?.unwrap_or_default().max(LEAST_WAIT);
    let lock = call.query.time("lock", LOCKS)?.unwrap_or(USUAL_LOCK);
    if !taken().has_room() {
        return Err(Problem::unavailable(
            "workers have as many jobs from this broker as it can keep; settle some first",
        ));
    }
    let client = call.inner().await?.client;
    let mut queue = client.queue(call.part("topic"), call.part("queue")).prefetch(limit).build().await?;
    let (mut body, mut count) = (b"{\"jobs\":[".to_vec(), 0);
    let mut unsent = Unsent(Vec::new());
    while count < limit && body.len() < HTTP_REPLY_BYTES {
        let job = match timeout(if count == 0 { wait } else { NEXT_WITHIN }, queue.next()).await {
            Ok(Ok(job)) => job,
            Ok(Err(error)) if count == 0 => return Err(error.into()),
            Ok(Err(_)) | Err(_) => break,
        };
        let mut taken = taken();
        if !taken.has_room() {
            job.give_back();
            break;
        }
        let (id, comma) =
            (format!("{:016x}{:016x}", random_u64(), random_u64()), if count == 0 { "" } else { "," });
        write!(body, "{comma}\n{{\"id\":\"{id}\",\"deliveries\":{},\"record\":", job.deliveries())
            .and_then(|()| json::write_object(&mut body, &job))
            .expect("a vector takes all bytes");
        body.push(b'}');
        unsent.0.push(id.clone());
        taken.hold(id, job, &call, lock);
        count += 1;
    }
    if count == 0 {
        check_leaders(&client, &call).await?;
    }
    body.extend_from_slice(b"\n]}\n");
    let length = body.len().to_string();
    let sending = stream::once(async move {
        unsent.sent();
        Ok::<_, Infallible>(body)
    });
    let headers = [(header::CONTENT_TYPE, "application/json"), (header::CONTENT_LENGTH, &length)];
    Ok((headers, Body::from_stream(sending)).into_response())
}

/// Fails if no partition of the queue has a leader, so that the queue does not look empty.
async fn check_leaders(client: &Client, call: &Call) -> Result<(), Problem> {
    let silent = || Problem::unavailable("no leader of the queue answers; see `ringlog cluster status`");
    let all =
        timeout(LEADERS_WITHIN, client.admin().queue(call.part("queue"))).await.map_err(|_| silent())??;
    let has_leader =
        all.iter().any(|partition| partition.topic == call.part("topic") && partition.start >= 0);
    if has_leader { Ok(()) } else { Err(silent()) }
}

pub async fn ack(call: Call) -> Answer {
    done(job_of(&call)?.ack().await)
}

pub async fn retry(call: Call) -> Answer {
    let delay =
        call.query.time("delay", Duration::ZERO..=Duration::from_hours(24 * 365))?.unwrap_or_default();
    done(job_of(&call)?.retry_after(delay).await)
}

pub async fn reject(call: Call) -> Answer {
    let reason = call.query.text("reason")?.unwrap_or("rejected over HTTP");
    done(job_of(&call)?.reject(reason).await)
}

pub async fn extend(call: Call) -> Answer {
    let lock = call.query.time("lock", LOCKS)?.unwrap_or(USUAL_LOCK);
    let job = Some(job_of(&call)?).filter(Job::has_lock).ok_or(SettleError::LockLost)?;
    taken().hold(call.part("job").to_owned(), job, &call, lock);
    done(Ok(()))
}

fn done(settled: Result<(), SettleError>) -> Answer {
    settled?;
    Ok(reply(StatusCode::OK, &json!({ "ok": true })))
}
