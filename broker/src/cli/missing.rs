//! Explains what readers miss when brokers are unavailable.

use std::time::Duration;

use ringlog_broker_commands::failure::Failure;
use ringlog_client::{
    Admin, Client, ClusterNode, ConnectError, ErrorCode, Position, block_on, block_on_timeout,
};

/// How long the brokers may take to explain something.
const EXPLAINED_WITHIN: Duration = Duration::from_secs(1);

/// Explains why no records come from a topic, if one of its partitions has no leader.
pub fn leader_of(admin: &Admin, topic: &str) -> Option<String> {
    let ask = async {
        let cluster = admin.cluster(Some(topic)).await.ok()?;
        let partition = cluster.partitions.iter().find(|known| known.leader == 0)?.partition;
        let answer = admin.offsets_within(topic, partition, Position::End, Duration::ZERO).await;
        answer.err().map(|error| error.to_string())
    };
    block_on_timeout(EXPLAINED_WITHIN, ask).flatten()
}

/// The hint that a reader which has not reached the end of a topic may wait for the object store.
pub fn old_records_of(admin: &Admin, topic: &str) -> Option<String> {
    let status = block_on_timeout(EXPLAINED_WITHIN, admin.remote_status())?.ok()?;
    status.topics.iter().find(|one| one.name == topic && one.remote_only > 0)?;
    Some(
        "old records are only in the object store; see `ringlog remote status`, or raise --timeout"
            .to_owned(),
    )
}

/// Fails if other brokers may have newer records. That is possible only if the connected broker reaches no
/// majority. Then either another broker must reach a majority, so that the client has found the newest
/// leader, or all other brokers must lead nothing.
pub fn newer_records(admin: &Admin) -> Result<(), Failure> {
    let cluster = block_on(admin.cluster(None))?;
    if cluster.controller > 0 {
        return Ok(());
    }
    let mut silent = None;
    for node in cluster.nodes.iter().filter(|node| !node.is_running) {
        match block_on(state_of(node)) {
            State::HearsMajority => return Ok(()),
            State::LeadsNothing => {}
            State::Unknown => silent = Some(node),
        }
    }
    let Some(ClusterNode { node, address, .. }) = silent else { return Ok(()) };
    Err(Failure::said(format!(
        "the brokers that answer are no majority, and node {node} at {address} may have newer records; start it, or connect from where it can be reached"
    )))
}

/// The state of a node that the connected broker does not reach, found by asking that node directly.
enum State {
    HearsMajority,
    LeadsNothing,
    Unknown,
}

async fn state_of(node: &ClusterNode) -> State {
    let connecting = Client::builder().connect_timeout(EXPLAINED_WITHIN).connect([node.address.as_str()]);
    match connecting.await {
        Ok(client) => match client.admin().cluster(None).await {
            Ok(cluster) if cluster.controller > 0 => State::HearsMajority,
            Ok(_) => State::LeadsNothing,
            Err(_) => State::Unknown,
        },
        Err(ConnectError::NoBroker { reason, .. }) if &*reason == "connection refused" => State::LeadsNothing,
        Err(ConnectError::Refused { refusal, .. }) if refusal.code == ErrorCode::NoQuorum => {
            State::LeadsNothing
        }
        Err(_) => State::Unknown,
    }
}
