//! How the nodes of a cluster find each other. The rules are in `replication/src/quorum/bootstrap.rs`.
//!
//! Each handshake has a connection of its own, because the nodes have no common cluster yet. A node that has
//! one answers in the same connection.
//!
//! Invariant: a node founds no cluster while a member of one calls it by its number. Its list may be older
//! than that member, so it listens first, and joins the cluster of the caller.
//! Tested by `an_emptied_first_node_joins_the_nodes_that_came_later`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::rc::Rc;

use ringlog_broker_base::config::NodeAddress;
use ringlog_broker_base::limits::{
    HANDSHAKE_WITHIN, MAX_PEER_HANDSHAKES, NAME_FOUND_WITHIN, PEER_BEAT_EVERY, PEER_CONNECT_WITHIN,
    PEER_RETRY_AFTER, ROUNDS_BEFORE_FOUNDING, SAY_WAITING_EVERY,
};
use ringlog_broker_base::metadata::quorum_file::QuorumFile;
use ringlog_broker_base::metadata::random_id::RandomId;
use ringlog_broker_base::net::ports::secure_node;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_cluster::replica::packets::{read_first, read_opening};
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::net::Listener;
use ringlog_reactor::{Task, boxed, mailbox, now, sleep, spawn, timeout};
use ringlog_replication::introduction::Opening;
use ringlog_replication::packet::{Hello, Packet};
use ringlog_replication::quorum::bootstrap::{
    Bootstrap, BootstrapAction, BootstrapError, Founding, Handshake,
};
use ringlog_replication::quorum::voter::{NodeId, Voter};

/// The only node that founds a cluster.
const FOUNDER: NodeId = 1;

/// The nodes that a cluster began with, and what this one knows of the cluster.
pub struct Founder {
    security: Rc<Security>,
    nodes: Vec<NodeAddress>,
    machine: RefCell<Bootstrap>,
    /// For each node, why its last handshake got no answer.
    silent: Rc<RefCell<BTreeMap<NodeId, String>>>,
}

/// A member of a cluster that has called this node by its number.
struct Call {
    cluster: u128,
    /// The address of the member. Nodes of the first release with clusters do not send it.
    address: Option<NodeAddress>,
}

/// The calls since the last round of handshakes.
type Calls = Rc<RefCell<BTreeMap<NodeId, Call>>>;

impl Founder {
    /// `nodes` has the address of each first node, in the order of their numbers.
    pub fn new(nodes: Vec<NodeAddress>, file: &QuorumFile, security: &Rc<Security>) -> Founder {
        let list = (1..).zip(&nodes).map(|(node, _)| node).chain([file.node]).collect();
        let machine = RefCell::new(Bootstrap::new(file.me(), list, file.founding()));
        Founder { security: Rc::clone(security), nodes, machine, silent: Rc::default() }
    }

