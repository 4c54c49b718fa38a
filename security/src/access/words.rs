//! The fixed words of ACLs and quotas. Their numbers are those of Kafka.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

macro_rules! words {
    ($(#[doc = $doc:literal] $kind:ident { $($name:ident = $number:literal $word:literal,)* })*) => {$(
        #[doc = $doc]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum $kind {
            $(#[doc = concat!("`", $word, "`")] #[serde(rename = $word)] $name = $number,)*
        }

        impl $kind {
            /// All values.
            pub const ALL: &[$kind] = &[$($kind::$name,)*];

            /// The value with this number.
            pub fn from_number(number: i8) -> Option<$kind> {
                Self::ALL.iter().copied().find(|one| *one as i8 == number)
            }
        }

        impl fmt::Display for $kind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(match self { $($kind::$name => $word,)* })
            }
        }

        impl FromStr for $kind {
            type Err = String;

            fn from_str(text: &str) -> Result<$kind, String> {
                let found = Self::ALL.iter().find(|one| letters(&one.to_string()) == letters(text));
                found.copied().ok_or_else(|| format!("expected one of {}", [$($word,)*].join(", ")))
            }
        }
    )*};
}

/// Normalizes a word, so that `describe-configs`, `DESCRIBE_CONFIGS` and `DescribeConfigs` are equal.
fn letters(word: &str) -> String {
    word.replace(['-', '_', ' '], "").to_lowercase()
}

words! {
    /// What a client does.
    Operation {
        All = 2 "all",
        Read = 3 "read",
        Write = 4 "write",
        Create = 5 "create",
        Delete = 6 "delete",
        Alter = 7 "alter",
        Describe = 8 "describe",
        ClusterAction = 9 "cluster-action",
        DescribeConfigs = 10 "describe-configs",
        AlterConfigs = 11 "alter-configs",
        IdempotentWrite = 12 "idempotent-write",
        CreateTokens = 13 "create-tokens",
        DescribeTokens = 14 "describe-tokens",
        TwoPhaseCommit = 15 "two-phase-commit",
    }
    /// The kind of resource in an ACL. ACLs for the last two are stored, and no request needs them.
    ResourceKind {
        Topic = 2 "topic",
        Group = 3 "group",
        Cluster = 4 "cluster",
        TransactionalId = 5 "transactional-id",
        DelegationToken = 6 "delegation-token",
        User = 7 "user",
    }
    /// Whether an ACL has a whole name, or the beginning of names.
    Pattern {
        Literal = 3 "literal",
        Prefixed = 4 "prefixed",
    }
    /// Whether an ACL allows or denies.
    Permission {
        Deny = 2 "deny",
        Allow = 3 "allow",
    }
    /// What a quota limits. `request_percentage` is stored for Kafka's tools, and limits nothing.
    Rate {
        Produce = 0 "producer_byte_rate",
        Consume = 1 "consumer_byte_rate",
        Requests = 2 "request_rate",
        Mutations = 3 "controller_mutation_rate",
        Percentage = 4 "request_percentage",
    }
}
