//! Runs `ringlog remote check` in the background, on shard 0 of the node that was asked.

use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;

use ringlog_broker_base::limits::REMOTE_LOOKS_EVERY;
use ringlog_broker_control::controller::TopicError;
use ringlog_protocol::messages::RemoteCheck;
use ringlog_reactor::{spawn, timeout};
use ringlog_remote::check::check;
use ringlog_remote::homes;

use super::entries::{Definition, Mode};
use super::messages::refused;
use super::registry::Remote;
use super::source::Source;

/// Begins to check the newest point, or the one that a drill has named, unless a check is running.
pub async fn begin(remote: &Rc<Remote>, reads: bool) -> Result<(), TopicError> {
    let Source { objects, lineage, .. } = Source::open(remote, None).await?;
    let definition = Definition::in_use(&remote.shard)?;
    if let Some(own) = definition.as_ref().filter(|own| own.mode == Mode::Active) {
        homes::check_name(&objects, own.home).await.map_err(refused)?;
    }
    let drilled = definition.and_then(|own| own.drilled);
    let point = lineage
        .points()
        .find(|point| Some((point.name.home, point.name.number)) == drilled)
        .or(lineage.points().next_back())
        .cloned()
        .ok_or_else(|| refused("there is no restore point yet; `ringlog remote point` makes one"))?;
    if remote.check.borrow().as_ref().is_some_and(|check| !check.is_over) {
        return Ok(());
    }
    let begun = RemoteCheck { point_ms: point.name.time_ms, ..RemoteCheck::default() };
    remote.check.replace(Some(begun.clone()));
    let remote = Rc::clone(remote);
    let findings = RefCell::new(begun);
    let run = async move {
        let mut checking = pin!(check(&objects, &point, reads, &findings));
        let outcome = loop {
            match timeout(REMOTE_LOOKS_EVERY / 4, checking.as_mut()).await {
                Ok(outcome) => break outcome,
                Err(_) => remote.check.replace(Some(findings.borrow().clone())),
            };
        };
        let failure = outcome.err().map(|error| error.to_string()).unwrap_or_default();
        remote.check.replace(Some(RemoteCheck { is_over: true, failure, ..findings.take() }));
    };
    spawn(run).detach();
    Ok(())
}
