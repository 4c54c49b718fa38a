//! What this shard has to check again after some time: leaders whose followers lag, and followers that have
//! to ask their leader again.
//!
//! A hundred thousand idle partitions must not cost anything. So a review checks only those with pending
//! work, and those that an event concerns.

use std::collections::BTreeSet;
use std::rc::Rc;

use ringlog_broker_base::limits::ATTACHED_EACH_WITHIN;
use ringlog_reactor::{Instant, boxed, spawn};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::state::Node;
use ringlog_replication::isr::{Member, Proposal};
use ringlog_replication::leader::{Leader, MAX_SILENCE_MS, remove_stalled_from_logs, review_logs};
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::voter::{NodeId, Voter};
use ringlog_storage::PartitionId;

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::role::{Leads, Replica, Role, cluster_id};
use super::turn::Turn;

impl Replicas {
    /// Call this regularly. Attaches replicas that are not attached, and proposes changes of in-sync sets.
    #[boxed]
    pub async fn review(self: &Rc<Self>) {
        self.note_silent_nodes();
        let mut turn = Turn::default();
        let mut unreached = BTreeSet::new();
        for replica in self.watchlist.take(&self.roles).await {
            if self.must_stay_watched(&replica, &mut unreached) {
                self.watchlist.watch(&replica);
            }
            turn.step().await;
        }
        self.liveness.set_unreached(unreached);
    }

    /// Finds the nodes that were silent for so long that leaders remove them from their in-sync sets.
    fn note_silent_nodes(&self) {
        let silent = |(&node, known): (&NodeId, &Node)| {
            let silence = self.silence_of(Voter { node, data: known.info.data });
            let is_silent = silence.as_millis() > u128::from(MAX_SILENCE_MS);
            (is_silent && node != self.identity.me.node).then_some(node)
        };
        let silent: Vec<NodeId> = self.cluster().nodes.iter().filter_map(silent).collect();
        if self.liveness.note_silent(&silent) {
            self.watchlist.watch_all();
        }
    }

    /// Reviews a replica. Returns whether the next review must check it too.
    fn must_stay_watched(self: &Rc<Self>, replica: &Rc<Replica>, unreached: &mut BTreeSet<NodeId>) -> bool {
        let id = replica.partition.id();
        if id != METADATA_PARTITION && self.roles.is_due(id) {
            return true;
        }
        if replica.is_leader() && id != METADATA_PARTITION {
            self.give_up_damaged(replica);
            self.review_leader(id);
        }
        let is_due = match &mut *replica.role.borrow_mut() {
            Role::Leads(leads) if id != METADATA_PARTITION => {
                return self.find_unreached(id, leads, unreached) || !leads.leader.is_settled();
            }
            Role::Follows(follows) if follows.follower.attachment().is_none() => follows.asking.is_due(),
            Role::Follows(_) | Role::Leads(_) | Role::Idle => return false,
        };
        if is_due {
            self.attach(replica);
        }
        // Without a session, nothing can be done until there is one.
        matches!(&*replica.role.borrow(), Role::Follows(follows) if self.session_to(follows.leader, id).is_some())
    }

