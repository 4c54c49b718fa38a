//! Upgrade: the releases of the nodes, and the level of the cluster. It runs on the controller's shard.

use ringlog_protocol::Kind;
use ringlog_protocol::messages::{Upgrade, UpgradeAction};
use ringlog_reactor::spawn;
use ringlog_replication::levels;
use ringlog_security::access::{Operation, Resource};

use crate::control::operations::OperationError;
use crate::native::request::{Handled, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the state after the action.
pub fn handle(request: Request<'_>) -> Handled {
    assert!(levels::newest() > levels::FIRST, "a simulated earlier release does not know this request");
    let Some(Upgrade { action }) = request.message::<Upgrade>() else { return Handled::Done };
    let is_change = action != UpgradeAction::Describe;
    if !request.may(if is_change { Operation::Alter } else { Operation::Describe }, Resource::CLUSTER) {
        return Handled::Done;
    }
    let number = request.number();
    let Some(quorum) = request.shard.quorum().cloned() else {
        request.session.refuse(number, &OperationError::Alone);
        return Handled::Done;
    };
    let (session, security) = (request.session.clone(), request.shard.security().clone());
    spawn(async move {
        match quorum.upgrade(action).await {
            Ok(reply) => {
                if is_change {
                    security.audit.changed(
                        session.caller(),
                        "alter",
                        format_args!("the level of the cluster: {action:?}"),
                    );
                }
                session.reply_long(Kind::UpgradeReply, number, &reply);
            }
            Err(error) => session.refuse(number, &error),
        }
    })
    .detach();
    Handled::Done
}
