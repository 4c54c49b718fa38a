//! The part of a core's main loop that only nodes of a cluster have.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::join_all;
use ringlog_broker_base::cores::{ClusterChange, ClusterMessage, CoreError, Cores, HOME_SHARD, reply_later};
use ringlog_broker_base::limits::{DISK_FULL_FOR, DISK_RETRY_AFTER, IN_SYNC_CHECK_EVERY};
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_cluster::replica::dialer;
use ringlog_broker_cluster::replica::replicas::Replicas;
use ringlog_broker_cluster::replica::role::stored_id;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::ops::usage;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_offsite::mirrors::reports;
use ringlog_broker_offsite::remote::requests;
use ringlog_reactor::{now, sleep, spawn};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::state::Cluster;
use ringlog_replication::report::NodeRequest;
use ringlog_storage::{Health, Store};

/// Handles a message about the cluster.
///
/// # Panics
/// If the node belongs to no cluster.
pub(crate) fn handle(shard: &Rc<Shard>, data_dir: &Path, message: ClusterMessage) {
    let replicas = shard.replicas().expect("the node belongs to a cluster");
    match message {
        ClusterMessage::NewNode(parts, other) => {
            spawn(dialer::accept(replicas.clone(), Stream::from_parts(parts), *other)).detach();
        }
        ClusterMessage::Changed { change, done } => {
            // The next change comes only after the reply.
            let (shard, replicas) = (Rc::clone(shard), Rc::clone(replicas));
            reply_later(done, async move {
                match change {
                    ClusterChange::Install(cluster) => {
                        let known =
                            Vec::from_iter(shard.groups().borrow().iter().map(|(name, _)| Arc::clone(name)));
                        take_groups(&shard, &cluster, known.iter().chain(cluster.groups.keys()));
                        shard.announce_setting(ByBroker, None);
                        replicas.install((*cluster).clone()).await;
                        shard.note_settings(ByBroker, None);
                    }
                    ClusterChange::Apply(commands) => {
                        let changes_settings = announce_settings(&shard, &commands);
                        replicas.apply(&commands).await;
                        if changes_settings {
                            shard.note_settings(ByBroker, None);
                        }
                        let changed = commands.iter().filter_map(|command| {
                            if let Command::ChangeGroup { name, .. } = command { Some(name) } else { None }
                        });
                        take_groups(&shard, &replicas.cluster(), changed);
                    }
                    ClusterChange::Created(topic) => replicas.topic_changed(topic).await,
                }
                Ok(())
            });
        }
        ClusterMessage::Join { join, done } => {
            let (shard, data_dir) = (Rc::clone(shard), data_dir.to_path_buf());
            reply_later(done, async move {
                shard.join(data_dir, *join).await.registered().await.map_err(CoreError::Failed)
            });
        }
        ClusterMessage::Contact { has_contact, unseen_starts } => {
            replicas.set_unseen_starts(unseen_starts);
            replicas.set_contact(has_contact);
            if !has_contact {
                let shard = Rc::clone(shard);
                spawn(async move { shard.send_clients_away().await }).detach();
            }
        }
        ClusterMessage::Propose { commands, done } => {
            let quorum = shard.quorum().expect("proposals go to the controller's shard").clone();
            reply_later(done, async move { quorum.change_all(&commands).await });
        }
    }
}

/// Answers another node, or the quorum of this one. It runs on shard 0.
pub(crate) async fn answer(shard: Rc<Shard>, request: NodeRequest) -> Vec<u8> {
    let partitions = match request {
        NodeRequest::Usage => return usage::of_node(ByBroker, &shard).await.encode(),
        NodeRequest::Mirrors => return reports::of_node(ByBroker, &shard).await,
        NodeRequest::Remote(json) => return requests::of_node(ByBroker, &shard, &json).await,
        NodeRequest::HandOver(partitions) => Vec::from_iter(partitions.into_iter().map(stored_id)),
    };
    let hand_over = |core| {
        let partitions = partitions.clone();
        shard.cores().call(core, async move |there: Rc<Shard>| {
            if let Some(replicas) = there.replicas() {
                replicas.hand_over_for_election(&partitions).await;
            }
        })
    };
    join_all((0..shard.cores().count()).map(hand_over)).await;
    Vec::new()
}

/// Announces the keys of the settings that these commands change. Returns whether there is such a command.
fn announce_settings(shard: &Shard, commands: &[Command]) -> bool {
    let mut has_any = false;
    for command in commands {
        match command {
            Command::ChangeSettings(changes) | Command::ReplaceSettings { changes, .. } => {
                changes.iter().for_each(|(key, _)| shard.announce_setting(ByBroker, Some(key)));
            }
            Command::Snapshot(_) => shard.announce_setting(ByBroker, None),
            _ => continue,
        }
        has_any = true;
    }
    has_any
}

/// Gives the shard these groups as the cluster has them.
fn take_groups<'a>(shard: &Shard, cluster: &Cluster, names: impl Iterator<Item = &'a Arc<str>>) {
    names.for_each(|name| {
        shard.set_group(ByBroker, name, cluster.groups.get(name).cloned().unwrap_or_default())
    });
}

/// Keeps the replicas of this shard connected and in their roles, and proposes changes of their in-sync sets.
pub(crate) async fn run(replicas: Rc<Replicas>, store: Store, cores: Cores) {
    let _dialing = spawn(dialer::dial(replicas.clone()));
    let _watching = spawn(watch_disk(store, cores.clone()));
    let _changing = spawn(replicas.clone().take_roles());
    let _timing = spawn(replicas.clone().find_stalls());
    let proposing = replicas.clone();
    let _proposing = spawn(async move { proposing.proposals.send(&cores).await });
    loop {
        sleep(IN_SYNC_CHECK_EVERY).await;
        replicas.review().await;
    }
}

/// Reports when the disk has been full for a while, and when it has space again. Some writes succeed on a
/// full disk too, so it must have space for a few seconds.
async fn watch_disk(store: Store, cores: Cores) {
    let (mut full_since, mut last_full, mut was_full) = (None, now(), false);
    loop {
        sleep(IN_SYNC_CHECK_EVERY).await;
        if store.health() == Health::DiskFull {
            last_full = now();
            full_since = full_since.or(Some(last_full));
        } else if now() - last_full > 3 * DISK_RETRY_AFTER {
            full_since = None;
        }
        let is_full = full_since.is_some_and(|since| now() - since >= DISK_FULL_FOR);
        if is_full != was_full {
            was_full = is_full;
            let full = cores.own();
            let note = async move |home: Rc<Shard>| {
                if let Some(quorum) = home.quorum() {
                    quorum.note_disk(full, is_full);
                }
            };
            drop(cores.start(HOME_SHARD, note).await);
        }
    }
}
