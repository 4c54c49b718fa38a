//! Refuses clients while a node starts. In a cluster another node can serve them, so they must not wait here.
//! The clients of a broker without a cluster wait for a short start, and are refused in a long one. The ports
//! stay taken meanwhile.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use ringlog_broker_base::config::ListenerConfig;
use ringlog_broker_base::limits::MAX_HANDSHAKES;
use ringlog_broker_base::net::ports::identify;
use ringlog_broker_base::net::refusal::{RECOVERS_ALONE, RECOVERS_IN_CLUSTER};
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_native::handshake;
use ringlog_protocol::ErrorCode;
use ringlog_reactor::{Instant, now, sleep};
use ringlog_replication::cluster::state::NATIVE;

use super::handshakes::Handshakes;
use super::listeners::OpenPort;

const STARTING: &str = "this node starts, or waits for its cluster; ask another one, or try again";
/// How long a broker without a cluster lets its clients wait. After five seconds without an answer, a client
/// assumes that the port belongs to another program.
const SILENT_FOR: Duration = Duration::from_secs(3);

/// The ports for clients.
pub(crate) struct Ports<'a> {
    pub all: &'a [OpenPort],
    pub opened_at: Instant,
    pub has_cluster: bool,
    /// Clients with TLS get their answer too.
    pub security: &'a Rc<Security>,
}

impl Ports<'_> {
    /// Does a part of the start, and refuses clients until it is done.
    pub async fn refuse_during<T>(&self, work: impl Future<Output = T>) -> T {
        self.refuse_with(STARTING, work).await
    }

    /// As [`Ports::refuse_during`], for the recovery of the data directory.
    pub async fn refuse_during_recovery<T>(&self, work: impl Future<Output = T>) -> T {
        self.refuse_with(RECOVERS_IN_CLUSTER, work).await
    }

    async fn refuse_with<T>(&self, in_cluster: &'static str, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let handshakes = &Handshakes::new(|| MAX_HANDSHAKES);
        let message = if self.has_cluster { in_cluster } else { RECOVERS_ALONE };
        let mut refusing: Vec<Pin<Box<dyn Future<Output = ()> + '_>>> = Vec::new();
        // Other protocols have no error for a start, so their clients wait if there is no other node.
        let is_refusing = |port: &&OpenPort| self.has_cluster || port.listener.protocol == NATIVE;
        for OpenPort { socket, listener } in self.all.iter().filter(is_refusing) {
            let refuse =
                move |stream| refuse(stream, Arc::clone(listener), Rc::clone(self.security), message);
            refusing.push(Box::pin(async move {
                if !self.has_cluster {
                    sleep(SILENT_FOR.saturating_sub(now() - self.opened_at)).await;
                }
                handshakes.accept_each(socket, refuse).await;
            }));
        }
        poll_fn(|cx| {
            if let Poll::Ready(done) = work.as_mut().poll(cx) {
                return Poll::Ready(done);
            }
            for port in &mut refusing {
                // Ignores the result, because the accept loop never ends.
                let _ = port.as_mut().poll(cx);
            }
            Poll::Pending
        })
        .await
    }
}

/// Other protocols may have no error for this. Their clients go to the next broker when the connection is
/// closed.
async fn refuse(
    mut stream: Stream,
    listener: Arc<ListenerConfig>,
    security: Rc<Security>,
    message: &'static str,
) {
    if listener.protocol == NATIVE
        && let Some(caller) = identify(&mut stream, &listener, &security).await
    {
        handshake::turn_away(stream, caller, &security, (ErrorCode::NoQuorum, message.to_owned())).await;
    }
}