    /// Proposes the changes of an in-sync set that are due, for all logs of a partition together.
    pub(super) fn review_leader(self: &Rc<Self>, id: PartitionId) {
        let logs = self.logs_of(id);
        let mut roles = Vec::from_iter(logs.iter().map(|log| log.role.borrow_mut()));
        let all = roles
            .iter_mut()
            .map(|role| if let Role::Leads(leads) = &mut **role { Some(leads) } else { None });
        // All logs must have a leader's state. Otherwise a replica that lacks the records of one could join.
        let Some(mut all) = all.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty()) else { return };
        let before = Vec::from_iter(all.iter().map(|leads| leads.leader.watermarks()));
        if !logs[0].is_proposing.get() && !self.awaits_followers(&logs, &all) {
            let since = all[0].since;
            let mut leaders = Vec::from_iter(all.iter_mut().map(|leads| &mut leads.leader));
            if let Some(proposal) = self.next_proposal(&mut leaders, since) {
                logs[0].is_proposing.set(true);
                self.propose_in_sync(id.records(), proposal);
            }
        }
        for ((log, leads), before) in logs.iter().zip(all).zip(before) {
            self.advance(log, leads, before);
            // Either start may move without the other.
            let start = log.partition.disk_start().wrapping_add(log.partition.start_offset());
            let has_new_start = std::mem::replace(&mut leads.reviewed_start, start) != start;
            if std::mem::take(&mut leads.owes_watermark) || has_new_start {
                leads.sessions.iter().for_each(|session| session.enqueue(log.partition.id()));
            }
        }
    }

    /// The change that the leaders of a partition's logs want. They have led since `since`.
    fn next_proposal(&self, leaders: &mut [&mut Leader], since: Instant) -> Option<Proposal> {
        // The quorum refuses a fenced node as a member, even if this leader hears it. A replica on a full
        // disk does not catch up, so producers must not wait for it.
        let must_stay_out = |(node, known): (&NodeId, &Node)| {
            let is_stuck =
                known.is_disk_full && leaders.iter().any(|one| one.falls_back(*node, self.now_ms()));
            (known.is_fenced || is_stuck).then_some(*node)
        };
        let out: Vec<NodeId> = self.cluster().nodes.iter().filter_map(must_stay_out).collect();
        let heard_at = |node| {
            if out.contains(&node) {
                0
            } else if self.liveness.is_lost(node) {
                // A follower needs some time to attach to a new leader.
                self.ms_of(since)
            } else {
                self.now_ms()
            }
        };
        let stalled = remove_stalled_from_logs(leaders, self.now_ms(), |node| self.stalls.limit_ms(node));
        stalled.into_iter().for_each(|node| self.stalls.log(node, self.now_ms()));
        review_logs(leaders, self.now_ms(), heard_at)
    }

    /// Whether the followers of a new leader get more time to attach. They need that time if there are many
    /// partitions. As long as no record waits for them, two entries that remove and add each of them would
    /// only delay them.
    fn awaits_followers(&self, logs: &[Rc<Replica>], all: &[&mut Leads]) -> bool {
        let time = ATTACHED_EACH_WITHIN * self.roles.count() as u32;
        all.iter().any(|leads| !leads.leader.has_compared_logs())
            && logs.iter().all(|log| log.partition.high_watermark() == log.partition.log_end())
            && self.health.attention.since(all[0].since) < time
    }

    fn propose_in_sync(self: &Rc<Self>, id: PartitionId, proposal: Proposal) {
        let this = Rc::clone(self);
        let hands_over = self.ends_leadership(id, &proposal);
        let propose = move |replicas: &Replicas| {
            let command = alter_isr(id, &proposal);
            replicas
                .proposals
                .add(command, Box::new(move |decision| this.in_sync_decided(id, &proposal, decision)));
        };
        if !hands_over {
            return propose(self);
        }
        let this = Rc::clone(self);
        spawn(async move {
            this.hand_over_for_election(&[id]).await;
            propose(&this);
        })
        .detach();
    }

    /// Whether a proposal completes a move away from this node.
    fn ends_leadership(&self, id: PartitionId, proposal: &Proposal) -> bool {
        let is_member = |node| proposal.state.members.iter().any(|member| member.node == node);
        let cluster = self.cluster();
        let known = cluster.partitions.get(&cluster_id(id));
        known.is_some_and(|known| {
            known.removing.contains(&self.identity.me.node) && known.target().all(is_member)
        })
    }

    /// Handles the quorum's decision about a change of an in-sync set. If the quorum has accepted the change,
    /// this shard has the new set already.
    fn in_sync_decided(&self, id: PartitionId, proposal: &Proposal, decision: Decision) {
        for replica in self.logs_of(id) {
            replica.is_proposing.set(false);
            if matches!(decision, Decision::Refused(_))
                && let Role::Leads(leads) = &mut *replica.role.borrow_mut()
                && leads.leader.leader_epoch() == proposal.leader_epoch
            {
                let before = leads.leader.watermarks();
                leads.leader.proposal_refused(proposal.state.version);
                self.advance(&replica, leads, before);
            }
            self.watchlist.watch(&replica);
        }
    }
}

fn alter_isr(id: PartitionId, proposal: &Proposal) -> Command {
    let member = |member: &Member| (member.node, member.incarnation);
    Command::AlterIsr {
        partition: cluster_id(id),
        leader_epoch: proposal.leader_epoch,
        partition_epoch: u32::try_from(proposal.state.version).expect("the version is a partition epoch"),
        members: proposal.state.members.iter().map(member).collect(),
    }
}
