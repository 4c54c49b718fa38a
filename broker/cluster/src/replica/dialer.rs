//! Connects to other nodes, and accepts their connections.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use ringlog_broker_base::config::NodeAddress;
use ringlog_broker_base::limits::{
    HANDSHAKE_WITHIN, PEER_CONNECT_WITHIN, PEER_RETRY_AFTER, PEER_SILENT_AFTER,
};
use ringlog_broker_base::metadata::identity::{Identity, OtherNode};
use ringlog_broker_base::net::stream::Stream;
use ringlog_reactor::{Instant, Task, boxed, now, sleep, spawn, timeout};
use ringlog_replication::introduction::{Denial, History, INTRODUCED, Opening, Reception};
use ringlog_replication::levels;
use ringlog_replication::packet::{Hello, Packet, VERSION};
use ringlog_replication::quorum::voter::{NodeId, Voter};

use super::admission::NotAdmitted;
use super::feed::feed;
use super::metadata_log::METADATA_LANE;
use super::packets::{PacketReader, Received, read_first, read_opening};
use super::replicas::Replicas;
use super::session::Session;

/// Keeps a session with each shard of another node that this shard needs.
pub async fn dial(replicas: Rc<Replicas>) {
    let mut dialers: BTreeMap<(NodeId, u32), Task<()>> = BTreeMap::new();
    loop {
        let needed = replicas.sessions.more_needed();
        dialers.retain(|_, dialer| !dialer.is_finished());
        for to in replicas.wanted_sessions() {
            dialers.entry(to).or_insert_with(|| spawn(keep_connected(Rc::clone(&replicas), to)));
        }
        let _ = timeout(PEER_RETRY_AFTER, needed).await;
    }
}

/// Connects to a node, and again after each failure, as long as the session is wanted. The node may have
/// moved, so all its addresses are tried in turn. The first one is that at which it was reached last.
async fn keep_connected(replicas: Rc<Replicas>, to: (NodeId, u32)) {
    let mut last = None;
    let mut turn = 0;
    let mut complaint = Complaint::default();
    while replicas.wanted_sessions().contains(&to) {
        let mut known = replicas.addresses().find(to.0);
        if let Some(at) = known.iter().position(|address| Some(address) == last.as_ref()) {
            let reached_last = known.remove(at);
            known.insert(0, reached_last);
        }
        if let Some(address) = known.get(turn % known.len().max(1)) {
            let connecting = connect(&replicas, address, to);
            let connected = timeout(PEER_CONNECT_WITHIN, connecting).await;
            match connected.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into())) {
                Ok((stream, session)) => {
                    (last, turn, complaint) = (Some(address.clone()), 0, Complaint::default());
                    replicas.addresses().reached(to.0);
                    replicas.connected(to, &session);
                    let follower = Rc::clone(&replicas);
                    let _attaching = spawn(async move { follower.attach_to(to).await });
                    serve(&replicas, &session, stream).await;
                }
                Err(failure) => {
                    turn += 1;
                    replicas.addresses().failed(to.0, address, &failure);
                    match failure {
                        Failure::Denied(Denial { is_final, reason }) if complaint.lasts(&reason) => {
                            tracing::error!(node = to.0, %address, reason, "another node refuses this one");
                            if is_final {
                                replicas.denied(reason);
                            }
                        }
                        // Only a refusal at the last working address shows that the node's process has ended.
                        Failure::Io(error)
                            if error.kind() == io::ErrorKind::ConnectionRefused
                                && last.as_ref() == Some(address) =>
                        {
                            replicas.refused_connection(to.0);
                        }
                        _ => {}
                    }
                }
            }
        }
        sleep(PEER_RETRY_AFTER).await;
    }
}

/// Why another node was not reached.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("it refuses this node: {}", .0.reason)]
    Denied(Denial),
    #[error("node {0} answers there")]
    Other(NodeId),
    #[error("this node is starting")]
    NotAsked,
}

/// The reason why another node refuses this one. A refusal counts only if it lasts: the process that this one
/// replaces may just have ended, or the other node has not applied a change of the cluster yet.
#[derive(Default)]
struct Complaint {
    words: String,
    since: Option<Instant>,
}

impl Complaint {
    /// Notes the reason. Returns true once, when it has been the same for a while.
    fn lasts(&mut self, words: &str) -> bool {
        if words != self.words {
            *self = Complaint { words: words.to_owned(), since: Some(now()) };
        }
        self.since.take_if(|since| now() - *since > PEER_SILENT_AFTER).is_some()
    }
}