    /// Asks nodes of an existing cluster for its id and its first nodes, until one of them answers. The node
    /// joins without a vote.
    ///
    /// A node that knows the cluster already asks only once. After a failure of all nodes, those at `ask` may
    /// wait for this one. Any other node also asks the members that call it by its number, because those at
    /// `ask` may have been removed. A caller that answers is added to `ask`.
    ///
    /// # Errors
    /// What is wrong, and what to do.
    #[boxed]
    pub async fn join(
        security: &Rc<Security>,
        listener: Rc<Listener>,
        ask: &mut Vec<NodeAddress>,
        data_dir: &Path,
        file: &mut QuorumFile,
    ) -> Result<Founder, String> {
        let calls = Calls::default();
        // A handshake names no number, so it may be meant for an earlier node at this address.
        let (unheard, _) = mailbox::channel(1);
        let listen = || spawn(accept(listener, (file.node, unheard, Rc::clone(&calls)), Rc::clone(security)));
        let _accepting = file.founding().is_none().then(listen);
        let mut said_at = None;
        loop {
            let callers = calls.take().into_values().filter_map(|call| call.address);
            for address in &Vec::from_iter(ask.iter().cloned().chain(callers)) {
                let (nodes, cluster, voters) = match ask_member(address, file, security).await {
                    Some(Packet::Handshake { nodes, founding: Some((cluster, voters)), .. })
                        if !nodes.is_empty() =>
                    {
                        (nodes, cluster, voters)
                    }
                    Some(Packet::Refused { reason }) if ask.contains(address) => return Err(reason),
                    _ => continue,
                };
                let known = file.founding().map(|known| known.cluster);
                if known.is_some_and(|known| known != cluster) {
                    return Err(format!(
                        "the data folder {} belongs to another cluster than the node at {address}: correct --join or --data. If that node has lost its disk and founded a new cluster, stop it, start this node, and then start that one with an empty directory",
                        data_dir.display()
                    ));
                }
                if known.is_none() {
                    file.set_founding(&Founding { cluster, voters: voters.into_iter().collect() });
                }
                // A node that was started with --cluster before has not stored the first nodes. The position
                // in the list is a node's number, so an unknown address needs a placeholder.
                let unknown = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0);
                file.first_nodes = nodes.iter().map(|address| address.parse().unwrap_or(unknown)).collect();
                file.store(data_dir).await.map_err(|error| error.to_string())?;
                reached("node joined an existing cluster");
                if !ask.contains(address) {
                    ask.push(address.clone());
                    reached("joining node called back a member");
                    tracing::warn!(
                        "no node at --join answers; this node joins the cluster of {address}, which calls it"
                    );
                }
                break;
            }
            if file.founding().is_some() {
                let nodes = file.first_nodes.iter().copied().map(NodeAddress::from).collect();
                return Ok(Founder::new(nodes, file, security));
            }
            if is_due(&mut said_at) {
                tracing::info!(
                    "waiting for a node of the cluster: none at --join answers as a member of one"
                );
            }
            sleep(PEER_BEAT_EVERY).await;
        }
    }

    /// The first of these nodes that belongs to another cluster than this one, if one answers.
    #[boxed]
    pub async fn find_member<'a>(
        ask: &'a [NodeAddress],
        file: &QuorumFile,
        security: &Security,
    ) -> Option<&'a NodeAddress> {
        let own = file.founding().map(|founding| founding.cluster);
        for address in ask {
            match ask_member(address, file, security).await {
                Some(Packet::Handshake { founding: Some((cluster, _)), .. }) if Some(cluster) == own => {}
                Some(_) => return Some(address),
                None => {}
            }
        }
        None
    }

    /// Names the cluster to its first node, until the tasks are dropped. A node calls others only after its
    /// recovery, which may take longer than an emptied first node listens. `members` are those of `--join`.
    pub fn remind_first_node(self: &Rc<Self>, file: &QuorumFile, members: &[NodeAddress]) -> Vec<Task<()>> {
        // A node without `members` is in the list of the first node, which waits for it.
        if members.is_empty() || file.node == FOUNDER {
            return Vec::new();
        }
        let handshake =
            self.packet(&Handshake { from: file.me(), list: [].into(), founding: file.founding() });
        let is_known = |first: &&NodeAddress| first.port() != 0 && !members.contains(first);
        let remind = |address: &NodeAddress| {
            let this = Rc::clone(self);
            let address = address.clone();
            let handshake = handshake.clone();
            spawn(async move {
                loop {
                    let _ =
                        timeout(PEER_CONNECT_WITHIN, exchange(&address, &handshake, &this.security)).await;
                    sleep(PEER_BEAT_EVERY).await;
                }
            })
        };
        self.nodes.first().filter(is_known).into_iter().chain(members).map(remind).collect()
    }

    /// The addresses of the first nodes, in the order of their numbers.
    pub fn nodes(&self) -> &[NodeAddress] {
        &self.nodes
    }

    /// Waits until the nodes have founded the cluster, or one reports an existing one, and stores that.
    ///
    /// # Errors
    /// If the founding cannot be stored.
    #[boxed]
    pub async fn found(
        &self,
        listener: Rc<Listener>,
        data_dir: &Path,
        file: &mut QuorumFile,
    ) -> Result<(), String> {
        let (heard, handshakes) = mailbox::channel(MAX_PEER_HANDSHAKES);
        let mut complaint = String::new();
        let calls = Calls::default();
        let security = Rc::clone(&self.security);
        let _accepting = spawn(accept(listener, (file.node, heard.clone(), Rc::clone(&calls)), security));
        let mut said_at = None;
        let mut explained_at = None;
        // Rounds are counted instead of time, because a paused process receives no calls.
        let mut next_round = now();
        let mut quiet_rounds = 0;
        while self.machine.borrow().founding().is_none() {
            if is_due(&mut said_at) {
                self.say_waiting();
            }
            let mut actions = Vec::new();
            if now() >= next_round {
                next_round = now() + PEER_BEAT_EVERY;
                for (node, call) in calls.take() {
                    quiet_rounds = 0;
                    let is_repeated = explained_at.is_some();
                    if is_due(&mut explained_at) {
                        call.explain(node, is_repeated);
                    }
                    self.call_back(call, file, &heard);
                }
                actions = if quiet_rounds >= ROUNDS_BEFORE_FOUNDING || mutant("founds-without-listening") {
                    self.machine.borrow_mut().tick(RandomId::draw().bits())
                } else {
                    quiet_rounds += 1;
                    self.machine.borrow().handshakes()
                };
            } else if let Ok(Some(packet)) = timeout(next_round - now(), handshakes.recv()).await {
                match self.received(packet) {
                    Ok(more) => actions.extend(more),
                    // Either node may be the wrong one, and the other nodes must be able to begin without it.
                    Err(words) if words != complaint => {
                        tracing::error!("{words}");
                        complaint = words;
                    }
                    Err(_) => {}
                }
            }
            for action in actions {
                match action {
                    BootstrapAction::Persist(founding) => {
                        file.set_founding(&founding);
                        file.store(data_dir).await.map_err(|error| error.to_string())?;
                        self.machine.borrow_mut().persisted();
                    }
                    BootstrapAction::Send(node, handshake) => self.send_handshake(node, &handshake, &heard),
                }
            }
        }
        Ok(())
    }

    /// The answer to a node that does not know the cluster yet.
    #[boxed]
    pub async fn answer(&self, handshake: Packet) -> Option<Packet> {
        let own = match self.received(handshake) {
            Ok(actions) => actions.into_iter().find_map(|action| match action {
                BootstrapAction::Send(_, handshake) => Some(handshake),
                BootstrapAction::Persist(_) => None,
            })?,
            Err(reason) => return Some(Packet::Refused { reason }),
        };
        let mut answer = self.packet(&own);
        if let Packet::Handshake { nodes, .. } = &mut answer {
            // Nodes of the first release with clusters understand no names.
            for (text, node) in nodes.iter_mut().zip(&self.nodes) {
                if let Ok(Ok(address)) = timeout(NAME_FOUND_WITHIN, node.find()).await {
                    *text = address.to_string();
                }
            }
        }
        Some(answer)
    }

    fn received(&self, packet: Packet) -> Result<Vec<BootstrapAction>, String> {
        let Packet::Handshake { from, nodes, founding } = packet else { return Ok(Vec::new()) };
        let is_founded = founding.is_some() || self.machine.borrow().founding().is_some();
        if !is_founded && nodes.is_empty() {
            // The other node wants to join. It asks again.
            return Ok(Vec::new());
        }
        let list = (1..).zip(&nodes).map(|(node, _)| node).collect();
        let founding =
            founding.map(|(cluster, voters)| Founding { cluster, voters: voters.into_iter().collect() });
        let actions = if is_founded || self.addresses() == nodes {
            self.machine.borrow_mut().received(Handshake { from, list, founding })
        } else {
            Err(BootstrapError::DifferentList(from.node))
        };
        actions.map_err(|error| self.explain(error, from, &nodes))
    }

    fn explain(&self, error: BootstrapError, from: Voter, nodes: &[String]) -> String {
        match error {
            BootstrapError::DifferentList(node) => format!(
                "node {node} was started with --cluster {}, and this one with {}: use the same list on all nodes",
                nodes.join(","),
                self.addresses().join(",")
            ),
            BootstrapError::NodeIdTaken => {
                format!("another node has the number {} too: give each node its own with --node", from.node)
            }
        }
    }

    /// Logs what the start waits for, with the nodes that cannot be reached.
    fn say_waiting(&self) {
        if self.nodes.len() == 1 {
            return tracing::info!("listening for members of an existing cluster before founding a new one");
        }
        let silent = self.silent.borrow();
        let missing: String = silent.iter().map(|(node, why)| format!("; node {node} at {why}")).collect();
        tracing::info!("waiting for the other nodes in --cluster: start them with the same list{missing}");
    }

    /// Asks a caller how its cluster was founded. Without an answer, its next call causes another try.
    fn call_back(&self, call: Call, file: &QuorumFile, heard: &mailbox::Sender<Packet>) {
        let Some(address) = call.address else { return };
        let file = file.clone();
        let heard = heard.clone();
        let security = Rc::clone(&self.security);
        spawn(async move {
            let answer = ask_member(&address, &file, &security).await;
            if let Some(answer @ Packet::Handshake { founding: Some((cluster, _)), .. }) = answer
                && cluster == call.cluster
            {
                reached("emptied node called back a member");
                let _ = heard.try_send(answer);
            }
        })
        .detach();
    }

    fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(NodeAddress::to_string).collect()
    }

    fn packet(&self, handshake: &Handshake) -> Packet {
        let founding = handshake.founding.as_ref();
        Packet::Handshake {
            from: handshake.from,
            nodes: self.addresses(),
            founding: founding.map(|founding| (founding.cluster, founding.voters.iter().collect())),
        }
    }

    /// Sends a handshake to a node, without a retry: a later round sends a lost handshake again.
    fn send_handshake(&self, node: NodeId, handshake: &Handshake, heard: &mailbox::Sender<Packet>) {
        let Some(address) = self.nodes.get(node as usize - 1).cloned() else { return };
        let packet = self.packet(handshake);
        let heard = heard.clone();
        let silent = Rc::clone(&self.silent);
        let security = Rc::clone(&self.security);
        spawn(async move {
            match timeout(PEER_CONNECT_WITHIN, exchange(&address, &packet, &security)).await {
                Ok(Ok(answer)) => {
                    silent.borrow_mut().remove(&node);
                    if let Some(answer) = answer {
                        let _ = heard.try_send(answer);
                    }
                }
                Ok(Err(error)) => drop(silent.borrow_mut().insert(node, format!("{address}: {error}"))),
                Err(_) => drop(silent.borrow_mut().insert(node, format!("{address}: no answer"))),
            }
        })
        .detach();
    }
}

