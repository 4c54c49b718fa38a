//! Refuses clients while a node of a cluster starts. Another node can serve them, so they must not wait here.
//! The ports stay taken meanwhile.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use ringlog_broker_base::config::ListenerConfig;
use ringlog_broker_base::limits::MAX_HANDSHAKES;
use ringlog_broker_base::net::ports::identify;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_native::handshake;
use ringlog_protocol::ErrorCode;
use ringlog_replication::cluster::state::NATIVE;

use super::handshakes::Handshakes;
use super::listeners::OpenPort;

const STARTING: &str = "this node starts, or waits for its cluster; ask another one, or try again";

/// The ports for clients.
pub(super) struct Ports<'a> {
    pub all: &'a [OpenPort],
    /// A node without a cluster lets its clients wait, because no other one can serve them.
    pub has_cluster: bool,
    /// Clients with TLS get their answer too.
    pub security: &'a Rc<Security>,
}

impl Ports<'_> {
    /// Does a part of the start, and refuses clients until it is done.
    pub async fn refuse_during<T>(&self, work: impl Future<Output = T>) -> T {
        let (mut work, handshakes) = (pin!(work), Handshakes::new(|| MAX_HANDSHAKES));
        let mut refusing: Vec<Pin<Box<dyn Future<Output = ()> + '_>>> = Vec::new();
        for OpenPort { socket, listener } in self.all.iter().filter(|_| self.has_cluster) {
            let refuse = |stream| refuse(stream, Arc::clone(listener), Rc::clone(self.security));
            refusing.push(Box::pin(handshakes.accept_each(socket, refuse)));
        }
        poll_fn(|cx| {
            if let Poll::Ready(done) = work.as_mut().poll(cx) {
                return Poll::Ready(done);
            }
            for port in &mut refusing {
                // It never ends.
                let _ = port.as_mut().poll(cx);
            }
            Poll::Pending
        })
        .await
    }
}

/// Other protocols may have no error for this. Their clients go to the next broker when the connection is
/// closed.
async fn refuse(mut stream: Stream, listener: Arc<ListenerConfig>, security: Rc<Security>) {
    if listener.protocol == NATIVE
        && let Some(caller) = identify(&mut stream, &listener, &security).await
    {
        handshake::turn_away(stream, caller, &security, (ErrorCode::NoQuorum, STARTING.to_owned())).await;
    }
}
