//! What the commands for the object store share.

use std::thread::sleep;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use ringlog_client::{Admin, RemoteReply, RemoteRequest, StoreAddress, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use crate::failure::Failure;

/// How often a command asks again while it waits for another cluster.
const ASKS_EVERY: Duration = Duration::from_secs(2);

/// The server of an `s3://` address.
#[derive(Args)]
pub struct Server {
    /// The server, if it is not that of AWS, such as `https://store.example:9000`
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// The region of the bucket [default: that in the broker's --remote-credentials, or us-east-1]
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
}

impl Server {
    /// The address with this URL, if there is one.
    pub fn with(&self, url: Option<&str>) -> Result<Option<StoreAddress>, Failure> {
        let (endpoint, region) =
            (self.endpoint.clone().unwrap_or_default(), self.region.clone().unwrap_or_default());
        match url {
            None if endpoint.is_empty() && region.is_empty() => Ok(None),
            None => Err(Failure::refused("--endpoint and --region belong to an address; name that too")),
            Some(url) => Ok(Some(StoreAddress { url: url.to_owned(), endpoint, region })),
        }
    }
}

/// A time as `--at` takes it.
pub fn time(unix_ms: i64) -> String {
    Timestamp::from_millisecond(unix_ms).map_or_else(|_| unix_ms.to_string(), |time| format!("{time:.3}"))
}

pub fn say_notes(reply: &RemoteReply) {
    reply.notes.iter().for_each(|note| say!("note: {}", one_line(note)));
}

/// Repeats a request until the cluster that used the store's address before has written no restore point for
/// long enough. If that cluster writes one, this fails with a message that includes `otherwise`.
pub fn ask_when_silent(
    admin: &Admin,
    request: &RemoteRequest,
    otherwise: &str,
) -> Result<RemoteReply, Failure> {
    let mut first = None;
    loop {
        let reply = block_on(admin.remote(request.clone()))?;
        let Some((point_ms, left_ms)) = reply.waits else { return Ok(reply) };
        let first = first.get_or_insert_with(|| {
            let seconds = left_ms.div_ceil(1000);
            say!("the last restore point is from {}; waiting {seconds} s to see that its cluster has stopped (--take-over does not wait)", time(point_ms));
            point_ms
        });
        if *first != point_ms {
            return Err(Failure::said(format!(
                "that cluster still makes restore points, so {otherwise}; nothing was changed"
            )));
        }
        sleep(ASKS_EVERY.min(Duration::from_millis(left_ms)));
    }
}
