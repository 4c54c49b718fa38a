//! Clusters whose nodes run two releases.

use ringlog_broker::limits::LEVEL_RISES_AFTER_IN_TESTS;
use ringlog_client::{AdminError, UpgradeAction, UpgradeInfo};
use ringlog_reactor_sim::DiskFaults;
use ringlog_replication::levels;

use super::*;

const EARLIER: Option<u8> = Some(levels::FIRST);

impl Machines {
    /// Asks the leader of the quorum about the feature level. The answer is an error if the level cannot
    /// rise.
    async fn upgrade(&self, action: UpgradeAction) -> Result<UpgradeInfo, String> {
        loop {
            self.voters().await;
            match self.client().await.admin().upgrade(action).await {
                Ok(known) => return Ok(known),
                Err(AdminError::Refused(refusal)) if !refusal.retryable => return Err(refusal.to_string()),
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// Begins a cluster with the earlier release.
    pub(super) async fn begin_earlier(&self) {
        self.hosts.values().for_each(|host| host.set_release(EARLIER));
        self.begin_in_sync().await;
    }

    /// Begins a cluster with the earlier release, and upgrades all nodes as `docs/upgrading.md` says.
    async fn begin_upgraded(&self) {
        self.begin_earlier().await;
        for known in self.client().await.admin().restart_plan().await.unwrap() {
            self.wait_until_it_may_stop(known.node).await;
            self.restart_with(known.node, None);
        }
        // Waits until the one-hour delay before the next feature level has begun.
        while !self.upgrade(UpgradeAction::Describe).await.is_ok_and(|known| known.rises_in.is_some()) {
            sleep(PAUSE).await;
        }
    }

    /// Raises the feature level, once the leader has heard from all nodes.
    pub(super) async fn raise_level(&self) {
        while self.upgrade(UpgradeAction::Now).await.is_err() {
            sleep(PAUSE).await;
        }
    }

    /// Checks that the feature level cannot rise for this reason, once the leader knows the nodes.
    async fn refused_because(&self, reason: &str) {
        loop {
            let refused = self.upgrade(UpgradeAction::Now).await.expect_err("the level must not rise");
            if refused.contains(reason) {
                return;
            }
            sleep(PAUSE).await;
        }
    }

    async fn level(&self) -> u8 {
        self.upgrade(UpgradeAction::Describe).await.unwrap().level
    }

    /// Stops a node, and starts it with another release.
    pub(super) fn restart_with(&self, node: u32, release: Option<u8>) {
        self.kill(node);
        self.hosts[&node].set_release(release);
        self.start(node);
    }

    /// Starts an earlier release, which must refuse. Returns the reason.
    async fn refusal_of_earlier(&self, node: u32) -> String {
        self.hosts[&node].set_release(EARLIER);
        self.refusal_of(node).await
    }

    /// Starts a release that may end with an error. The returned cell then gets that error.
    fn try_release(&self, node: u32, release: Option<u8>) -> Rc<RefCell<String>> {
        self.hosts[&node].set_release(release);
        self.start_to_fail(node, config_of(node, begin_of(node)), 2)
    }
}

#[test]
fn a_new_cluster_has_the_newest_level_and_refuses_earlier_releases() {
    run(2, &["level of the cluster raised", "earlier release refused by another node"], async |machines| {
        machines.begin().await;
        while machines.level().await < levels::NEWEST {
            sleep(PAUSE).await;
        }
        let refused = machines.refusal_of_earlier(LATER).await;
        assert!(
            refused.contains(&format!("level {}", levels::NEWEST)) && refused.contains("up to 1"),
            "{refused}"
        );
        machines.kill(3);
        let refused = machines.refusal_of_earlier(3).await;
        assert!(
            refused.contains(&format!("data of level {}", levels::NEWEST)) && refused.contains("up to 1"),
            "{refused}"
        );
        assert_eq!(machines.open().await.produce("served on").await, 0);
    });
}

#[test]
fn a_setting_for_schema_ids_waits_for_its_level() {
    run(1, &[], async |machines| {
        machines.hosts.values().for_each(|host| host.set_release(Some(levels::QUEUES)));
        machines.begin_in_sync().await;
        let set = async || {
            let change = [("confluent.key.schema.validation".to_owned(), Some("false".to_owned()))];
            machines.client().await.admin().alter_topic("orders", change).await
        };
        let refused = set().await.unwrap_err().to_string();
        assert!(refused.contains("level 4 of the cluster"), "{refused}");
        for node in 1..=NODES {
            machines.wait_until_it_may_stop(node).await;
            machines.restart_with(node, None);
        }
        machines.raise_level().await;
        set().await.unwrap();
    });
}

/// Does a rolling upgrade, downgrades one node again, and raises the feature level at the end.
async fn upgrade_node_by_node(machines: &Machines) {
    machines.begin_earlier().await;
    // The other nodes may not know yet that the topic is committed.
    sleep(PAUSE).await;
    let mut acked = 0;
    for (node, release) in [(1, None), (2, None), (1, EARLIER), (1, None), (3, None)] {
        machines.restart_with(node, release);
        assert_eq!(machines.open().await.produce("a record").await, acked);
        acked += 1;
        machines.wait_until_sound("orders").await;
    }
    assert_eq!(machines.level().await, levels::FIRST);
    machines.raise_level().await;
    assert_eq!(machines.level().await, levels::NEWEST);
    for node in 1..=NODES {
        // Each node reads the entries from before and after the feature level rose.
        machines.restart_with(node, None);
        machines.open().await;
        machines.wait_until_sound("orders").await;
    }
    assert_eq!(machines.open().await.read(acked).await.len(), acked as usize);
}

#[test]
fn a_cluster_is_upgraded_node_by_node_and_back() {
    run(3, &["level of the cluster raised"], upgrade_node_by_node);
}

#[test]
fn restarts_are_planned_while_an_earlier_release_leads() {
    run(2, &[], async |machines| {
        machines.begin_earlier().await;
        let [leader, first, _] = machines.voters().await;
        machines.refused_because(&format!("node {leader} runs an earlier release")).await;
        let client = client_at(first).await;
        let plan = client.admin().restart_plan().await.unwrap();
        assert!(plan.iter().all(|known| known.may_stop()) && plan[2].node == leader, "{plan:?}");
        // The cluster has not noticed the kill when the plan is requested.
        machines.kill(first);
        for known in machines.client().await.admin().restart_plan().await.unwrap() {
            let is_needed = known.node != first;
            assert_eq!((known.quorum_needs, known.needed_by.len()), (is_needed, is_needed.into()));
        }
    });
}

/// The feature level must not rise while a node is down that may come back with the earlier release.
async fn upgrade_without_a_node(machines: &Machines) {
    machines.begin_earlier().await;
    machines.kill(3);
    for node in [1, 2] {
        machines.restart_with(node, None);
        sleep(Duration::from_secs(3)).await;
    }
    machines.refused_because("node 3 does not run").await;
    machines.start(3);
    machines.open().await;
    machines.wait_until_sound("orders").await;
    machines.refused_because("node 3 runs an earlier release").await;
    machines.restart_with(3, None);
    machines.open().await;
    machines.wait_until_sound("orders").await;
    machines.upgrade(UpgradeAction::Hold).await.unwrap();
    machines.refused_because("it is held").await;
    machines.upgrade(UpgradeAction::Allow).await.unwrap();
    machines.raise_level().await;
}

#[test]
fn a_level_waits_for_all_nodes_and_for_the_operator() {
    run(3, &["level of the cluster raised"], upgrade_without_a_node);
}

#[test]
fn the_level_rises_after_the_hour_also_if_the_upgrade_has_replaced_all_disks() {
    run(1, &[], async |machines| {
        machines.begin_earlier().await;
        for node in 1..=NODES {
            machines.kill(node);
            machines.hosts[&node].replace_disk(SimDisk::new(random_u64()));
            machines.hosts[&node].set_release(None);
            machines.start(node);
            sleep(Duration::from_secs(8)).await;
            machines.wait_until_sound("orders").await;
        }
        for level in [levels::FIRST, levels::NEWEST] {
            sleep(LEVEL_RISES_AFTER_IN_TESTS * 2 / 3).await;
            assert_eq!(machines.level().await, level);
        }
    });
}

#[test]
fn raising_the_level_succeeds_exactly_if_the_cluster_has_it() {
    run(1, &[], async |machines| {
        machines.begin_upgraded().await;
        let disk = machines.hosts[&machines.voters().await[1]].disk();
        slow_down(&disk, Duration::from_secs(20));
        machines.refused_because("not all nodes have stored it").await;
        disk.set_faults(DiskFaults::default());
        machines.raise_level().await;
        assert_eq!(machines.upgrade(UpgradeAction::Now).await.unwrap().level, levels::NEWEST);
    });
}

#[test]
fn a_hold_outlives_the_leader_that_has_answered_it() {
    run(2, &[], async |machines| {
        machines.begin_upgraded().await;
        let [leader, others @ ..] = machines.voters().await;
        // An operator names one node, which need not be the leader.
        let client = client_at(others[0]).await;
        client.admin().upgrade(UpgradeAction::Hold).await.unwrap();
        machines.kill(leader);
        others.into_iter().for_each(|node| machines.restart_with(node, None));
        assert!(machines.upgrade(UpgradeAction::Describe).await.unwrap().is_held);
    });
}

#[test]
fn no_folder_changes_while_a_node_is_cut_off() {
    run(3, &[], async |machines| {
        machines.begin_upgraded().await;
        let [leader, away, _] = machines.voters().await;
        let client = client_at(leader).await;
        machines.cut_off(away, true);
        let refused = client.admin().upgrade(UpgradeAction::Now).await.unwrap_err().to_string();
        assert!(refused.contains(&format!("node {away} does not run")), "{refused}");
        let nodes = client.admin().upgrade(UpgradeAction::Describe).await.unwrap().nodes;
        assert!(nodes.iter().all(|known| known.folder_level <= Some(levels::FIRST)), "{nodes:?}");
    });
}

/// Kills a node while the feature level rises, and starts the earlier release on it. That must work as
/// before, or be refused because of the data directory: the node must not meet an entry that it cannot read.
async fn go_back_while_the_level_rises(machines: &Machines) {
    machines.begin_upgraded().await;
    let raising = machines.raise_level();
    let _ = timeout(Duration::from_micros(random_u64() % 5_000_000), raising).await;
    machines.kill(1);
    let reason = machines.try_release(1, EARLIER);
    let _ = timeout(Duration::from_secs(20), machines.hosts[&1].ended()).await;
    let refused = reason.take();
    assert!(
        refused.is_empty() || refused.contains(&format!("data of level {}", levels::NEWEST)),
        "{refused}"
    );
}

#[test]
fn a_node_goes_back_at_any_time_before_the_level_rises() {
    run(4, &[], go_back_while_the_level_rises);
}

/// A running voter gets an entry that it cannot read, as after a bug in a later release. It must end, also if
/// the entry is not committed: new voters count from the moment when they are appended.
async fn meet_an_unreadable_entry(machines: &Machines, is_committed: bool) {
    machines.begin().await;
    machines.raise_level().await;
    let [leader, node, other] = machines.voters().await;
    machines.kill(node);
    let reason = machines.try_release(node, None);
    machines.wait_until_it_may_stop(other).await;
    machines.hosts[&node].set_release(EARLIER);
    if !is_committed {
        machines.kill(other);
        machines.network.cut(ip_of(node), ip_of(leader));
    }
    // The registration of this node needs feature level 2.
    machines.start(LATER);
    timeout(Duration::from_secs(10), machines.hosts[&node].ended()).await.expect("the node ends");
    let reason = reason.take();
    assert!(reason.contains("has level 2") && reason.contains("up to 1"), "{reason}");
    if is_committed {
        assert_eq!(machines.open().await.produce("served on").await, 0);
    }
}

#[test]
fn a_node_that_cannot_read_an_entry_ends() {
    for is_committed in [true, false] {
        run(2, &[], async |machines| meet_an_unreadable_entry(machines, is_committed).await);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_vote_after_an_unreadable_entry_is_found() {
    assert!(finds("voters-skipped", async |machines| meet_an_unreadable_entry(machines, false).await));
}
