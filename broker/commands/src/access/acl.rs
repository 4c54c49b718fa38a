//! `ringlog acl`: the ACLs.

use std::net::IpAddr;

use clap::{ArgGroup, Args, Subcommand};
use ringlog_broker_base::security::typed_acls::{check_name, in_usual_form};
use ringlog_client::access::{Operation, Pattern, Permission, Resource, ResourceKind, Rule};
use ringlog_client::{Admin, block_on};
use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::say;
use ringlog_security::access::{Host, Principal};
use serde_json::json;

use super::user::warn_if_unknown;
use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::output::Output;

/// Add, list, remove and test ACLs
#[derive(Args)]
#[command(after_help = "\
A client may do what a rule allows and no rule denies. A producer needs `write` on its topic. A consumer needs
`read` on its topic, and on its group.

Examples:
  ringlog acl add alice write --topic orders
  ringlog acl add bob read --topic orders --group billing
  ringlog acl add Group:shop read,write,create --topic shop. --prefixed
  ringlog acl add '*' all --topic salaries --host 10.0.0.0/8 --deny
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
    /// Remove ACLs, named as for `add` or as `list` shows them; this holds for connected clients too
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
    /// A topic, `*` for all, or `subject:NAME` in the schema registry; may be given more than once, like the
    /// next ones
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
    /// A resource of any kind that `list` shows, such as `delegation-token:abc`
    #[arg(long, value_name = "KIND:NAME", group = "resources", value_parser = parse_resource)]
    resource: Vec<(ResourceKind, String)>,
    /// Only for clients at this IP address; for `add` and `remove` also a range
    #[arg(long, value_name = "IP[/BITS]", default_value = "*", hide_default_value = true)]
    host: String,
}

