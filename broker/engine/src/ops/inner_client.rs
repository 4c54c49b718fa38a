//! How an inner client connects: through a pair of sockets to this node, and through the port for nodes to
//! another one.
//!
//! The gateways dial on a core, and the HTTP API dials on a thread of tokio. Both take the route and the
//! rules of the handshake from here, and differ only in their sockets and timers.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use ringlog_broker_base::cores::connections::Reserved;
use ringlog_broker_base::cores::inner::InnerPort;
use ringlog_broker_base::cores::{Cores, HOME_SHARD};
use ringlog_broker_base::limits::PEER_CONNECT_WITHIN;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_cluster::replica::inner_clients::{Route, opening_for};
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::limits::MAX_HANDSHAKE_BYTES;
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{boxed, timeout};
use ringlog_replication::introduction::Opening;
use ringlog_replication::packet::{HEADER_BYTES, Packet, lengths};
use ringlog_security::tls::Connector;

use crate::shard::state::Shard;

pub fn stopping() -> io::Error {
    io::Error::other("this broker stops")
}

/// Counts a connection of an inner client among the connections of this node.
pub fn reserve(cores: &Cores) -> io::Result<Reserved> {
    cores
        .connections()
        .reserve()
        .ok_or_else(|| io::Error::other("this broker has no room for another connection"))
}

/// The route to another node for a connection that begins with `opening`, and the TLS settings for it.
pub async fn route_to(cores: &Cores, node: u32, opening: Opening) -> io::Result<(Route, Option<Connector>)> {
    let find = async move |home: Rc<Shard>| {
        let route =
            home.replicas().ok_or("this broker belongs to no cluster")?.route_to(node, &opening).await;
        Ok::<_, &str>((route, home.security().node().connector()))
    };
    cores.call(HOME_SHARD, find).await.ok_or_else(stopping)?.map_err(io::Error::other)
}

/// Tries the addresses of a route in their order. If all fail, returns the error of the first.
pub async fn try_each<S, F>(route: &Route, connect: impl Fn(SocketAddr) -> F) -> io::Result<S>
where
    F: Future<Output = io::Result<S>>,
{
    let mut failure = None;
    for address in &route.addresses {
        match connect(*address).await {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    Err(failure.unwrap_or_else(|| io::Error::other("its address is not known")))
}

fn not_a_node() -> io::Error {
    io::Error::other("its answer is not that of a node")
}

/// The length of the body of the other node's reply to the opening.
pub fn reply_bytes(header: [u8; HEADER_BYTES]) -> io::Result<usize> {
    match lengths(header, 0) {
        Ok((body, _)) if body <= MAX_HANDSHAKE_BYTES => Ok(body),
        _ => Err(not_a_node()),
    }
}

/// Checks that the body of the reply accepts the connection.
pub fn check_reply(body: &[u8]) -> io::Result<()> {
    match Packet::decode(body) {
        Ok(Packet::Welcome { .. }) => Ok(()),
        Ok(Packet::Refused { reason }) => Err(io::Error::other(reason)),
        _ => Err(not_a_node()),
    }
}

/// Connects from a core to this node. The native protocol begins on the stream.
pub fn connect_here(cores: &Cores, caller: Caller) -> io::Result<Stream> {
    let [own, other] = TcpStream::pair((caller.address, 0).into())?;
    cores.pass_on(HOME_SHARD, other.into(), |offers, stream| (offers.get::<InnerPort>().0)(stream, caller));
    Ok(own.into())
}

/// Connects from a core to another node. The native protocol begins on the stream.
#[boxed]
pub async fn connect_to(cores: &Cores, node: u32, caller: &Caller) -> io::Result<Stream> {
    let (route, tls) = route_to(cores, node, opening_for(caller)).await?;
    let connect = async |address| {
        let connected = timeout(PEER_CONNECT_WITHIN, handshake(address, tls.clone(), &route.opening)).await;
        connected.unwrap_or_else(|late| Err(io::Error::other(late)))
    };
    try_each(&route, connect).await
}

async fn handshake(address: SocketAddr, tls: Option<Connector>, opening: &[u8]) -> io::Result<Stream> {
    let stream = Stream::connect(address, tls).await?;
    stream.send(vec![opening.to_vec().into()]).await?;
    let header = stream.read_exactly(HEADER_BYTES).await?;
    let bytes = reply_bytes(*header.first_chunk().expect("it was read"))?;
    check_reply(&stream.read_exactly(bytes).await?)?;
    Ok(stream)
}
