//! Repeats a request while a partition has no leader.

use std::sync::Arc;
use std::time::Duration;

use super::backoff::Backoff;
use super::pool::Pool;
use crate::error::{AdminError, ErrorCode};
use crate::platform::{Instant, now};

/// A deadline for the wait until a partition has its next leader.
pub(crate) struct NextLeader {
    until: Instant,
    backoff: Backoff,
}

impl NextLeader {
    /// Starts a wait that ends after `patience`.
    pub fn within(patience: Duration) -> NextLeader {
        NextLeader { until: now() + patience, backoff: Backoff::default() }
    }

    /// As [`NextLeader::pause`], and the next try looks up the leaders of `topic` again.
    pub async fn wait(&mut self, pool: &Arc<Pool>, topic: &str) -> bool {
        pool.forget_name(topic);
        self.pause(pool).await
    }

    /// Waits before the next try. False if the time is over.
    pub async fn pause(&mut self, pool: &Pool) -> bool {
        if now() >= self.until {
            return false;
        }
        pool.runtime.sleep(self.backoff.next_pause()).await;
        true
    }
}

/// Whether the next leader may answer a request that can be repeated.
pub(crate) fn is_temporary(pool: &Pool, error: &AdminError) -> bool {
    match error {
        AdminError::Refused(refusal) => {
            refusal.retryable || pool.is_cluster() && refusal.is_for_next_leader()
        }
        AdminError::Connect(_) | AdminError::OutcomeUnknown => true,
        _ => false,
    }
}

/// Whether another broker may answer soon.
pub(crate) fn is_without_leader(pool: &Pool, error: &AdminError) -> bool {
    error.has_code(ErrorCode::NotLeader) || pool.is_cluster() && is_temporary(pool, error)
}