impl Call {
    /// Reads what follows the `Hello` of a member.
    async fn read(hello: &Hello, stream: &Stream) -> Call {
        let address = match timeout(PEER_CONNECT_WITHIN, read_opening(stream)).await {
            Ok(Ok(Opening::Introduction(introduction))) => introduction.address.parse().ok(),
            _ => None,
        };
        Call { cluster: hello.cluster, address }
    }

    /// Logs why this node founds no cluster. A first call is normal: the founder of a new cluster may call
    /// before its handshake has arrived.
    fn explain(&self, node: NodeId, is_repeated: bool) {
        let at = self.address.as_ref().map(|address| format!(" at {address}")).unwrap_or_default();
        let call = format!("node {node}{at} calls this node as a member of cluster {:032x}", self.cluster);
        if !is_repeated {
            return tracing::info!("{call}, so this node joins that cluster");
        }
        reached("called node warns that it cannot join");
        tracing::warn!(
            "{call}, so this node founds none, but it gets no answer from node {node}: start this node with --join and the address of a member"
        );
    }
}

/// Whether it is time to log again what the start waits for.
fn is_due(said_at: &mut Option<ringlog_reactor::Instant>) -> bool {
    let is_due = said_at.is_none_or(|at| now() - at > SAY_WAITING_EVERY);
    if is_due {
        *said_at = Some(now());
    }
    is_due
}

