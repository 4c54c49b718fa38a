//! `ringlog acl`: the access rules.

use std::net::IpAddr;

use clap::{ArgGroup, Args, Subcommand};
use ringlog_client::access::{Operation, Pattern, Permission, Resource, Rule};
use ringlog_client::{Admin, block_on};
use ringlog_protocol::{NameError, TopicName};
use ringlog_reactor::say;
use ringlog_security::access::Principal;
use serde_json::json;

use super::user::warn_if_unknown;
use crate::cli::broker_address::BrokerAddress;
use crate::cli::failure::Failure;
use crate::cli::output::Output;

/// Add, list, remove and test ACLs
#[derive(Args)]
#[command(after_help = "\
A client may do what a rule allows and no rule denies. A producer needs `write` on its topic. A consumer needs
`read` on its topic, and on its group.

Examples:
  ringlog acl add alice write --topic orders
  ringlog acl add bob read --topic orders --group billing
  ringlog acl add Group:shop read,write,create --topic shop. --prefixed
  ringlog acl add '*' all --topic salaries --host 10.0.0.7 --deny
  ringlog acl test bob write --topic orders
  ringlog acl list bob
  ringlog acl remove alice write --topic orders")]
pub struct AclArgs {
    #[command(subcommand)]
    action: Action,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    broker: BrokerAddress,
}

#[derive(Subcommand)]
enum Action {
    /// Add an ACL for each operation and resource
    Add(Rules),
    /// Remove the ACLs that `add` makes of the same arguments; this holds for connected clients too
    Remove(Rules),
    /// List the ACLs
    List {
        /// Only those that name this user or `Group:NAME`, or all users
        who: Option<String>,
    },
    /// Say whether a user may do something, and which ACL decides; exit code 1 if it may not
    Test(Wish),
}

#[derive(Args)]
#[command(group = ArgGroup::new("resources").required(true).multiple(true))]
struct Wish {
    /// A user, `Group:NAME`, or `*` for all users
    who: String,
    /// read, write, create, delete, alter, describe, describe-configs, alter-configs or all; separated by
    /// commas
    #[arg(required = true, value_delimiter = ',')]
    operations: Vec<Operation>,
    /// A topic, or `*` for all; may be given more than once, like the next ones
    #[arg(long, value_name = "NAME", group = "resources")]
    topic: Vec<String>,
    /// A consumer group
    #[arg(long, value_name = "NAME", group = "resources")]
    group: Vec<String>,
    /// A transactional id, or the name of a producer
    #[arg(long, value_name = "NAME", group = "resources")]
    transactional_id: Vec<String>,
    /// The cluster itself: its nodes, users, ACLs and quotas
    #[arg(long, group = "resources")]
    cluster: bool,
    /// Only for clients at this IP address
    #[arg(long, value_name = "IP")]
    host: Option<IpAddr>,
}

#[derive(Args)]
struct Rules {
    #[command(flatten)]
    wish: Wish,
    /// The ACL is for all names that begin like this
    #[arg(long, conflicts_with = "cluster")]
    prefixed: bool,
    /// Deny it, whatever other ACLs allow
    #[arg(long)]
    deny: bool,
}

impl Wish {
    fn rules(&self) -> Vec<Rule> {
        let resources = (self.topic.iter().map(|name| Resource::topic(name.trim())))
            .chain(self.group.iter().map(|name| Resource::group(name)))
            .chain(self.transactional_id.iter().map(|id| Resource::transaction(id)))
            .chain(self.cluster.then_some(Resource::CLUSTER));
        let host = self.host.map_or("*".to_owned(), |host| host.to_string());
        let rules = resources.flat_map(|resource| {
            self.operations.iter().map(move |one| Rule::allow(&self.who, *one, resource))
        });
        rules.map(|rule| Rule { host: host.clone(), ..rule }).collect()
    }
}

impl Rules {
    fn rules(&self) -> Vec<Rule> {
        let pattern = if self.prefixed { Pattern::Prefixed } else { Pattern::Literal };
        let permission = if self.deny { Permission::Deny } else { Permission::Allow };
        self.wish.rules().into_iter().map(|rule| Rule { pattern, permission, ..rule }).collect()
    }

