//! Asks the broker whether it would make each change of a diff.

use futures_util::future::join_all;
use ringlog_broker_base::metadata::remote_config::ENABLE;
use ringlog_client::access::{Permission, Rule};
use ringlog_client::{Admin, AdminError, ErrorCode, Validator, block_on};
use ringlog_reactor::escape::one_line;

use super::change::{ACLS_TOGETHER, Change};
use super::present::REQUESTS_TOGETHER;

/// What the broker has said about the changes.
#[derive(Default)]
pub struct Validation<'a> {
    /// The refused changes, each with the broker's message. ACLs are refused together, at the first one.
    pub refusals: Vec<(&'a Change, String)>,
    pub warnings: Vec<String>,
}

/// Validates each change against the cluster as it is.
///
/// # Errors
/// If the broker has not decided.
pub fn validate<'a>(
    admin: &Admin,
    changes: &'a [Change],
    is_dry_run: bool,
) -> Result<Validation<'a>, AdminError> {
    let steps = changes.chunk_by(|one, next| one.rank() == next.rank());
    let together = |step: &[Change]| if step[0].rule().is_some() { ACLS_TOGETHER } else { 1 };
    let requests = Vec::from_iter(steps.flat_map(|step| step.chunks(together(step))));
    let validator = admin.validator();
    let mut found = Validation::default();
    let mut denied = Vec::new();
    for some in requests.chunks(REQUESTS_TOGETHER) {
        let answers = block_on(join_all(some.iter().map(|request| ask(&validator, request))));
        for (change, answer) in some.iter().copied().map(|request| &request[0]).zip(answers) {
            match answer {
                Ok(warnings) => warnings.iter().for_each(|warning| found.warn(change, warning)),
                Err(AdminError::Refused(refusal)) if !refusal.retryable => {
                    let why = refusal.message.to_string();
                    if refusal.code == ErrorCode::UnsupportedVersion {
                        found.warn_of_copy(change);
                    } else if refusal.code == ErrorCode::NOT_AUTHORIZED {
                        denied.push((change, why));
                    } else {
                        found.refusals.push((change, why));
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }
    // New ACLs are added first, and may allow the rest. A job that only looks for drift may change nothing.
    let allows =
        |change: &Change| matches!(change, Change::AddAcl(rule) if rule.permission == Permission::Allow);
    let may_be_allowed = changes.iter().any(allows) && !denied.iter().any(|(change, _)| allows(change));
    if may_be_allowed || is_dry_run && denied.len() == requests.len() {
        for (change, why) in denied {
            found.warn(change, &format!("not validated: {why}"));
            found.warn_of_copy(change);
        }
    } else {
        found.refusals.extend(denied);
    }
    Ok(found)
}

impl Validation<'_> {
    fn warn(&mut self, change: &Change, warning: &str) {
        self.warnings.push(format!("{}: {}", change.subject(), one_line(warning)));
    }

    /// Warns if a change ends a copy, and the broker has not said how many records that drops.
    fn warn_of_copy(&mut self, change: &Change) {
        let Change::AlterTopic { values, .. } = change else { return };
        let is_off = |value: &str| value.eq_ignore_ascii_case("false");
        if values.iter().any(|one| one.key == ENABLE && one.to.as_deref().is_some_and(is_off)) {
            let warning =
                "drops the records that only the object store has; `ringlog remote status` counts them";
            self.warn(change, &format!("`{ENABLE}=false` {warning}"));
        }
    }
}

/// Validates one change, or ACLs of one rank. Returns the broker's warnings.
async fn ask(validator: &Validator, changes: &[Change]) -> Result<Vec<String>, AdminError> {
    let rules: Vec<Rule> = changes.iter().filter_map(Change::rule).cloned().collect();
    match &changes[0] {
        Change::AddAcl(_) => validator.add_rules(&rules).await?,
        Change::RemoveAcl(_) => validator.remove_rules(&rules).await?,
        Change::SetQuota { key: (clients, rate), to, .. } => {
            validator.set_quotas(clients, &[(*rate, Some(*to))]).await?;
        }
        Change::RemoveQuota { key: (clients, rate), .. } => {
            validator.set_quotas(clients, &[(*rate, None)]).await?;
        }
        Change::CreateTopic { name, partitions, settings } => {
            validator.create_topic(name, *partitions, settings.clone()).await?;
        }
        Change::AlterTopic { name, replicas, values } => {
            return validator.alter_topic(name, values.iter().map(|value| value.request(*replicas))).await;
        }
        Change::AddPartitions { name, to, .. } => validator.add_partitions(name, *to).await?,
        Change::DeleteTopic(name) => validator.delete_topic(name).await?,
    }
    Ok(Vec::new())
}
