//! The connections of inner clients.
//!
//! Invariant: an inner client has the permissions of its user and no others, on every node. Tested by
//! `a_user_has_the_same_permissions_on_every_node`.

use std::rc::Rc;

use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::ErrorCode;

use crate::handshake::{self, Introduced};

/// Waits for the `Hello`, and counts the connection. `None`: it is refused.
pub async fn admit(shard: &Rc<Shard>, stream: &Stream, caller: Caller) -> Option<Introduced> {
    let cores = shard.cores();
    // This stream uses the TLS between nodes, so its certificate does not identify the user.
    let introduced =
        handshake::receive_secured(stream, &caller, Ok(caller.clone()), cores.count(), shard.security())
            .await?;
    let refusal = if introduced.logs_in || caller.needs_login() {
        (ErrorCode::AuthenticationRequired, "another broker of the cluster requires a login")
    } else if !cores.connections().add() {
        (ErrorCode::Overloaded, "a broker has no room for another connection; try again later")
    } else {
        return Some(introduced);
    };
    handshake::refuse(stream, introduced.request, (refusal.0, refusal.1.to_owned())).await;
    None
}