/// Asks a node for its cluster. `None`: it does not answer, or does not know one.
async fn ask_member(address: &NodeAddress, file: &QuorumFile, security: &Security) -> Option<Packet> {
    let request = Packet::Handshake { from: file.me(), nodes: Vec::new(), founding: None };
    timeout(PEER_CONNECT_WITHIN, exchange(address, &request, security)).await.ok()?.ok().flatten()
}

/// Sends a handshake. Only a node that knows its cluster answers.
async fn exchange(
    address: &NodeAddress,
    handshake: &Packet,
    security: &Security,
) -> io::Result<Option<Packet>> {
    let stream = Stream::connect(address.find().await?, security.node().connector()).await?;
    stream.send(vec![handshake.encode(0).into()]).await?;
    Ok(read_first(&stream).await.ok())
}

/// Receives handshakes, and the calls for node `me`, until the cluster exists.
async fn accept(
    listener: Rc<Listener>,
    (me, heard, calls): (NodeId, mailbox::Sender<Packet>, Calls),
    security: Rc<Security>,
) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PEER_RETRY_AFTER).await;
            continue;
        };
        let heard = heard.clone();
        let security = Rc::clone(&security);
        let mut stream = stream.into();
        let calls = Rc::clone(&calls);
        spawn(async move {
            if secure_node(&mut stream, &security).await.is_err() {
                return;
            }
            match timeout(HANDSHAKE_WITHIN, read_first(&stream)).await {
                // A member that looks for another node tries all addresses that it knows.
                Ok(Ok(Packet::Hello(hello))) if hello.to == me && hello.from.node != me => {
                    let call = Call::read(&hello, &stream).await;
                    if calls.borrow().len() < MAX_PEER_HANDSHAKES {
                        calls.borrow_mut().insert(hello.from.node, call);
                    }
                }
                // A reminder is for the first node only.
                Ok(Ok(Packet::Handshake { founding: Some(_), .. })) if me != FOUNDER => {}
                Ok(Ok(handshake @ Packet::Handshake { .. })) => drop(heard.try_send(handshake)),
                _ => {}
            }
        })
        .detach();
    }
}
