//! Access: users, ACLs and quotas. This handler runs on the controller's shard.

use std::net::Ipv4Addr;

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::access_changes::{
    NotChanged, change_keeping_passwords, explain, quotas, users_and_acls, validate,
};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::request::{Handled, Outcome, Request};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{AccessReply, AccessRequest};
use ringlog_security::access::{Access, Change, Key, Principal, Resource};
use ringlog_security::sasl::credential::Credential;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Lists or changes users, ACLs and quotas, or tests a permission.
pub fn handle(request: Request<'_>) -> Outcome {
    match request.message()? {
        AccessRequest::Users => {
            let allowed = request.require(())?;
            answer(&request, async move |shard, _| Ok(listed(users(&*users_and_acls(shard, allowed).await))))
        }
        AccessRequest::Rules => {
            let allowed = request.require(())?;
            answer(&request, async move |shard, _| {
                let access = users_and_acls(shard, allowed).await;
                Ok(listed(access.rules.iter().map(|rule| Key::Rule(rule.clone()).put(&()))))
            })
        }
        AccessRequest::Quotas => {
            let allowed = request.require(())?;
            answer(&request, async move |shard, _| {
                let all = quotas(shard, allowed).await.0.into_iter();
                Ok(listed(all.map(|((entity, rate), limit)| Key::Quota(entity, rate).put(&limit))))
            })
        }
        AccessRequest::Test { rule } => {
            let allowed = request.require(())?;
            answer(&request, async move |shard, _| test(shard, allowed, &rule).await)
        }
        AccessRequest::Change { changes, .. } if request.header.is_validation() => {
            answer(&request, async move |shard, caller| {
                validate(shard, caller, &changes).await.map(|()| AccessReply::default())
            })
        }
        AccessRequest::Change { changes, old_valid_ms } => answer(&request, async move |shard, caller| {
            change_keeping_passwords(shard, caller, changes, old_valid_ms)
                .await
                .map(|()| AccessReply::default())
        }),
    }
}

/// Runs the work in the background, and replies. A change must run to its end even if the client disconnects.
/// Until then, it counts as a request of the client.
fn answer(
    request: &Request<'_>,
    work: impl AsyncFnOnce(&Shard, &Caller) -> Result<AccessReply, NotChanged> + 'static,
) -> Outcome {
    let (done, ended) = ringlog_reactor::mailbox::channel::<()>(1);
    request.detach(async move |shard, session, number| {
        session.answer_long(Kind::AccessReply, number, work(&shard, session.caller()).await);
        drop(done);
    })?;
    request.session.park(async move { ended.recv().await.unwrap_or_default() });
    Ok(Handled::Done)
}

/// The credentials without their keys.
fn users(access: &Access) -> impl Iterator<Item = Change> {
    let all = access
        .users
        .iter()
        .flat_map(|(name, own)| own.iter().map(|(hash, one)| (Key::User(name.clone(), *hash), one)));
    all.map(|(key, one)| key.put(&Credential { keys: Vec::new(), ..one.clone() }))
}

fn listed(all: impl Iterator<Item = Change>) -> AccessReply {
    AccessReply {
        entries: all.filter_map(|(key, value)| Some((key, value?))).collect(),
        ..AccessReply::default()
    }
}

async fn test(
    shard: &Shard,
    allowed: Allowed<to::ListUsersAndAcls>,
    rule: &str,
) -> Result<AccessReply, NotChanged> {
    let Ok(Key::Rule(rule)) = Key::read(rule) else {
        return Err(NotChanged::invalid("a test has the form of a rule"));
    };
    let principal = match rule.principal.split_once(':') {
        Some(("User", user)) => Principal::user(user),
        Some(("Group", group)) => Principal { groups: vec![group.to_owned()], ..Principal::user("") },
        _ => return Err(NotChanged::invalid("a principal is `User:NAME` or `Group:NAME`")),
    };
    let client = Caller {
        principal,
        ..Caller::new(Default::default(), rule.host.parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into()), false)
    };
    let (is_allowed, reason) =
        explain(shard, allowed, &client, rule.operation, Resource(rule.resource, &rule.name)).await;
    Ok(AccessReply { entries: Vec::new(), reason, is_allowed })
}