/// Parses `KIND:NAME`.
pub fn parse_resource(text: &str) -> Result<(ResourceKind, String), String> {
    let (kind, name) = text.split_once(':').ok_or("expected KIND:NAME, such as topic:orders")?;
    Ok((kind.parse()?, name.to_owned()))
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

impl Action {
    /// Checks the host. `remove` accepts any stored host, because other tools and earlier versions store any
    /// text.
    fn check_host(&self) -> Result<(), Failure> {
        match self {
            Action::Add(new) => new.wish.host().map(drop),
            Action::Test(wish) if wish.host.trim().parse::<IpAddr>().is_err() && wish.host.trim() != "*" => {
                Err(Failure::refused("a test is for one client; give --host one IP address"))
            }
            Action::Test(_) | Action::Remove(_) | Action::List { .. } => Ok(()),
        }
    }
}

impl Wish {
    fn host(&self) -> Result<Host, Failure> {
        self.host.trim().parse().map_err(Failure::refused)
    }

    /// The ACLs with exactly the texts of the command line.
    fn as_typed(&self) -> Vec<Rule> {
        let resources = (self.topic.iter().map(|name| Resource::topic(name)))
            .chain(self.group.iter().map(|name| Resource::group(name)))
            .chain(self.transactional_id.iter().map(|id| Resource::transaction(id)))
            .chain(self.cluster.then_some(Resource::CLUSTER))
            .chain(self.resource.iter().map(|(kind, name)| Resource(*kind, name)));
        let rules = resources.flat_map(|resource| {
            self.operations.iter().map(move |one| Rule::allow(&self.who, *one, resource))
        });
        rules.map(|rule| Rule { principal: self.who.clone(), host: self.host.clone(), ..rule }).collect()
    }

    fn rules(&self) -> Vec<Rule> {
        self.as_typed().into_iter().map(in_usual_form).collect()
    }
}

impl Rules {
    fn as_typed(&self) -> impl Iterator<Item = Rule> {
        let pattern = if self.prefixed { Pattern::Prefixed } else { Pattern::Literal };
        let permission = if self.deny { Permission::Deny } else { Permission::Allow };
        self.wish.as_typed().into_iter().map(move |rule| Rule { pattern, permission, ..rule })
    }

    fn rules(&self) -> Vec<Rule> {
        self.as_typed().map(in_usual_form).collect()
    }

    /// The stored ACLs that are meant. Other tools store texts such as `user:bob` or `0:0:0:0:0:0:0:1`.
    fn find_in(&self, known: &[Rule]) -> Result<Vec<Rule>, Failure> {
        let find = |typed: Rule| {
            let usual = in_usual_form(typed.clone());
            let is_named = |one: &Rule| [&typed.principal, &usual.principal].contains(&&one.principal);
            let is_same = |one: &&Rule| is_named(one) && in_usual_form((*one).clone()) == usual;
            let ranked = known.iter().filter(is_same).max_by_key(|one| (**one == typed, **one == usual));
            ranked.cloned().ok_or_else(|| {
                let missing =
                    format!("there is no rule \"{usual}\", so nothing was removed; see `ringlog acl list`");
                self.wish.host().err().unwrap_or_else(|| Failure::said(missing))
            })
        };
        self.as_typed().map(find).collect()
    }
}

/// Runs the command.
pub fn run(args: &AclArgs) -> Result<(), Failure> {
    args.action.check_host()?;
    let (mut output, admin) = (Output::open()?, args.broker.connect()?.admin());
    let (mut rules, done) = match &args.action {
        Action::Test(wish) => return test(&admin, wish, args.json, output),
        Action::List { who } => {
            let is_named = |rule: &Rule| {
                who.as_ref()
                    .is_none_or(|who| ["User:*", who, &Principal::typed(who)].contains(&&*rule.principal))
            };
            (block_on(admin.rules())?.into_iter().filter(is_named).collect(), None)
        }
        Action::Add(new) => {
            new.rules().iter().try_for_each(check_name).map_err(Failure::refused)?;
            block_on(admin.add_rules(&new.rules()))?;
            if let Some(user) = Principal::typed(&new.wish.who).strip_prefix("User:") {
                warn_if_unknown(&admin, user);
            }
            (new.rules(), Some("added"))
        }
        Action::Remove(old) => {
            let found = old.find_in(&block_on(admin.rules())?)?;
            block_on(admin.remove_rules(&found))?;
            (found, Some("removed"))
        }
    };
    rules.sort_cold_by(Ord::cmp);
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
    let is_about =
        |rule: &Rule| answers.iter().any(|(one, _)| rule.resource == one.resource && rule.covers(&one.name));
    let has_host = |rule: &Rule| rule.host != "*" && is_about(rule);
    let rules = block_on(admin.rules()).unwrap_or_default();
    if wish.host == "*" && rules.iter().any(has_host) {
        say!("ringlog: some ACLs of this resource depend on the client's address; test that with --host IP");
    }
    let is_of_group = |rule: &&Rule| rule.principal.starts_with("Group:") && is_about(rule);
    if let Some(rule) = rules.iter().find(is_of_group).filter(|_| !wish.who.starts_with("Group:")) {
        say!(
            "ringlog: the groups of a token count too; test those by their names, such as {}",
            rule.principal
        );
    }
    if answers.iter().all(|(_, (is_allowed, _))| *is_allowed) { Ok(()) } else { Err(Failure::Told(1)) }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;

    fn found(line: &str, known: &[Rule]) -> Option<Vec<Rule>> {
        let words =
            Rules::augment_args(Command::new("").no_binary_name(true)).get_matches_from(line.split('|'));
        Rules::from_arg_matches(&words).unwrap().find_in(known).ok()
    }

    #[test]
    fn each_acl_that_is_listed_is_found_for_its_removal() {
        let usual = Rule::allow("bob", Operation::Read, Resource::topic("t"));
        let known = [
            ("bob|read|--topic|t", usual.clone()),
            ("user:bob|read|--topic|t", Rule { principal: "user:bob".into(), ..usual.clone() }),
            ("Role:x|read|--topic|t", Rule { principal: "Role:x".into(), ..usual.clone() }),
            ("User:bob|read|--topic|t ", Rule { name: "t ".into(), ..usual.clone() }),
            ("bob|read|--topic|t|--host|db.example", Rule { host: "db.example".into(), ..usual.clone() }),
            ("bob|read|--topic|t|--host|::1", Rule { host: "0:0:0:0:0:0:0:1".into(), ..usual.clone() }),
            ("bob|read|--resource|user:t", Rule { resource: ResourceKind::User, ..usual }),
        ];
        let stored = known.clone().map(|(_, rule)| rule);
        for (line, rule) in known {
            assert_eq!(found(line, &stored), Some(vec![rule]), "{line}");
        }
        assert_eq!(found("bob|read|--topic|t|--deny", &stored), None);
        assert_eq!(found("bob|read|--topic|t", &stored[1..2]), None, "`user:bob` is not that user");
    }
}
