//! Lists, describes and deletes groups. Any core may call this.

use std::rc::Rc;

use ringlog_broker_base::security::caller::Caller;
use ringlog_reactor::boxed;
use ringlog_security::access::Resource;

use super::coordinator::GroupCoordinator;
use super::described::{Described, Listed};
use crate::coordinators::registry::{Coordinators, ask};
use crate::ops::access::{Allowed, may};
use crate::ops::error::ErrorKind;
use crate::ops::permissions::to;
use crate::shard::state::Shard;

/// The groups of this node that the client may see, by core.
#[boxed]
pub async fn list(shard: &Shard, caller: &Caller) -> Vec<Result<Vec<Listed>, ErrorKind>> {
    let here = async |coordinators: Rc<Coordinators<GroupCoordinator>>| {
        Ok(Vec::from_iter(coordinators.all().await?.iter().flat_map(|coordinator| coordinator.list())))
    };
    let mut all = Vec::new();
    for core in 0..shard.cores().count() {
        all.push(shard.cores().call(core, here).await.unwrap_or(Err(ErrorKind::NotCoordinator)));
    }
    for groups in all.iter_mut().flatten() {
        groups.retain(|group| may::<to::ListGroup>(shard, caller, &group.name));
    }
    all
}

/// Describes a group, if there is one.
#[boxed]
pub async fn describe(
    shard: &Shard,
    group: Allowed<to::DescribeGroup, &str>,
) -> Result<Option<Described>, ErrorKind> {
    let describe = async |groups: Rc<GroupCoordinator>, name: Allowed<_, String>| {
        Ok(groups.look(&name, |group| group.describe(&groups.shard().topics().borrow())))
    };
    ask(shard, group, describe).await
}

/// Deletes a group and its offsets.
///
/// # Errors
/// If the group has members, or does not exist.
#[boxed]
pub async fn delete(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DeleteGroup, &str>,
) -> Result<(), ErrorKind> {
    let delete =
        async |groups: Rc<GroupCoordinator>, name: Allowed<_, String>| groups.delete(name.into_inner()).await;
    ask(shard, group, delete).await?;
    shard.security().audit.changed(caller, "delete", Resource::group(*group));
    Ok(())
}
