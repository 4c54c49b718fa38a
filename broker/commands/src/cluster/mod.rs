//! `ringlog cluster`: the state of a cluster, and its operation.

mod election;
mod machines;
mod moving;
mod progress;
mod settings;
mod status;
mod upgrade;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use ringlog_broker_base::config;
use ringlog_client::{ChangeCluster, UpgradeAction, block_on};
use ringlog_reactor::say;

use self::election::Loss;
use self::machines::Nodes;
use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::topic::parse_setting;

/// Show the nodes of a cluster, move partitions, and remove nodes
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog cluster status --broker a:7171,b:7171,c:7171
  ringlog cluster drain 2                       # before work on node 2; afterwards: drain 2 --undo
  ringlog cluster reassign orders --to 1,3,4
  ringlog cluster empty 2 && ringlog cluster remove 2")]
pub struct ClusterArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    broker: BrokerAddress,
}

/// Whether the level of the cluster is held.
#[derive(Clone, Copy, ValueEnum)]
enum Hold {
    On,
    Off,
}

#[derive(Subcommand)]
enum Action {
    /// Show the nodes, the metadata quorum, and replicas that are not in sync
    #[command(after_help = "\
Exit codes: 0: all nodes run, and all replicas are in sync; 1: some do not, or no node answers; 2: the metadata \
quorum has no leader, so nothing can be changed.

Example:
  ringlog cluster status --json")]
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show the versions of the nodes, and when the cluster begins to use what a new one brings
    #[command(after_help = "\
After all nodes run a new version, the level of the cluster rises: the nodes then use new formats. That happens by itself \
an hour after the last node was upgraded. Until then, each node can go back to the earlier version.

Examples:
  ringlog cluster upgrade
  ringlog cluster upgrade --now        # do not wait for the hour
  ringlog cluster upgrade --hold on    # do not raise the level, until: --hold off")]
    Upgrade {
        /// Raise the level now; after that, no node can go back
        #[arg(long, conflicts_with = "hold")]
        now: bool,
        /// Hold the level, or let it rise again
        #[arg(long, value_name = "ON|OFF", ignore_case = true)]
        hold: Option<Hold>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show the order in which to restart the nodes
    #[command(after_help = "\
Example:
  ringlog cluster restart-plan")]
    RestartPlan,
    /// Check whether a node can stop without anything standing still
    #[command(after_help = "\
Exit codes: 0: it can; 1: it cannot now, and the reason is printed.

Examples:
  until ringlog cluster may-stop 2; do sleep 5; done && systemctl restart ringlog
  ringlog cluster may-stop --machine db-7      # all its nodes at once")]
    MayStop(Nodes),
    /// Let other nodes lead the partitions of a node
    #[command(after_help = "\
The node keeps its replicas up to date, and gets no new ones. Without this, the other nodes take over when the node \
stops.

Examples:
  ringlog cluster drain 2
  ringlog cluster drain 2 --undo
  ringlog cluster drain --machine db-7")]
    Drain {
        #[command(flatten)]
        nodes: Nodes,
        /// Allow leaders and new replicas there again
        #[arg(long)]
        undo: bool,
    },
    /// Move all replicas of a node to other nodes
    #[command(after_help = "\
The node may run or not. Clients notice nothing: an old replica is removed when the new one is in sync. If the command \
is interrupted, the cluster goes on: `ringlog cluster moves` shows how far it is, and `drain NODE --undo` ends it.

Example:
  ringlog cluster empty 2")]
    Empty {
        /// The node's number
        node: u32,
    },
    /// Spread replicas over racks, and even out bytes, load and numbers, for example after a node has joined
    #[command(after_help = "\
Clients notice nothing: an old replica is removed when the new one is in sync. If the command is interrupted, the \
cluster goes on: `ringlog cluster moves` shows how far it is.

Examples:
  ringlog cluster balance --plan
  ringlog cluster balance")]
    Balance {
        /// Only show the moves and their bytes
        #[arg(long)]
        plan: bool,
    },
    /// Move all replicas of a node to one other node
    #[command(after_help = "\
The old node may run or not. The new one must have none of its partitions. As with `empty`, the cluster goes on if the \
command is interrupted.

Example:
  ringlog cluster replace 2 --by 5")]
    Replace {
        /// The number of the node that is emptied
        node: u32,
        /// The number of the node that gets its replicas
        #[arg(long, value_name = "NODE")]
        by: u32,
    },
    /// Show the partitions that move, with the bytes and the time that are left
    #[command(after_help = "\
The rate is measured for two seconds. The time is for the moves that have begun; while a node is emptied or the cluster \
is balanced, more may follow.

Examples:
  ringlog cluster moves
  ringlog cluster moves --cancel")]
    Moves {
        /// End all moves: each partition stays on the nodes that it had, and drained nodes stay drained
        #[arg(long, conflicts_with = "json")]
        cancel: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Change the settings of the cluster, or show them
    #[command(after_help = "\
Settings:
  move.rate           bytes a second for replicas that are not in sync, on each node
  move.rate.NODE      the same for one node
  move.disk.percent   no replica moves to a disk that would then be fuller (default: 85)
  balance.auto        true: balance after a node has joined, and every ten minutes
  replace.after       empty a node that has been offline for so long, such as 30m
  voters              the 3 or 5 nodes that vote, such as 1,2,5 (default: the cluster chooses)
  replicas.none       nodes that store no topics, such as a voter at a third site

Examples:
  ringlog cluster set move.rate=50MiB/s
  ringlog cluster set --unset move.rate
  ringlog cluster set                        # shows what is set")]
    Set {
        /// A setting and its new value
        #[arg(value_name = "KEY=VALUE", value_parser = parse_setting)]
        set: Vec<(String, String)>,
        /// Give a setting its default
        #[arg(long, value_name = "KEY")]
        unset: Vec<String>,
    },
    /// Remove a node that is empty and stopped
    #[command(after_help = "\
Example:
  ringlog cluster empty 2     # then stop node 2
  ringlog cluster remove 2")]
    Remove {
        /// The node's number
        node: u32,
    },
    /// Move the partitions of a topic to other nodes, or change the number of replicas
    #[command(after_help = "\
The command waits until the new replicas are in sync. If it is interrupted, the move goes on. To cancel a move, name the \
old nodes.

Examples:
  ringlog cluster reassign orders --to 1,2,4
  ringlog cluster reassign orders --partition 3 --to 4,1,2")]
    Reassign {
        /// The topic
        topic: String,
        /// Only this partition
        #[arg(long, value_name = "N")]
        partition: Option<u32>,
        /// The nodes that are to have a replica; the first one leads
        #[arg(long, value_name = "NODES", value_delimiter = ',', required = true)]
        to: Vec<u32>,
    },
    /// Elect a leader for a partition whose last copies are lost
    #[command(after_help = "\
A partition has no leader if none of the nodes with all its records runs. Start one of these nodes if that is possible. \
Otherwise this command lets the node with the longest log lead. That node first gets what the object store has. Other \
records that it lacks are lost, even if they were acknowledged. Without --accept-loss, nothing is changed, unless it is \
certain that no record is lost.

Example:
  ringlog cluster elect orders --partition 3")]
    Elect {
        /// The topic
        topic: String,
        /// The partition
        #[arg(long, value_name = "N")]
        partition: u32,
        /// Elect the leader, and lose the records that it lacks
        #[arg(long)]
        accept_loss: bool,
        /// Do not copy from the object store: its records stay only in the earlier restore points
        #[arg(long, requires = "accept_loss")]
        without_store: bool,
    },
    /// Go on with one data directory when the disks of most nodes are lost
    #[command(after_help = "\
A cluster needs a majority of its voters. If their disks are lost for ever, this command makes the folder that is left a \
cluster of its own. No broker may use the folder. The command shows which records may be missing. Without --accept-loss, \
it changes nothing. If several folders are left, look at each of them, and choose the best one.

Then start the node as always, and the other nodes with empty folders. They get their replicas again. The nodes must not \
start with what is left of their old folders: those belong to the old cluster.

Example:
  ringlog cluster recover --data /var/lib/ringlog
  ringlog cluster recover --data /var/lib/ringlog --accept-loss")]
    Recover {
        /// The data directory
        #[arg(long, value_name = "DIR", default_value = config::default_data_dir())]
        data: PathBuf,
        /// Make the directory a cluster, and lose the records that it lacks
        #[arg(long)]
        accept_loss: bool,
    },
}

/// Runs the chosen action. `recover` gets the data directory, and whether the loss is accepted.
pub fn run(args: &ClusterArgs, recover: fn(&Path, bool) -> Result<(), Failure>) -> Result<(), Failure> {
    if let Action::Recover { data, accept_loss } = &args.action {
        let data = config::data_folder(data.clone()).map_err(Failure::refused)?;
        return recover(&data, *accept_loss);
    }
    let client = args.broker.connect()?;
    let admin = client.admin();
    match &args.action {
        Action::Status { json } => status::show(&admin, *json),
        Action::Upgrade { now, hold, json } => {
            let action = match (now, hold) {
                (true, _) => UpgradeAction::Now,
                (false, Some(Hold::On)) => UpgradeAction::Hold,
                (false, Some(Hold::Off)) => UpgradeAction::Allow,
                (false, None) => UpgradeAction::Describe,
            };
            upgrade::show(&admin, action, *json)
        }
        Action::RestartPlan => upgrade::plan(&admin),
        Action::MayStop(nodes) => upgrade::may_stop(&admin, nodes),
        Action::Drain { nodes, undo } => machines::drain(&admin, nodes, *undo),
        Action::Empty { node } => moving::empty(&admin, *node),
        Action::Balance { plan: false } => moving::balance(&admin),
        Action::Balance { plan: true } => progress::show_plan(&admin),
        Action::Replace { node, by } => moving::replace(&admin, *node, *by),
        Action::Moves { cancel: false, json } => progress::show(&admin, *json),
        Action::Moves { cancel: true, .. } => {
            block_on(admin.cancel_moves())?;
            say!(
                "all moves are cancelled; `ringlog cluster drain NODE --undo` ends the drain of a node that was being emptied"
            );
            Ok(())
        }
        Action::Set { set, unset } => settings::run(&admin, set, unset),
        Action::Remove { node } => {
            block_on(admin.change_cluster(ChangeCluster::Remove { node: *node }))?;
            say!("removed node {node}");
            Ok(())
        }
        Action::Reassign { topic, partition, to } => moving::reassign(&admin, topic, *partition, to),
        Action::Elect { topic, partition, accept_loss, without_store } => {
            let loss = match (accept_loss, without_store) {
                (false, _) => Loss::Refused,
                (true, false) => Loss::Accepted,
                (true, true) => Loss::AlsoOfStore,
            };
            election::elect(&admin, topic, *partition, loss)
        }
        Action::Recover { .. } => unreachable!("it needs no broker"),
    }
}
