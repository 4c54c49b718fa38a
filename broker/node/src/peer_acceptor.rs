//! Accepts the connections of other nodes, on a port of their own. So clients cannot keep other nodes out.

use std::rc::Rc;

use ringlog_broker_admin::Stage;
use ringlog_broker_base::cores::inner::InnerPort;
use ringlog_broker_base::cores::{ClusterMessage, CoreMessage, Cores, HOME_SHARD};
use ringlog_broker_base::limits::{HANDSHAKE_WITHIN, MAX_INNER_CLIENT_BYTES, MAX_PEER_HANDSHAKES};
use ringlog_broker_base::metadata::identity::{Identity, OtherNode};
use ringlog_broker_base::net::ports::secure_node;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::{NO_LOGIN, Security};
use ringlog_broker_cluster::replica::dialer::{answer_to, check_hello};
use ringlog_broker_cluster::replica::packets::{read_first, read_opening_up_to};
use ringlog_broker_control::found_cluster::Founder;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::limits::MAX_HANDSHAKE_BYTES;
use ringlog_reactor::net::Listener;
use ringlog_reactor::timeout;
use ringlog_replication::introduction::{
    Denial, History, INTRODUCED, InnerClient, Introduction, Opening, Start,
};
use ringlog_replication::levels;
use ringlog_replication::packet::{Hello, Packet};

use super::handshakes::Handshakes;

/// The identity and the state of this node, for the nodes that connect to it.
pub struct Host {
    /// This node.
    pub identity: Identity,
    /// The node's starts.
    pub history: History,
    /// Answers nodes that have no cluster yet.
    pub founder: Rc<Founder>,
    /// The shards.
    pub cores: Cores,
    /// The node's certificates.
    pub security: Rc<Security>,
    /// The stage, which has the figures for the console.
    pub stage: Stage,
}

/// Accepts nodes forever.
pub async fn accept(listener: Rc<Listener>, host: Host) {
    let host = Rc::new(host);
    let handshakes = Handshakes::new(|| MAX_PEER_HANDSHAKES);
    handshakes.accept_each(&listener, |stream| Rc::clone(&host).introduce(stream)).await;
}

impl Host {
    async fn introduce(self: Rc<Self>, mut stream: Stream) {
        if secure_node(&mut stream, &self.security).await.is_err() {
            return;
        }
        match timeout(HANDSHAKE_WITHIN, read_first(&stream)).await {
            Ok(Ok(Packet::Hello(hello))) => self.greeted(stream, hello).await,
            Ok(Ok(handshake @ Packet::Handshake { .. })) => {
                if let Some(answer) = self.founder.answer(handshake).await {
                    let _ = timeout(HANDSHAKE_WITHIN, stream.send(vec![answer.encode(0).into()])).await;
                }
            }
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::InvalidData && !stream.has_tls() => {
                let reason = "it is no node, or it uses TLS and this node has no --peer-cert";
                self.security.refuse(
                    "another node",
                    &Caller::node(stream.peer_addr().ip()),
                    NO_LOGIN,
                    reason,
                );
            }
            Ok(Ok(_) | Err(_)) | Err(_) => {
                tracing::debug!("a connection to the port for nodes did not begin as that of a node");
            }
        }
    }

    /// Serves the inner client of another node as its user.
    async fn serve_inner(&self, stream: Stream, checked: Result<(Hello, InnerClient), String>) {
        let identify = async |home: Rc<Shard>| {
            let (hello, client) = checked?;
            home.replicas().expect("only a cluster has this port").caller_of(&hello, client)
        };
        let Some(caller) = self.cores.call(HOME_SHARD, identify).await else { return };
        let answer = match &caller {
            Ok(_) => Packet::Welcome { from: self.identity.me },
            Err(reason) => Packet::Refused { reason: reason.clone() },
        };
        let sent = timeout(HANDSHAKE_WITHIN, stream.send(vec![answer.encode(0).into()])).await;
        if let (Ok(Ok(())), Ok(caller)) = (sent, caller) {
            self.cores
                .pass_on(HOME_SHARD, stream, |offers, stream| (offers.get::<InnerPort>().0)(stream, caller));
        }
    }

    /// Gives the console of another node the figures of this one. Any other caller gets no answer.
    async fn answer(&self, stream: Stream, hello: Hello, request: String) -> Option<()> {
        let check = async move |home: Rc<Shard>| home.replicas()?.check_member(&hello).ok();
        self.cores.call(HOME_SHARD, check).await??;
        let figures = self.stage.figures(request).await?;
        let length = u32::try_from(figures.len()).ok()?.to_le_bytes().to_vec();
        let answer = [Packet::Welcome { from: self.identity.me }.encode(0), length, figures];
        stream.send(answer.map(Into::into).into()).await.ok()
    }

    /// Passes the connection of another node to the shard that it wants.
    async fn greeted(&self, stream: Stream, hello: Hello) {
        let mut other = OtherNode {
            voter: hello.from,
            history: History::unknown(Start { generation: hello.generation, id: 0 }),
            newest: levels::FIRST,
            address: None,
        };
        let checked = check_hello(self.identity, &hello);
        if hello.version == INTRODUCED {
            let most = if checked.is_ok() { MAX_INNER_CLIENT_BYTES } else { MAX_HANDSHAKE_BYTES };
            match timeout(HANDSHAKE_WITHIN, read_opening_up_to(&stream, most)).await {
                Ok(Ok(Opening::Introduction(Introduction { newest, address, history, .. }))) => {
                    other = OtherNode { history, newest, address: Some(address), ..other };
                }
                Ok(Ok(Opening::InnerClient(client))) => {
                    return self.serve_inner(stream, checked.map(|()| (hello, client))).await;
                }
                Ok(Ok(Opening::ConsoleRequest(request))) if checked.is_ok() => {
                    let _sent = timeout(HANDSHAKE_WITHIN, self.answer(stream, hello, request)).await;
                    return;
                }
                _ => return,
            }
        }
        match checked {
            Ok(()) => {
                let message = ClusterMessage::NewNode(stream.into_parts(), Box::new(other));
                self.cores.send(hello.shard % self.cores.count(), CoreMessage::OfCluster(message)).await;
            }
            Err(reason) => {
                // A node that tries all addresses that it knows reaches wrong ones too.
                let is_for_me = hello.to == self.identity.me.node;
                if is_for_me || other.address.is_none() {
                    let is_of_other_cluster = is_for_me && hello.cluster != self.identity.cluster;
                    let refused = &self.security.node().refused_nodes;
                    refused.note(hello.from.node, stream.peer_addr().ip(), &reason, is_of_other_cluster);
                }
                let denial = Some(Denial { is_final: false, reason });
                let answer = answer_to(&other, self.identity.me, &self.history, denial);
                let _ = timeout(HANDSHAKE_WITHIN, stream.send(vec![answer.encode().into()])).await;
                stream.shutdown();
            }
        }
    }
}
