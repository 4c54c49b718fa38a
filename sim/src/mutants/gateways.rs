//! Mutants of the listeners for AMQP, MQTT and STOMP.

use crate::mutant::{Finder, Mutant, mutant};

const fn tested(name: &'static str, what: &'static str, breaks: &'static str) -> Mutant {
    mutant(name, what, breaks).found_by(Finder::Broker)
}

const STORED: &str = "a confirm means stable storage";
const PERMISSIONS: &str = "no operation without its permission";

pub(super) const MUTANTS: &[Mutant] = &[
    tested("confirm-before-all-queues", "a message is confirmed when its last queue has it", STORED),
    tested("gateway-rights-kept", "a client keeps a permission that it has used", PERMISSIONS),
    tested(
        "exclusive-outlives-node",
        "an exclusive queue stays when its node fails",
        "an exclusive queue ends with its connection",
    ),
    tested(
        "delete-takes-foreign-topic",
        "a topic that existed before its queue is deleted with it",
        "acknowledged records stay",
    ),
    tested("session-of-other-user", "a user takes the session of another one", PERMISSIONS),
    tested(
        "stale-session-stored",
        "a connection that was replaced still confirms changes of its session",
        STORED,
    ),
    tested(
        "mark-passes-open-messages",
        "a session is taken to be idle while messages wait for it",
        "21 nothing lost",
    ),
];
