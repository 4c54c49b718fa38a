//! Accepts the connections of other nodes, on a port of their own. So clients cannot keep other nodes out.

use std::collections::VecDeque;
use std::rc::Rc;

use ringlog_reactor::net::{Listener, TcpStream};
use ringlog_reactor::{Task, sleep, spawn, timeout};
use ringlog_replication::introduction::{Denial, History, INTRODUCED, Introduction, Opening, Start};
use ringlog_replication::levels;
use ringlog_replication::packet::{Hello, Packet};

use crate::control::found_cluster::Founder;
use crate::limits::{HANDSHAKE_WITHIN, MAX_PEER_HANDSHAKES, PEER_RETRY_AFTER};
use crate::metadata::identity::{Identity, OtherNode};
use crate::peers::{ClusterMessage, PeerMessage, Peers};
use crate::replica::dialer::{answer_to, check_hello};
use crate::replica::packets::{read_first, read_opening};

/// Who this node is, for those that connect to it.
pub struct Host {
    /// This node.
    pub identity: Identity,
    /// Its starts.
    pub history: History,
    /// Answers nodes that have no cluster yet.
    pub founder: Rc<Founder>,
    /// The shards.
    pub peers: Peers,
}

/// Accepts nodes for ever.
pub async fn accept(listener: Rc<Listener>, host: Host) {
    let host = Rc::new(host);
    let mut handshakes: VecDeque<Task<()>> = VecDeque::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PEER_RETRY_AFTER).await;
            continue;
        };
        handshakes.retain(|handshake| !handshake.is_finished());
        if handshakes.len() >= MAX_PEER_HANDSHAKES {
            handshakes.pop_front();
        }
        let host = Rc::clone(&host);
        handshakes.push_back(spawn(async move { host.introduce(stream).await }));
    }
}

impl Host {
    async fn introduce(&self, stream: TcpStream) {
        match timeout(HANDSHAKE_WITHIN, read_first(&stream)).await {
            Ok(Ok(Packet::Hello(hello))) => self.greeted(stream, hello).await,
            Ok(Ok(greeting @ Packet::Greeting { .. })) => {
                if let Some(answer) = self.founder.answer(greeting).await {
                    let _ = timeout(HANDSHAKE_WITHIN, stream.send(vec![answer.encode(0).into()])).await;
                }
            }
            Ok(Ok(_) | Err(_)) | Err(_) => {
                tracing::debug!("a connection to the port for nodes did not begin as that of a node");
            }
        }
    }

    /// Passes the connection of another node to the shard that it wants.
    async fn greeted(&self, stream: TcpStream, hello: Hello) {
        let mut other = OtherNode {
            voter: hello.from,
            history: History::unknown(Start { generation: hello.generation, id: 0 }),
            newest: levels::FIRST,
            address: None,
        };
        if hello.version == INTRODUCED {
            let Ok(Ok(Opening::Introduction(introduction))) =
                timeout(HANDSHAKE_WITHIN, read_opening(&stream)).await
            else {
                return;
            };
            let Introduction { newest, address, history, .. } = introduction;
            other = OtherNode { history, newest, address: Some(address), ..other };
        }
        match check_hello(self.identity, &hello) {
            Ok(()) => {
                let message = ClusterMessage::NewNode(stream.into_parts(), Box::new(other));
                self.peers.send(hello.shard % self.peers.count(), PeerMessage::OfCluster(message)).await;
            }
            Err(reason) => {
                // A node that tries all addresses that it knows reaches wrong ones too.
                if hello.to == self.identity.me.node || other.address.is_none() {
                    tracing::warn!(node = hello.from.node, reason, "refused the connection of another node");
                }
                let denial = Some(Denial { is_final: false, reason });
                let answer = answer_to(&other, self.identity.me, &self.history, denial);
                let _ = timeout(HANDSHAKE_WITHIN, stream.send(vec![answer.encode().into()])).await;
                stream.shutdown();
            }
        }
    }
}
