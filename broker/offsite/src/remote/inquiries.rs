//! Asks all shards of all nodes about the object store, and answers for this node. `docs/wire.md` describes
//! the JSON. Both sides are on shard 0.

use std::rc::Rc;

use futures_util::future::join_all;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::boxed;
use ringlog_remote::address::Address;
use ringlog_remote::homes;
use ringlog_replication::report::Inquiry;
use serde::{Deserialize, Serialize};

use super::drafts::Drafts;
use super::registry::{Remote, Report};

/// A request for each shard. The numbers are those of restore points.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Ask {
    Hold(u64),
    NoteGroups(u64),
    NoteEnds(u64),
    Release(u64),
    Share(u64),
    Report,
    /// Whether the node finds this home at an address.
    Find(Address, u64),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Answer {
    Done,
    Failed(String),
    /// The logs of coordinators that have committed nothing, with their leader epochs.
    Held(Vec<(u32, i32)>),
    Writing,
    /// The name of the shard's share.
    Written(String),
    Report(Report),
}

/// The answers of the shards of this node.
#[boxed]
pub async fn of_node(_: ByBroker, shard: &Shard, question: &str) -> Vec<u8> {
    let answers = match serde_json::from_str(question) {
        Ok(ask) => of_shards(shard, &ask).await,
        Err(_) => vec![Answer::Failed("it has an earlier release".to_owned())],
    };
    serde_json::to_vec(&answers).expect("it is plain data")
}

async fn of_shards(shard: &Shard, ask: &Ask) -> Vec<Answer> {
    let cores = if matches!(ask, Ask::Find(..)) { 1 } else { shard.cores().count() };
    let of_core = |(core, ask)| shard.cores().call(core, move |remote| answer(remote, ask));
    let answers = join_all((0..cores).map(|core| (core, ask.clone())).map(of_core)).await;
    answers.into_iter().map(|answer| answer.unwrap_or(Answer::Failed("it stops".to_owned()))).collect()
}

async fn answer(remote: Rc<Remote>, ask: Ask) -> Answer {
    let failed = |why: &str| Answer::Failed(why.to_owned());
    let Some(drafts) = remote.shard.offered::<Drafts>() else { return failed("it stops") };
    let draft = match &ask {
        Ask::Report => return Answer::Report(remote.report()),
        Ask::Find(address, home) => {
            let found = homes::owner(&remote.open(address), *home).await;
            return found.map_or_else(|error| failed(&error.to_string()), |_| Answer::Done);
        }
        Ask::Hold(number) => remote.active().and_then(|link| drafts.begin(link, *number)),
        Ask::NoteGroups(number) | Ask::NoteEnds(number) | Ask::Release(number) | Ask::Share(number) => {
            drafts.find(*number)
        }
    };
    let Some(draft) = draft else { return failed("it has not begun this point") };
    match ask {
        Ask::Hold(_) => draft.hold().await,
        Ask::NoteGroups(_) => draft.note_groups().await,
        Ask::NoteEnds(_) => draft.note_ends().await,
        Ask::Release(_) => return Answer::Held(draft.release()),
        _ => {
            return draft
                .outcome()
                .map_or(Answer::Writing, |outcome| outcome.map_or_else(Answer::Failed, Answer::Written));
        }
    }
    Answer::Done
}

/// The nodes that run.
pub(super) fn nodes(shard: &Shard) -> Vec<u32> {
    let Some(replicas) = shard.replicas() else { return vec![shard.node().number] };
    let cluster = replicas.cluster();
    cluster.nodes.keys().copied().filter(|node| cluster.is_active(*node)).collect()
}

/// The answers of each of these nodes that has answered in time.
pub(super) async fn ask(shard: &Shard, nodes: &[u32], ask: Ask) -> Vec<(u32, Vec<Answer>)> {
    let Some(replicas) = shard.replicas() else {
        return vec![(shard.node().number, of_shards(shard, &ask).await)];
    };
    let question = serde_json::to_string(&ask).expect("it is plain data");
    let of = async |node: &u32| {
        let answer = replicas.inquire(*node, Inquiry::Remote(question.clone())).await?;
        Some((*node, serde_json::from_slice(&answer).ok()?))
    };
    join_all(nodes.iter().map(of)).await.into_iter().flatten().collect()
}

/// The reports of all shards that answer, each with its node.
pub(super) async fn reports(shard: &Shard) -> Vec<(u32, Report)> {
    let answers = ask(shard, &nodes(shard), Ask::Report).await.into_iter();
    let all = answers.flat_map(|(node, answers)| answers.into_iter().map(move |answer| (node, answer)));
    all.filter_map(
        |(node, answer)| if let Answer::Report(report) = answer { Some((node, report)) } else { None },
    )
    .collect()
}
