//! Each request of each protocol needs exactly its permissions. A protocol gives a table of its requests;
//! this file has the test.

use std::pin::Pin;

use ringlog_broker::config::PROTOCOLS;
use ringlog_security::access::Operation::*;

use super::gateway_requests::{OfAmqp, OfMqtt, OfStomp};
use super::kafka_requests::Kafka;
use super::native_requests::Native;
use super::{Right, Secured, run, run_with_gateways};

/// A reply to a request.
pub struct Answer {
    /// Whether the reply's error reports a missing permission.
    pub is_denied: bool,
    pub text: String,
}

/// The replies to a request in each of its versions.
pub type Answers<'a> = Pin<Box<dyn Future<Output = Vec<Answer>> + 'a>>;

/// A request, and the permissions that it needs.
pub struct Row<C> {
    pub kind: String,
    pub rights: &'static [Right],
    /// Whether a reply has all that the client has asked for. A list is not refused, but leaves things out.
    pub is_served: fn(&Answer) -> bool,
    pub ask: Box<dyn Fn(&mut C) -> Answers<'_>>,
}

/// The requests of one protocol.
pub trait Requests {
    /// The name of the protocol's listener.
    const NAME: &str;
    /// Mutants that the protocol's table finds.
    const MUTANTS: &[&str];
    /// Whether the protocol needs a listener that a node does not have by default.
    const IS_GATEWAY: bool = false;
    type Client;

    /// The kinds of all requests that the broker answers after authentication.
    fn kinds() -> Vec<String>;

    /// A connection of `alice`, and the rows. Later rows use what earlier ones have created. The rounds use
    /// different cores, where that is possible.
    async fn begin(secured: &Secured, round: u32) -> (Self::Client, Vec<Row<Self::Client>>);
}

/// The sets of permissions to try: each lacks one of `rights`, and the last has all. In place of the missing
/// permission, the client gets all operations on its resource that do not include it.
fn attempts(rights: &[Right]) -> impl Iterator<Item = Vec<Right>> {
    let others = |(needed, resource): Right| {
        let all =
            [Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs, IdempotentWrite];
        let includes = move |other: &_| match needed {
            Describe => matches!(other, Read | Write | Delete | Alter | Describe),
            DescribeConfigs => matches!(other, AlterConfigs | DescribeConfigs),
            // `ClusterAction` only replaces other permissions.
            ClusterAction => true,
            _ => *other == needed,
        };
        all.into_iter().filter(move |other| !includes(other)).map(move |other| (other, resource))
    };
    let without = move |missing: &Right| {
        rights.iter().filter(|one| *one != missing).copied().chain(others(*missing)).collect()
    };
    rights.iter().map(without).chain([rights.to_vec()])
}

fn check<P: Requests>() {
    let test = async |secured: &Secured| {
        let mut wrong = Vec::new();
        for round in 0..2 {
            let (mut client, rows) = P::begin(secured, round).await;
            for kind in P::kinds() {
                assert!(rows.iter().any(|row| row.kind == kind), "{kind} needs a row");
            }
            for row in rows {
                for rights in attempts(row.rights) {
                    secured.allow(&rights).await;
                    let answers = (row.ask)(&mut client).await;
                    assert!(!answers.is_empty(), "{} has no version", row.kind);
                    let bad = answers.iter().find(|answer| (row.is_served)(answer) != (rights == row.rights));
                    wrong.extend(bad.map(|answer| format!("{} with {rights:?}: {}", row.kind, answer.text)));
                }
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    };
    if P::IS_GATEWAY { run_with_gateways(P::MUTANTS, test) } else { run(P::MUTANTS, test) }
}

macro_rules! protocols {
    ($($module:ident: $protocol:ty),*) => {
        $(mod $module {
            use super::*;

            #[test]
            fn each_request_needs_exactly_its_rights_and_its_mutants_are_found() {
                check::<$protocol>();
            }
        })*

        #[test]
        fn each_protocol_has_a_table_of_its_requests() {
            let listeners = ["native"].into_iter().chain(PROTOCOLS.iter().map(|protocol| protocol.name));
            assert_eq!(Vec::from_iter(listeners), [$(<$protocol>::NAME),*]);
        }
    };
}

protocols!(native: Native, kafka: Kafka, amqp: OfAmqp, mqtt: OfMqtt, stomp: OfStomp);
