//! Virtual hosts, and the topic of a queue.

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ringlog_broker_base::config::GatewayConfig;
use ringlog_protocol::TopicName;
use ringlog_protocol::partitioner::murmur2;
use ringlog_reactor::random_u64;
use serde::{Deserialize, Serialize};

/// The bytes of a queue's name that the name of its topic keeps before the hash.
const KEPT_BYTES: usize = 200;

/// A virtual host. The string is the prefix of all its names: nothing for `/`, and `NAME.` for another one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vhost(String);

impl Vhost {
    /// The virtual host that a client names, if the broker has it.
    pub fn find(config: &GatewayConfig, name: &str) -> Option<Vhost> {
        match name.strip_prefix('/').unwrap_or(name) {
            "" => Some(Vhost::default()),
            name => config
                .amqp_vhosts
                .iter()
                .flatten()
                .any(|known| known == name)
                .then(|| Vhost(format!("{name}."))),
        }
    }

    /// The name by which the whole broker knows an exchange or a queue.
    pub fn full(&self, name: &str) -> String {
        [&self.0, name].concat()
    }

    /// The name by which the clients of this virtual host know an exchange or a queue.
    pub fn local<'a>(&self, full: &'a str) -> &'a str {
        full.strip_prefix(&self.0).unwrap_or(full)
    }
}

impl fmt::Display for Vhost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.strip_suffix('.').unwrap_or("/"))
    }
}

/// The topic and the group of the queue with this full name. Topics that begin with `_` belong to brokers.
pub fn topic_of(queue: &str) -> String {
    if TopicName::check(queue).is_ok() && !queue.starts_with('_') {
        return queue.to_owned();
    }
    let legal =
        |letter: char| if letter.is_ascii_alphanumeric() || ".-".contains(letter) { letter } else { '_' };
    let beginning =
        String::from_iter(queue.chars().map(legal).skip_while(|letter| *letter == '_').take(KEPT_BYTES));
    format!("{beginning}.{:08x}", murmur2(queue.as_bytes()))
}

/// A name that no client can guess.
pub fn random(prefix: &str) -> String {
    let bytes = [random_u64().to_le_bytes(), random_u64().to_le_bytes()].concat();
    format!("{prefix}{}", BASE64_URL_SAFE_NO_PAD.encode(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_queue_has_a_legal_topic_that_stays_the_same() {
        assert_eq!(topic_of("orders.eu-1"), "orders.eu-1");
        assert_eq!(topic_of("celery@host"), format!("celery_host.{:08x}", murmur2(b"celery@host")));
        for name in ["..", "__audit", "_schemas", "ü/ü", " ", &"x".repeat(320)] {
            let topic = topic_of(name);
            assert!(TopicName::check(&topic).is_ok() && !topic.starts_with('_') && topic != name, "{topic}");
        }
    }
}
