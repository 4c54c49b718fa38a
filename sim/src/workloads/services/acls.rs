//! An operator denies the services some permissions, and gives them back.
//!
//! Without ACLs, their topic and their group are open. An ACL that denies closes its resource completely,
//! unless a second one allows the rest.

use std::time::Duration;

use ringlog_client::access::{Operation, Permission, Resource, ResourceKind, Rule};
use ringlog_client::{AdminError, ErrorCode};
use ringlog_reactor::{marks, sleep, timeout};

use super::shared::{GROUP, JOBS, RETRY_AFTER, Services, any_time};
use crate::random::Rng;

/// Without faults, all nodes know a change of the ACLs after this time.
const KNOWN_WITHIN: Duration = Duration::from_secs(2);

type Right = (Operation, Resource<'static>);

const TOPIC: Resource<'static> = Resource(ResourceKind::Topic, JOBS);
const READ_JOBS: Right = (Operation::Read, TOPIC);
const RIGHTS: [Right; 3] =
    [READ_JOBS, (Operation::Write, TOPIC), (Operation::Read, Resource(ResourceKind::Group, GROUP))];

/// Changes the ACLs until the future is dropped.
pub async fn come_and_go(services: Services, mut rng: Rng) {
    loop {
        let _ = timeout(KNOWN_WITHIN, remove_all(&services)).await;
        sleep(any_time(&mut rng, 5_000).max(RETRY_AFTER)).await;
        let (rules, count) = (all_but(*rng.pick(&RIGHTS)), if rng.once_in(4) { 1 } else { 2 });
        if services.client.admin().add_rules(&rules[..count]).await.is_ok() {
            marks::reached("right denied to a service");
        }
        sleep(any_time(&mut rng, 5_000)).await;
    }
}

/// Denies reading the topic. Call it only after the faults have ended.
pub async fn deny_reading(services: &Services) {
    repeat(async || services.client.admin().add_rules(&all_but(READ_JOBS)).await).await;
}

/// Gives all permissions back. Call it only after the faults have ended.
pub async fn allow_all(services: Services) {
    sleep(KNOWN_WITHIN).await;
    remove_all(&services).await;
    sleep(KNOWN_WITHIN).await;
}

async fn remove_all(services: &Services) {
    let all: Vec<Rule> = RIGHTS.into_iter().flat_map(all_but).collect();
    repeat(async || services.client.admin().remove_rules(&all).await).await;
}

/// Repeats a change until it succeeds. Gives up if the cluster has no ACLs: a cluster whose nodes restarted
/// early may still have feature level 1.
async fn repeat(change: impl AsyncFn() -> Result<(), AdminError>) {
    loop {
        match change().await {
            Ok(()) => return,
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::InvalidClusterChange => return,
            Err(_) => sleep(RETRY_AFTER).await,
        }
    }
}

/// The ACL that denies a permission, and the one that allows the rest.
fn all_but((operation, resource): Right) -> [Rule; 2] {
    let denying = Rule { permission: Permission::Deny, ..Rule::allow("*", operation, resource) };
    [denying, Rule::allow("*", Operation::All, resource)]
}