    /// A rule for `orders*` would be about no topic, and one that denies would protect nothing.
    fn check(&self) -> Result<(), Failure> {
        let Wish { topic, group, transactional_id, .. } = &self.wish;
        let mut names = topic.iter().chain(group).chain(transactional_id);
        if let Some(name) = names.find(|name| name.ends_with('*') && (name.len() > 1 || self.prefixed)) {
            return Err(Failure::refused(format!(
                "`{name}` is no pattern; write `*` alone, or the beginning of the names with --prefixed"
            )));
        }
        if group.iter().chain(transactional_id).any(String::is_empty) {
            return Err(Failure::refused(
                "no group and no transactional id has an empty name; `*` means all",
            ));
        }
        for name in topic.iter().map(|name| name.trim()).filter(|name| *name != "*") {
            match TopicName::check(name) {
                Ok(()) => {}
                Err(NameError::Dots) if self.prefixed => {}
                Err(why) => {
                    return Err(Failure::refused(format!(
                        "no topic can have the name `{name}`: {why}; give --topic once for each"
                    )));
                }
            }
        }
        Ok(())
    }
}

/// Runs the command.
pub fn run(args: &AclArgs) -> Result<(), Failure> {
    let (mut output, admin) = (Output::open()?, args.broker.connect()?.admin());
    let (mut rules, done) = match &args.action {
        Action::Test(wish) => return test(&admin, wish, args.json, output),
        Action::List { who } => {
            let is_named = |rule: &Rule| {
                who.as_ref().is_none_or(|who| ["User:*", &Principal::typed(who)].contains(&&*rule.principal))
            };
            (block_on(admin.rules())?.into_iter().filter(is_named).collect(), None)
        }
        Action::Add(new) => {
            new.check()?;
            block_on(admin.add_rules(&new.rules()))?;
            if let Some(user) = Principal::typed(&new.wish.who).strip_prefix("User:") {
                warn_if_unknown(&admin, user);
            }
            (new.rules(), Some("added"))
        }
        Action::Remove(old) => {
            let known = block_on(admin.rules())?;
            if let Some(rule) = old.rules().iter().find(|rule| !known.contains(rule)) {
                return Err(Failure::said(format!(
                    "there is no rule \"{rule}\", so nothing was removed; see `ringlog acl list`"
                )));
            }
            block_on(admin.remove_rules(&old.rules()))?;
            (old.rules(), Some("removed"))
        }
    };
    rules.sort();
    if args.json {
        return output.write_json(&rules);
    }
    if let Some(done) = done {
        rules.iter().for_each(|rule| say!("{done}: {rule}"));
        return Ok(());
    }
    let row = |Rule { resource, name, pattern, principal, host, operation, permission }| {
        [
            resource.to_string(),
            name,
            pattern.to_string(),
            permission.to_string(),
            principal,
            operation.to_string(),
            host,
        ]
    };
    output.write_table(
        ["RESOURCE", "NAME", "PATTERN", "PERMISSION", "PRINCIPAL", "OPERATION", "HOST"],
        rules.into_iter().map(row),
    )
}

fn test(admin: &Admin, wish: &Wish, is_json: bool, mut output: Output) -> Result<(), Failure> {
    let answers =
        wish.rules().into_iter().map(|one| block_on(admin.test_access(&one)).map(|answer| (one, answer)));
    let answers = answers.collect::<Result<Vec<_>, _>>()?;
    if is_json {
        let all = answers.iter().map(|(Rule { operation, resource, name, .. }, (allowed, reason))| {
            json!({"operation": operation, "resource": resource, "name": name, "allowed": allowed, "reason": reason})
        });
        output.write_json(&Vec::from_iter(all))?;
    } else {
        let rows = answers.iter().map(|(one, (is_allowed, reason))| {
            let result = if *is_allowed { "allowed" } else { "denied" };
            [
                one.operation.to_string(),
                Resource(one.resource, &one.name).to_string(),
                result.to_owned(),
                reason.clone(),
            ]
        });
        output.write_table(["OPERATION", "RESOURCE", "RESULT", "REASON"], rows)?;
    }
    if answers.iter().all(|(_, (is_allowed, _))| *is_allowed) { Ok(()) } else { Err(Failure::Told(1)) }
}
