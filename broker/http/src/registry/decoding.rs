//! Turns a value with a schema id into JSON, for a user who may read that schema.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ringlog_broker_base::limits::{DECODING_ALLOWED_FOR, MAX_DECODING_PERMISSIONS};
use ringlog_broker_base::security::caller::Caller;
use ringlog_schemas::Kind;
use ringlog_schemas::registry::{Refusal, Version};
use tokio::time::Instant;

use super::visit::Visit;

/// A value that was decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// One JSON value.
    pub json: String,
    /// The id of its schema.
    pub id: u32,
    /// The format of its schema.
    pub kind: Kind,
}

type Found = Result<Arc<Version>, Refusal>;

/// A short-lived cache of schemas and permissions. A search decodes millions of records, and must not ask a
/// core or the leader of `_schemas` for each.
#[derive(Default)]
pub struct Decoder(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    until: Option<Instant>,
    by_id: BTreeMap<u32, Vec<(Caller, Found)>>,
    count: usize,
    /// The registry has read `_schemas` to its end for this cache. That is done only once, because any value
    /// that begins with a zero byte looks like a value with an unknown id.
    has_caught_up: bool,
}

impl Decoder {
    fn recent(&self) -> MutexGuard<'_, Recent> {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if recent.until.is_none_or(|until| until <= Instant::now()) {
            *recent = Recent { until: Some(Instant::now() + DECODING_ALLOWED_FOR), ..Recent::default() };
        }
        recent
    }

    /// Decodes what follows the id.
    pub async fn decode(&self, visit: &Visit, id: u32, payload: &[u8]) -> Result<Decoded, String> {
        let version = self.find(visit, id).await.map_err(|refusal| refusal.message)?;
        let schema = visit.log.view().state.parsed(&version).map_err(|why| format!("schema {id}: {why}"))?;
        let json =
            schema.decode(payload).map_err(|why| format!("the data does not fit schema {id}: {why}"))?;
        Ok(Decoded { json, id, kind: schema.kind() })
    }

    async fn find(&self, visit: &Visit, id: u32) -> Found {
        let has_caught_up = {
            let recent = self.recent();
            let known =
                recent.by_id.get(&id).into_iter().flatten().find(|(caller, _)| *caller == visit.caller);
            if let Some((_, found)) = known {
                return found.clone();
            }
            recent.has_caught_up
        };
        let mut found = visit.known_schema(id).await;
        if found.is_err() && !has_caught_up {
            found = visit.schema(id).await;
            self.recent().has_caught_up = true;
        }
        let mut recent = self.recent();
        if recent.count < MAX_DECODING_PERMISSIONS {
            recent.count += 1;
            recent.by_id.entry(id).or_default().push((visit.caller.clone(), found.clone()));
        }
        found
    }
}
