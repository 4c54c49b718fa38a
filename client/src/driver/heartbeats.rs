//! Sends the heartbeats of the members of consumer groups.

use std::sync::Arc;
use std::time::Duration;

use super::coordinators::ask_group;
use super::pool::Pool;
use crate::error::{AdminError, ErrorCode};
use crate::group::membership::{Membership, is_lasting};
use crate::limits::{BACKOFF_MAX, LASTING_ERROR_PAUSE, NEXT_LEADER_WITHIN};

/// Joins a group, and sends heartbeats until the member leaves.
pub(crate) async fn join(pool: &Arc<Pool>, member: &Arc<Membership>) -> Result<(), AdminError> {
    let pause = beat(pool, member).await?;
    pool.runtime.spawn(attend(Arc::clone(pool), Arc::clone(member), pause));
    Ok(())
}

async fn attend(pool: Arc<Pool>, member: Arc<Membership>, mut pause: Duration) {
    loop {
        let urgent = member.urgent();
        if !member.is_due() {
            let _ = pool.runtime.timeout(pause, urgent).await;
        }
        let is_last = member.is_leaving();
        let sent = beat(&pool, &member).await;
        member.sent(is_last);
        if is_last {
            return;
        }
        pause = match sent {
            Ok(pause) => pause,
            Err(error) => {
                pool.runtime.sleep(BACKOFF_MAX).await;
                // The application gets each lasting error, except the one after which the member joins again.
                if is_lasting(&error) && !error.has_code(ErrorCode::UnknownMember) {
                    LASTING_ERROR_PAUSE - BACKOFF_MAX
                } else {
                    Duration::ZERO
                }
            }
        };
    }
}

/// Sends one heartbeat. Returns when the next one is due.
async fn beat(pool: &Arc<Pool>, member: &Membership) -> Result<Duration, AdminError> {
    let answer = ask_group(pool, &member.heartbeat(pool.client_id()), NEXT_LEADER_WITHIN, &|| true).await;
    member.take(answer)
}
