//! The nodes that this one refuses because of their `Hello`. They try to connect ten times a second.
//!
//! Invariant: a node and its reason have one line in the log in a minute.
//! Tested by `another_cluster_is_reported_while_its_members_keep_calling`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, now};

use crate::limits::{MAX_PEER_HANDSHAKES, PEER_SILENT_AFTER};

/// The shortest time between two log lines about one node.
const AGAIN_AFTER: Duration = Duration::from_secs(60);
/// A node that has not tried to connect for this long counts as stopped.
const GONE_AFTER: Duration = Duration::from_secs(10);

/// The refused nodes that still try to connect, by their number, their address and the reason.
#[derive(Debug, Default)]
pub struct RefusedNodes(Mutex<BTreeMap<(u32, IpAddr, String), Calls>>);

#[derive(Debug)]
struct Calls {
    is_of_other_cluster: bool,
    first: Instant,
    last: Instant,
    next_line: Instant,
}

impl Calls {
    /// Whether a member of another cluster keeps connecting. A few attempts prove nothing: it may be about to
    /// stop, or to learn another address.
    fn show_other_cluster(&self) -> bool {
        self.is_of_other_cluster && self.last - self.first >= PEER_SILENT_AFTER
    }
}

impl RefusedNodes {
    /// Notes a refusal. `is_of_other_cluster`: a member of another cluster has addressed this node by its
    /// number. Returns whether a line was logged.
    pub fn note(&self, node: u32, address: IpAddr, reason: &str, is_of_other_cluster: bool) -> bool {
        let (mut all, at) = (self.0.lock().expect("no holder panics"), now());
        all.retain(|_, calls| at - calls.last < GONE_AFTER);
        let key = (node, address, reason.to_owned());
        if all.len() >= MAX_PEER_HANDSHAKES && !all.contains_key(&key) {
            return false;
        }
        let calls =
            all.entry(key).or_insert(Calls { is_of_other_cluster, first: at, last: at, next_line: at });
        let was_shown = calls.show_other_cluster();
        calls.last = at;
        if at < calls.next_line && calls.show_other_cluster() == was_shown {
            return false;
        }
        calls.next_line = at + AGAIN_AFTER;
        if calls.show_other_cluster() {
            reached("members of another cluster keep calling");
            tracing::error!(node, reason, "{}", advice(node, address));
        } else {
            tracing::warn!(node, reason, "refused the connection of another node");
        }
        true
    }

    /// What is wrong and what to do, while a member of another cluster keeps calling this node.
    pub fn other_cluster(&self) -> Option<String> {
        let all = self.0.lock().expect("no holder panics");
        let lasts = |calls: &Calls| calls.show_other_cluster() && now() - calls.last < GONE_AFTER;
        all.iter().find(|(_, calls)| lasts(calls)).map(|((node, address, _), _)| advice(*node, *address))
    }
}

fn advice(node: u32, address: IpAddr) -> String {
    format!(
        "there are two clusters: node {node} at {address} belongs to another one, and keeps calling this node. If this node was started with an empty data directory while the others could not reach it, save the records that it has taken, stop it, and start it with an empty directory again; otherwise stop node {node}, or correct its --cluster or --join"
    )
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::sleep;
    use ringlog_reactor_sim::Simulation;

    use super::*;
    use crate::limits::PEER_RETRY_AFTER;

    #[test]
    fn another_cluster_is_reported_while_its_members_keep_calling() {
        Simulation::new(1).run(async {
            for (is_of_other_cluster, expected) in [(false, 2), (true, 3)] {
                let (refused, mut lines) = (RefusedNodes::default(), 0);
                for call in 0..900 {
                    lines += u32::from(refused.note(2, [1; 4].into(), "a reason", is_of_other_cluster));
                    assert!(call > 20 || refused.other_cluster().is_none());
                    sleep(PEER_RETRY_AFTER).await;
                }
                assert_eq!((lines, refused.other_cluster().is_some()), (expected, is_of_other_cluster));
                assert!(refused.other_cluster().is_none_or(|advice| advice.contains("node 2 at 1.1.1.1")));
                sleep(GONE_AFTER).await;
                assert_eq!(refused.other_cluster(), None);
            }
        });
    }

    #[test]
    fn callers_beyond_the_limit_get_no_line_and_the_known_ones_still_do() {
        Simulation::new(1).run(async {
            let refused = RefusedNodes::default();
            let note = |node: usize| refused.note(node as u32, [1; 4].into(), "a reason", true);
            assert_eq!((0..=MAX_PEER_HANDSHAKES).filter(|node| note(*node)).count(), MAX_PEER_HANDSHAKES);
            sleep(PEER_SILENT_AFTER).await;
            assert!(note(0));
        });
    }
}
