//! What the producer and the members of the services share.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::Client;

use crate::context::Context;
use crate::random::Rng;

/// The topic of these clients.
pub const JOBS: &str = "jobs";
/// The consumer group of the services.
pub const GROUP: &str = "services";
/// The partitions of the topic.
pub const PARTITIONS: u32 = 4;
/// After this time, all futures of a round of work are dropped.
pub const ROUND: Duration = Duration::from_secs(20);
/// The pause after an error.
pub const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The services of one machine.
#[derive(Clone)]
pub struct Services {
    /// The shared state of the run, with the history.
    pub context: Rc<Context>,
    /// The client that the services share.
    pub client: Client,
    /// The number of the machine.
    pub machine: usize,
    /// Whether the ACLs of the services are added and removed during the run.
    pub has_acls: bool,
}

/// A time of any magnitude, from ten microseconds to `most_ms`.
pub fn any_time(rng: &mut Rng, most_ms: u64) -> Duration {
    Duration::from_micros(rng.any_magnitude(10..most_ms * 1_000))
}