async fn connect(
    replicas: &Replicas,
    address: &NodeAddress,
    (to, shard): (NodeId, u32),
) -> Result<(Stream, Rc<Session>), Failure> {
    let shard = if shard == METADATA_LANE { 0 } else { shard };
    let address = address.find().await?;
    let stream = Stream::connect(address, replicas.security.connector()).await?;
    let Identity { cluster, me, generation, .. } = replicas.identity;
    let hello =
        |version| Packet::Hello(Hello { version, cluster, from: me, generation, to, shard }).encode(0);
    let introduction = Opening::Introduction(replicas.introduction.clone()).encode();
    let sent_at = now();
    stream.send(vec![hello(INTRODUCED).into(), introduction.into()]).await?;
    let reception = match read_opening(&stream).await? {
        Opening::Reception(reception) => reception,
        // Only a node of the first release with clusters sends this: it does not know this `Hello`.
        Opening::Packet(Packet::Refused { .. }) => {
            let stream = Stream::connect(address, replicas.security.connector()).await?;
            stream.send(vec![hello(VERSION).into()]).await?;
            return match read_first(&stream).await? {
                Packet::Welcome { from } => {
                    let history = History::silent();
                    let newest = levels::FIRST;
                    Ok((stream, Session::new(OtherNode { voter: from, history, newest, address: None })))
                }
                Packet::Refused { reason } => Err(Failure::Denied(Denial { is_final: false, reason })),
                _ => Err(io::Error::from(io::ErrorKind::InvalidData).into()),
            };
        }
        _ => return Err(io::Error::from(io::ErrorKind::InvalidData).into()),
    };
    replicas.sessions.note_round_trip(to, now() - sent_at);
    let Reception { newest, from, history, denial } = reception;
    match denial {
        _ if from.node != to => return Err(Failure::Other(from.node)),
        Some(denial) => return Err(Failure::Denied(denial)),
        None => {}
    }
    let other = OtherNode { voter: from, history, newest, address: None };
    match replicas.check_node(&other) {
        Ok(()) => Ok((stream, Session::new(other))),
        Err(NotAdmitted::NotReady) => Err(Failure::NotAsked),
        Err(NotAdmitted::Denied(denial)) => Err(io::Error::other(denial.reason).into()),
    }
}

/// Serves the connection of another node to this shard. The caller has checked its `Hello`.
#[boxed]
pub async fn accept(replicas: Rc<Replicas>, stream: Stream, other: OtherNode) {
    let denial = match replicas.check_node(&other) {
        Ok(()) => None,
        // The other node tries again.
        Err(NotAdmitted::NotReady) => return stream.shutdown(),
        Err(NotAdmitted::Denied(denial)) => Some(denial),
    };
    let answer = answer_to(&other, replicas.identity.me, &replicas.introduction.history, denial.clone());
    if denial.is_some() {
        let _ = timeout(HANDSHAKE_WITHIN, stream.send(vec![answer.encode().into()])).await;
        return stream.shutdown();
    }
    replicas.introduced(&other);
    let session = Session::new(other);
    session.welcome(&answer);
    replicas.sessions.add_inbound(&session);
    serve(&replicas, &session, stream).await;
}

/// The answer to a node that has connected. A node of the first release with clusters, which has sent no
/// address, gets an answer that it understands.
pub fn answer_to(other: &OtherNode, me: Voter, history: &History, denial: Option<Denial>) -> Opening {
    if other.address.is_some() {
        let newest = levels::newest();
        let history = history.clone();
        return Opening::Reception(Reception { newest, from: me, history, denial });
    }
    Opening::Packet(match denial {
        Some(Denial { reason, .. }) => Packet::Refused { reason },
        None => Packet::Welcome { from: me },
    })
}

async fn serve(replicas: &Rc<Replicas>, session: &Rc<Session>, stream: Stream) {
    replicas.note_start(session);
    let mut reader = PacketReader::new(stream.clone());
    let sending = {
        let session = Rc::clone(session);
        let stream = stream.clone();
        spawn(async move { session.transmit(stream).await })
    };
    let beating = {
        let session = Rc::clone(session);
        let replicas = Rc::clone(replicas);
        spawn(async move {
            let symptoms = || replicas.symptoms_for(session.peer.node);
            session.beat(|| replicas.quorum_leader(), || replicas.readiness(), symptoms).await;
        })
    };
    let feeding = spawn(feed(Rc::clone(replicas), Rc::clone(session)));
    while let Ok(Ok(Some(received))) = timeout(PEER_SILENT_AFTER, reader.next()).await {
        // A leader ends the session of a replica that has lost records. Its earlier reports must not count.
        if session.has_ended() {
            break;
        }
        match received {
            Received::Packet(packet, payload) => replicas.received(session, packet, payload).await,
            Received::Readiness(readiness) => replicas.heard_readiness(session, readiness),
        }
    }
    session.end();
    stream.shutdown();
    drop((sending, beating, feeding));
    replicas.disconnected(session).await;
}

/// Checks the `Hello` of another node.
///
/// # Errors
/// What is wrong, and what to do.
pub fn check_hello(identity: Identity, hello: &Hello) -> Result<(), String> {
    let me = identity.me.node;
    if ![VERSION, INTRODUCED].contains(&hello.version) {
        return Err(format!(
            "node {me} speaks version {INTRODUCED} of the protocol between nodes, and node {} version {}: run the same version of ringlog on both",
            hello.from.node, hello.version
        ));
    }
    if hello.cluster != identity.cluster {
        return Err(format!(
            "node {me} belongs to cluster {:032x}, and node {} to {:032x}: check the addresses in --cluster",
            identity.cluster, hello.from.node, hello.cluster
        ));
    }
    if hello.to != me {
        return Err(format!("this is node {me}, not node {}: check the addresses in --cluster", hello.to));
    }
    if hello.from.node == me {
        return Err(format!("another node has the number {me} too: give each node its own with --node"));
    }
    Ok(())
}
