//! One ACL, and what it is about.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::host::Host;
use super::words::{Operation, Pattern, Permission, ResourceKind};

/// The name of the cluster in ACLs, as in Kafka.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// A resource of the kind topic whose name begins with this is a subject of the schema registry.
pub const SUBJECT_PREFIX: &str = "subject:";

/// The identity of a client: its user and its groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The name after `User:`.
    pub user: String,
    /// The names after `Group:`, from a token.
    pub groups: Vec<String>,
    /// The token does not name all groups. Each ACL that denies a group then holds for this client.
    pub has_unknown_groups: bool,
}

impl Principal {
    /// A user without groups.
    pub fn user(name: impl Into<String>) -> Principal {
        Principal { user: name.into(), groups: Vec::new(), has_unknown_groups: false }
    }

    /// The principal of a client that has not authenticated.
    pub fn anonymous() -> Principal {
        Principal::user("ANONYMOUS")
    }

    /// Whether this is `User:NAME`, or a member of `Group:NAME`.
    pub fn is(&self, named: &str) -> bool {
        match named.split_once(':') {
            Some(("User", user)) => user == self.user,
            Some(("Group", group)) => self.groups.iter().any(|own| own == group),
            _ => false,
        }
    }

    /// Converts typed input to `User:NAME` or `Group:NAME`. A name without a prefix is a user.
    pub fn typed(text: &str) -> String {
        match text.trim().split_once(':') {
            Some((kind, name)) if kind.eq_ignore_ascii_case("user") => format!("User:{}", name.trim()),
            Some((kind, name)) if kind.eq_ignore_ascii_case("group") => format!("Group:{}", name.trim()),
            _ => format!("User:{}", text.trim()),
        }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "User:{}", self.user)
    }
}

/// A resource that a client uses: its kind and its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource<'a>(pub ResourceKind, pub &'a str);

impl<'a> Resource<'a> {
    /// The cluster.
    pub const CLUSTER: Resource<'static> = Resource(ResourceKind::Cluster, CLUSTER_NAME);

    /// A topic.
    pub fn topic(name: &'a str) -> Resource<'a> {
        Resource(ResourceKind::Topic, name)
    }

    /// A consumer group.
    pub fn group(name: &'a str) -> Resource<'a> {
        Resource(ResourceKind::Group, name)
    }

    /// A transactional id, or the name of a producer.
    pub fn transaction(id: &'a str) -> Resource<'a> {
        Resource(ResourceKind::TransactionalId, id)
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            ResourceKind::Cluster => f.write_str("the cluster"),
            kind => write!(f, "{kind} `{}`", self.1.escape_debug()),
        }
    }
}

/// Allows or denies an operation on resources, as an ACL of Kafka does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rule {
    /// The kind of the resources.
    pub resource: ResourceKind,
    /// The name of the resources. A literal `*` means all.
    pub name: String,
    /// How the name is compared.
    pub pattern: Pattern,
    /// `User:NAME`, `Group:NAME`, or `User:*` for all.
    pub principal: String,
    /// The IP address of the client, a range such as `10.0.0.0/8`, or `*`.
    pub host: String,
    /// What the client does.
    pub operation: Operation,
    /// Whether the operation is allowed or denied.
    pub permission: Permission,
}

impl Rule {
    /// Allows an operation on one resource, from all hosts.
    pub fn allow(principal: &str, operation: Operation, Resource(resource, name): Resource<'_>) -> Rule {
        let (name, principal, host) = (name.to_owned(), Principal::typed(principal), "*".to_owned());
        Rule {
            resource,
            name,
            pattern: Pattern::Literal,
            principal,
            host,
            operation,
            permission: Permission::Allow,
        }
    }

    /// Whether the ACL is about a resource of its kind with this name.
    pub fn covers(&self, name: &str) -> bool {
        match self.pattern {
            Pattern::Literal => self.name == name || self.name == "*",
            Pattern::Prefixed => name.starts_with(&self.name),
        }
    }

    /// Whether the ACL applies to this client. Addresses are compared as values, because one address has
    /// several spellings.
    pub(super) fn is_for(&self, principal: &Principal, address: IpAddr) -> bool {
        let may_be_member = principal.has_unknown_groups
            && self.permission == Permission::Deny
            && self.principal.starts_with("Group:");
        (self.principal == "User:*" || principal.is(&self.principal) || may_be_member)
            && (self.host == "*" || self.host.parse().is_ok_and(|host: Host| host.contains(address)))
    }

    /// Checks that the principal and the host of a new ACL can be those of a client. Stored ACLs need not
    /// pass this, because earlier versions accepted any text.
    ///
    /// # Errors
    /// Why the ACL would never decide anything.
    pub fn check_clients(&self) -> Result<(), String> {
        self.host.parse::<Host>()?;
        match self.principal.split_once(':') {
            Some(("Group", "*")) => Err("`Group:*` is no pattern; `User:*` means all clients".to_owned()),
            Some(("User" | "Group", _)) => Ok(()),
            _ => Err(format!(
                "no client can have the principal `{}`: write `User:NAME` or `Group:NAME`, with a capital letter",
                self.principal.escape_debug()
            )),
        }
    }

    /// Checks the form of a new or a stored ACL.
    ///
    /// # Errors
    /// What is wrong with the ACL.
    pub fn check(&self) -> Result<(), String> {
        if self.name.is_empty() {
            return Err("the resource of a rule needs a name".to_owned());
        }
        if self.resource == ResourceKind::Cluster && self.name != CLUSTER_NAME {
            return Err(format!("the name of the cluster in a rule is `{CLUSTER_NAME}`"));
        }
        match self.principal.split_once(':') {
            Some((_, name)) if !name.is_empty() => Ok(()),
            _ => Err("the principal of a rule is `User:NAME` or `Group:NAME`".to_owned()),
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rule { permission, operation, .. } = self;
        write!(
            f,
            "{permission} {} {operation} on {}",
            self.principal.escape_debug(),
            Resource(self.resource, &self.name)
        )?;
        if self.pattern == Pattern::Prefixed {
            f.write_str(" (prefixed)")?;
        }
        if self.host == "*" { Ok(()) } else { write!(f, " from {}", self.host.escape_debug()) }
    }
}
