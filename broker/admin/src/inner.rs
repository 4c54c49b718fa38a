//! Opens the connections of inner clients: a socket pair to this node, or a connection to the peer port of
//! another node. Both ends count among the connections of their nodes.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use ringlog_broker_base::cores::connections::Reserved;
use ringlog_broker_base::cores::inner::InnerPort;
use ringlog_broker_base::cores::{Cores, HOME_SHARD};
use ringlog_broker_base::limits::{MAX_FIGURES_BYTES, PEER_CONNECT_WITHIN};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_cluster::replica::inner_clients::opening_for;
use ringlog_broker_engine::ops::inner_client::{
    check_reply, reply_bytes, reserve, route_to, stopping, try_each,
};
use ringlog_client::dialer::Dialer;
use ringlog_client::dialer::on_tokio::Duplex;
use ringlog_reactor::net::{self, SocketParts};
use ringlog_replication::introduction::Opening;
use ringlog_replication::packet::HEADER_BYTES;
use ringlog_security::tls::Connector;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// Connects as `caller`. `own` is the number of this node.
pub fn dialer(cores: Cores, own: u32, caller: Caller) -> Dialer {
    // Each HTTP request is authenticated, so the connection need not end when one authentication expires.
    let caller = Caller { expires: None, ..caller };
    Dialer::Tokio(Arc::new(move |node| {
        let (cores, caller) = (cores.clone(), caller.clone());
        Box::pin(async move {
            let reserved = reserve(&cores)?;
            let stream = if node == own {
                to_this_node(&cores, caller).await?
            } else {
                to_other_node(&cores, node, opening_for(&caller)).await?
            };
            Ok(Box::new(Counted(stream, reserved)) as Box<dyn Duplex>)
        })
    }))
}

async fn to_this_node(cores: &Cores, caller: Caller) -> io::Result<Box<dyn Duplex>> {
    let (of_core, own) = SocketParts::pair((caller.address, 0).into())?;
    own.set_nonblocking(true)?;
    let accept = async |port: Rc<InnerPort>| (port.0)(net::TcpStream::from_parts(of_core).into(), caller);
    cores.call(HOME_SHARD, accept).await.ok_or_else(stopping)?;
    Ok(Box::new(UnixStream::from_std(own)?))
}

/// Asks another node for figures of the console.
pub async fn ask(cores: &Cores, node: u32, request: String) -> io::Result<Vec<u8>> {
    let mut stream = to_other_node(cores, node, Opening::ConsoleRequest(request)).await?;
    let mut answer = vec![0; (stream.read_u32_le().await? as usize).min(MAX_FIGURES_BYTES)];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}

async fn to_other_node(cores: &Cores, node: u32, opening: Opening) -> io::Result<Box<dyn Duplex>> {
    let (route, tls) = route_to(cores, node, opening).await?;
    let tls = tls.as_ref();
    let opening = &route.opening;
    let connect = move |address| async move {
        let connected = timeout(PEER_CONNECT_WITHIN, handshake(address, tls, opening)).await;
        connected.unwrap_or_else(|late| Err(late.into()))
    };
    try_each(&route, connect).await
}

async fn handshake(
    address: SocketAddr,
    tls: Option<&Connector>,
    opening: &[u8],
) -> io::Result<Box<dyn Duplex>> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    let mut stream: Box<dyn Duplex> = match tls {
        Some(tls) => Box::new(TlsConnector::from(tls.settings()).connect(address.ip().into(), socket).await?),
        None => Box::new(socket),
    };
    stream.write_all(opening).await?;
    stream.flush().await?;
    let mut header = [0; HEADER_BYTES];
    let closed = |error| io::Error::other(format!("it stops, or its version has no HTTP API: {error}"));
    stream.read_exact(&mut header).await.map_err(closed)?;
    let mut body = vec![0; reply_bytes(header)?];
    stream.read_exact(&mut body).await?;
    check_reply(&body)?;
    Ok(stream)
}

/// A stream that counts among the connections of this node until it is dropped.
struct Counted(Box<dyn Duplex>, #[expect(dead_code, reason = "it is only dropped")] Reserved);

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Counted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
