//! The newest keys of an issuer that has them at a URL.
//!
//! Invariants:
//! - Keys are replaced only by a valid set. So tokens still work while the issuer is down.
//! - One fetch runs at a time, on a thread of its own, and clients can cause only one in
//!   [`KEYS_ASKED_EVERY`].
//!
//! Tested by `the_last_keys_hold_while_the_issuer_fails` and `a_new_key_is_fetched_for_its_first_token`.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use ringlog_reactor::{Instant, Workers, now, sleep, wall_clock_ms};
use ringlog_security::sasl::jwt::KeySet;
use ringlog_security::tls::Authorities;

use super::key_source::KeySource;
use crate::limits::{ISSUER_ANSWERS_WITHIN, KEYS_ASKED_EVERY};

/// The thread for fetches. An issuer that hangs must not delay handshakes or password checks.
static FETCHER: Workers = Workers::new("issuer", 1);
/// How often to poll for the end of a fetch, which another core may have started.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// The newest keys of an issuer that has them at a URL.
#[derive(Debug)]
pub struct Issuer {
    source: KeySource,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The keys, and the time of their fetch in Unix milliseconds.
    keys: Option<(Arc<KeySet>, i64)>,
    /// No fetch begins before this.
    next: Option<Instant>,
    /// The start time and the result of the last completed fetch.
    ended: Option<(Instant, Result<(), String>)>,
}

impl Issuer {
    pub(super) fn new(source: KeySource) -> Arc<Issuer> {
        Arc::new(Issuer { source, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }

    pub(super) fn keys(&self) -> Option<Arc<KeySet>> {
        self.state().keys.as_ref().map(|(keys, _)| Arc::clone(keys))
    }

    /// When the keys were last fetched, in Unix milliseconds.
    pub fn fetched_ms(&self) -> Option<i64> {
        self.state().keys.as_ref().map(|(_, at_ms)| *at_ms)
    }

    /// Waits for a fetch that begins from now on. `trusted` has the CAs for HTTPS.
    pub(super) async fn refresh(self: &Arc<Self>, trusted: Option<&Authorities>) -> Result<(), String> {
        let asked = now();
        loop {
            if let Some((_, outcome)) = self.state().ended.as_ref().filter(|(began, _)| *began >= asked) {
                return outcome.clone();
            }
            let Some(began) = self.begin() else {
                sleep(LOOK_AGAIN).await;
                continue;
            };
            let (this, trusted, at_ms) = (Arc::clone(self), trusted.cloned(), wall_clock_ms());
            // The worker stores the result, because the client that has asked may disconnect.
            let fetch =
                move || this.end(began, at_ms, this.source.fetch(trusted.as_ref(), ISSUER_ANSWERS_WITHIN));
            FETCHER.run(fetch).await.map_err(|error| error.to_string())?;
        }
    }

    fn begin(&self) -> Option<Instant> {
        let (mut state, at) = (self.state(), now());
        state.next.is_none_or(|next| next <= at).then(|| {
            // Blocks further fetches while this one runs. `end` then sets an earlier time.
            state.next = Some(at + 3 * ISSUER_ANSWERS_WITHIN);
            at
        })
    }

    /// Stores the result of a fetch. Logs each change of the outcome, also if a client caused the fetch.
    fn end(&self, began: Instant, at_ms: i64, fetched: Result<KeySet, String>) {
        let mut state = self.state();
        let was_empty = state.keys.as_ref().is_some_and(|(keys, _)| keys.is_empty());
        let is_empty = fetched.as_ref().map_or(was_empty, KeySet::is_empty);
        let outcome = fetched.map(|keys| state.keys = Some((Arc::new(keys), at_ms)));
        match &outcome {
            _ if is_empty == was_empty && state.ended.as_ref().is_some_and(|(_, last)| *last == outcome) => {}
            Ok(()) if is_empty => tracing::warn!("the issuer has no keys, so no token is valid"),
            Ok(()) => tracing::info!("the keys for tokens were fetched"),
            Err(why) if state.keys.is_some() => {
                tracing::warn!("{why}; the earlier keys for tokens stay in use")
            }
            Err(why) => tracing::warn!("{why}; no token can be checked until that works"),
        }
        (state.next, state.ended) = (Some(began + KEYS_ASKED_EVERY), Some((began, outcome)));
    }
}
