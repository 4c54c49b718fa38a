//! Access: users, access rules and quotas. It runs on the controller's shard.

use std::net::Ipv4Addr;

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::ops::access::explain;
use ringlog_broker_engine::ops::access_changes::{NotChanged, change, check_change, newest};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{AccessReply, AccessRequest};
use ringlog_reactor::wall_clock_ms;
use ringlog_security::access::{Access, Change, Key, Operation, Principal, Resource};
use ringlog_security::sasl::credential::Credential;

use crate::request::{Handled, Outcome, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Lists, changes or tests.
pub fn handle(request: Request<'_>) -> Outcome {
    let asked: AccessRequest = request.message()?;
    match asked {
        // Each change is checked by itself.
        AccessRequest::Change { .. } => {}
        AccessRequest::Quotas => request.require(Operation::DescribeConfigs, Resource::CLUSTER)?,
        _ => request.require(Operation::Describe, Resource::CLUSTER)?,
    }
    let (done, ended) = ringlog_reactor::mailbox::channel::<()>(1);
    // A change must run to its end even if the client disconnects. Until then, it counts as a request of the
    // client.
    request.detach(async move |shard, session, number| {
        session.answer_long(Kind::AccessReply, number, answer(&shard, session.caller(), asked).await);
        drop(done);
    })?;
    request.session.park(async move { ended.recv().await.unwrap_or_default() });
    Ok(Handled::Done)
}

async fn answer(shard: &Shard, caller: &Caller, asked: AccessRequest) -> Result<AccessReply, NotChanged> {
    let access = newest(shard).await;
    let listed: Vec<Change> = match asked {
        AccessRequest::Users => {
            let all = access
                .users
                .iter()
                .flat_map(|(name, own)| own.iter().map(|(hash, one)| (Key::User(name.clone(), *hash), one)));
            all.map(|(key, one)| key.put(&Credential { keys: Vec::new(), ..one.clone() })).collect()
        }
        AccessRequest::Rules => access.rules.iter().map(|rule| Key::Rule(rule.clone()).put(&())).collect(),
        AccessRequest::Quotas => access
            .quotas
            .0
            .iter()
            .map(|((entity, rate), limit)| Key::Quota(entity.clone(), *rate).put(limit))
            .collect(),
        AccessRequest::Change { mut changes, old_valid_ms } => {
            for one in changes.iter_mut().filter(|_| old_valid_ms > 0) {
                keep_old_password(&access, check_change(shard, caller, one)?, one, old_valid_ms)?;
            }
            return change(shard, caller, changes).await.map(|()| AccessReply::default());
        }
        AccessRequest::Test { rule } => return test(shard, &rule),
    };
    let entries = listed.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    Ok(AccessReply { entries, ..AccessReply::default() })
}

fn keep_old_password(
    access: &Access,
    key: Key,
    change: &mut Change,
    valid_ms: u64,
) -> Result<(), NotChanged> {
    let (Key::User(name, hash), Some(value)) = (&key, &change.1) else { return Ok(()) };
    let Some(old) = access.users.get(name).and_then(|own| own.get(hash)) else { return Ok(()) };
    let mut new: Credential = serde_json::from_str(value).expect("the change was checked");
    if (&new.salt, new.rounds) != (&old.salt, old.rounds) {
        return Err(NotChanged::invalid("the password was changed meanwhile; try again"));
    }
    new.keep_old(old, wall_clock_ms().saturating_add_unsigned(valid_ms));
    *change = key.put(&new);
    Ok(())
}

fn test(shard: &Shard, rule: &str) -> Result<AccessReply, NotChanged> {
    let Ok(Key::Rule(rule)) = Key::read(rule) else {
        return Err(NotChanged::invalid("a test has the form of a rule"));
    };
    let principal = match rule.principal.split_once(':') {
        Some(("User", user)) => Principal::user(user),
        Some(("Group", group)) => Principal { user: String::new(), groups: vec![group.to_owned()] },
        _ => return Err(NotChanged::invalid("a principal is `User:NAME` or `Group:NAME`")),
    };
    let client =
        Caller { principal, ..Caller::new(rule.host.parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into()), false) };
    let (is_allowed, reason) = explain(shard, &client, rule.operation, Resource(rule.resource, &rule.name));
    Ok(AccessReply { entries: Vec::new(), reason, is_allowed })
}
