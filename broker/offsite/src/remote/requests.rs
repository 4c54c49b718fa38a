//! Asks all shards of all nodes about the object store, and answers for this node. `docs/wire.md` describes
//! the JSON. Both sides are on shard 0.

use std::rc::Rc;

use futures_util::future::join_all;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::boxed;
use ringlog_remote::address::Address;
use ringlog_remote::homes;
use ringlog_replication::report::NodeRequest;
use serde::{Deserialize, Serialize};

use super::corruption::{self, Quarantined};
use super::drafts::Drafts;
use super::registry::{Remote, Report};
use super::replica_jobs::{self, Job, Progress};

/// A request for each shard. The numbers are those of restore points.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    Hold(u64),
    NoteGroups(u64),
    NoteEnds(u64),
    Release(u64),
    Share(u64),
    Report,
    /// A report about the topic with this id alone, with the figures of this moment.
    Count(u64),
    /// Whether the node finds this home at an address.
    Find(Address, u64),
    Replica(Job),
    Quarantined,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reply {
    Done,
    Failed(String),
    /// The logs of coordinators that have committed nothing, with their leader epochs.
    Held(Vec<(u32, i32)>),
    Writing,
    /// The name of the shard's share.
    Written(String),
    Report(Report),
    Replica(Progress),
    Quarantined(Vec<Quarantined>),
}

/// The replies of the shards of this node.
#[boxed]
pub async fn of_node(_: ByBroker, shard: &Shard, json: &str) -> Vec<u8> {
    let replies = match serde_json::from_str(json) {
        Ok(request) => of_shards(shard, &request).await,
        Err(_) => vec![Reply::Failed("it has an earlier release".to_owned())],
    };
    serde_json::to_vec(&replies).expect("it is plain data")
}

async fn of_shards(shard: &Shard, request: &Request) -> Vec<Reply> {
    let cores = if matches!(request, Request::Find(..)) { 1 } else { shard.cores().count() };
    let of_core = |(core, request)| shard.cores().call(core, move |remote| handle(remote, request));
    let replies = join_all((0..cores).map(|core| (core, request.clone())).map(of_core)).await;
    replies.into_iter().map(|reply| reply.unwrap_or(Reply::Failed("it stops".to_owned()))).collect()
}

async fn handle(remote: Rc<Remote>, request: Request) -> Reply {
    let failed = |why: &str| Reply::Failed(why.to_owned());
    let Some(drafts) = remote.shard.service::<Drafts>() else { return failed("it stops") };
    let draft = match &request {
        Request::Report => return Reply::Report(remote.report()),
        Request::Count(topic) => return Reply::Report(remote.count(*topic)),
        Request::Find(address, home) => {
            let found = homes::find(&remote.open(address), *home).await;
            return found.map_or_else(|error| failed(&error.to_string()), |_| Reply::Done);
        }
        Request::Replica(job) => {
            return replica_jobs::handle(&remote, *job).map_or(Reply::Done, Reply::Replica);
        }
        Request::Quarantined => return Reply::Quarantined(corruption::of_shard(&remote.shard).await),
        Request::Hold(number) => remote.active().and_then(|link| drafts.begin(link, *number)),
        Request::NoteGroups(number)
        | Request::NoteEnds(number)
        | Request::Release(number)
        | Request::Share(number) => drafts.find(*number),
    };
    let Some(draft) = draft else { return failed("it has not begun this point") };
    match request {
        Request::Hold(_) => draft.hold().await,
        Request::NoteGroups(_) => draft.note_groups().await,
        Request::NoteEnds(_) => draft.note_ends().await,
        Request::Release(_) => return Reply::Held(draft.release()),
        _ => {
            return draft
                .outcome()
                .map_or(Reply::Writing, |outcome| outcome.map_or_else(Reply::Failed, Reply::Written));
        }
    }
    Reply::Done
}

/// The nodes that run.
pub(super) fn nodes(shard: &Shard) -> Vec<u32> {
    let Some(replicas) = shard.replicas() else { return vec![shard.node().number] };
    let cluster = replicas.cluster();
    cluster.nodes.keys().copied().filter(|node| cluster.is_active(*node)).collect()
}

/// The replies of each of these nodes that has answered in time.
pub(super) async fn ask(shard: &Shard, nodes: &[u32], request: Request) -> Vec<(u32, Vec<Reply>)> {
    let Some(replicas) = shard.replicas() else {
        return vec![(shard.node().number, of_shards(shard, &request).await)];
    };
    let json = serde_json::to_string(&request).expect("it is plain data");
    let of = async |node: &u32| {
        let reply = replicas.send_node_request(*node, NodeRequest::Remote(json.clone())).await?;
        Some((*node, serde_json::from_slice(&reply).ok()?))
    };
    join_all(nodes.iter().map(of)).await.into_iter().flatten().collect()
}

/// The reports of all shards that answer, each with its node.
pub(super) async fn reports(shard: &Shard) -> Vec<(u32, Report)> {
    gather_reports(shard, Request::Report).await
}

/// As [`reports`], for any request that a shard answers with a report.
pub(super) async fn gather_reports(shard: &Shard, request: Request) -> Vec<(u32, Report)> {
    let replies = ask(shard, &nodes(shard), request).await.into_iter();
    let all = replies.flat_map(|(node, replies)| replies.into_iter().map(move |reply| (node, reply)));
    all.filter_map(
        |(node, reply)| if let Reply::Report(report) = reply { Some((node, report)) } else { None },
    )
    .collect()
}
