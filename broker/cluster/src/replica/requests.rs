//! Sends requests to other nodes, and waits for their responses.
//!
//! Invariant: only a response with the number and the kind of a request completes it, and only in the session
//! of that request. Tested by `a_response_of_another_kind_or_session_completes_no_request`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::limits::PEER_RETRY_AFTER;
use ringlog_reactor::{Instant, boxed, now, oneshot, timeout};
use ringlog_replication::backlog::{Backlog, BacklogPacket, Reader};
use ringlog_replication::notice::Notice;
use ringlog_replication::packet::{Packet, TransactionRequest};
use ringlog_replication::queue_request::{QueuePacket, QueueRequest};
use ringlog_replication::quorum::voter::Offset;
use ringlog_replication::report::{NodeRequest, ReportPacket};

use super::session::Session;

/// What a shard can ask of another node. Each kind has its own packets, and its own [`Response`].
pub(super) enum Request {
    Backlogs(Vec<Reader>),
    Checksum(Offset),
    Node(NodeRequest),
    Probe { bytes: usize },
    Queue(QueueRequest),
    Transaction(TransactionRequest),
}

/// The response to the [`Request`] of the same name.
#[derive(Debug, PartialEq)]
pub(super) enum Response {
    Backlogs(Vec<Option<Backlog>>),
    Checksum(Option<u32>),
    Node(Vec<u8>),
    Probe,
    Queue(String),
    Transaction(i16),
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Backlogs,
    Checksum,
    Node,
    Probe,
    Queue,
    Transaction,
}

impl Request {
    fn kind(&self) -> Kind {
        match self {
            Request::Backlogs(_) => Kind::Backlogs,
            Request::Checksum(_) => Kind::Checksum,
            Request::Node(_) => Kind::Node,
            Request::Probe { .. } => Kind::Probe,
            Request::Queue(_) => Kind::Queue,
            Request::Transaction(_) => Kind::Transaction,
        }
    }

    fn send(self, session: &Session, number: u64) {
        match self {
            Request::Backlogs(readers) => session.send_envelope(BacklogPacket::Ask(number, readers).encode()),
            Request::Checksum(offset) => session.notify(&Notice::AskChecksum { number, offset }),
            Request::Node(request) => session.send_envelope(ReportPacket::Ask(number, request).encode()),
            Request::Probe { bytes } => session.notify(&Notice::Probe { number, padding: vec![0; bytes] }),
            Request::Queue(request) => session.send_envelope(QueuePacket::Ask(number, request).encode()),
            Request::Transaction(request) => session.send(&Packet::Ask { number, request }),
        }
    }
}

impl Response {
    fn kind(&self) -> Kind {
        match self {
            Response::Backlogs(_) => Kind::Backlogs,
            Response::Checksum(_) => Kind::Checksum,
            Response::Node(_) => Kind::Node,
            Response::Probe => Kind::Probe,
            Response::Queue(_) => Kind::Queue,
            Response::Transaction(_) => Kind::Transaction,
        }
    }
}

/// The requests of one shard that wait for a response.
#[derive(Default)]
pub(super) struct Requests {
    last_number: Cell<u64>,
    open: RefCell<BTreeMap<u64, OpenRequest>>,
}

struct OpenRequest {
    session: Rc<Session>,
    kind: Kind,
    done: oneshot::Sender<Response>,
}

impl Requests {
    /// Sends a request, and waits for its response. Returns `None` at the deadline, or earlier if `gives_up`
    /// returns true; that is checked every [`PEER_RETRY_AFTER`]. The other node may still handle the request.
    #[boxed]
    pub(super) async fn ask(
        &self,
        session: &Rc<Session>,
        request: Request,
        deadline: Instant,
        gives_up: &dyn Fn() -> bool,
    ) -> Option<Response> {
        // The numbers begin at 1, because an envelope looks like the response to request 0.
        let number = self.last_number.get() + 1;
        self.last_number.set(number);
        let (done, mut response) = oneshot::channel();
        let open = OpenRequest { session: Rc::clone(session), kind: request.kind(), done };
        self.open.borrow_mut().insert(number, open);
        let _closing = CloseOnDrop { requests: self, number };
        request.send(session, number);
        while now() < deadline && !gives_up() {
            if let Ok(response) = timeout(PEER_RETRY_AFTER.min(deadline - now()), &mut response).await {
                return response;
            }
        }
        None
    }

    /// Passes a response to the task that waits for it. A response that matches no open request is dropped.
    pub(super) fn complete(&self, session: &Rc<Session>, number: u64, response: Response) {
        let mut open = self.open.borrow_mut();
        let is_match =
            |request: &OpenRequest| request.kind == response.kind() && Rc::ptr_eq(&request.session, session);
        if open.get(&number).is_some_and(is_match)
            && let Some(request) = open.remove(&number)
        {
            request.done.send(response);
        }
    }
}

/// Removes a request from the table, also if its task is cancelled.
struct CloseOnDrop<'a> {
    requests: &'a Requests,
    number: u64,
}

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.requests.open.borrow_mut().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join;
    use ringlog_broker_base::metadata::identity::OtherNode;
    use ringlog_reactor_sim::Simulation;
    use ringlog_replication::introduction::History;
    use ringlog_replication::levels;
    use ringlog_replication::quorum::voter::Voter;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(1);

    fn new_session() -> Rc<Session> {
        let voter = Voter { node: 2, data: 9 };
        Session::new(OtherNode { voter, history: History::silent(), newest: levels::FIRST, address: None })
    }

    #[test]
    fn a_response_of_another_kind_or_session_completes_no_request() {
        Simulation::new(1).run(async {
            let requests = Requests::default();
            let session = new_session();
            let respond = async {
                requests.complete(&session, 1, Response::Probe);
                requests.complete(&new_session(), 1, Response::Checksum(Some(1)));
                requests.complete(&session, 2, Response::Checksum(Some(2)));
                requests.complete(&session, 1, Response::Checksum(Some(3)));
            };
            let ask = requests.ask(&session, Request::Checksum(0), now() + LIMIT, &|| false);
            assert_eq!(join(ask, respond).await.0, Some(Response::Checksum(Some(3))));
        });
    }

    #[test]
    fn a_request_is_closed_at_its_deadline_or_when_its_caller_gives_up() {
        Simulation::new(1).run(async {
            let requests = Requests::default();
            let session = new_session();
            let start = now();
            let is_late = || now() >= start + 2 * LIMIT;
            let ask = |deadline| requests.ask(&session, Request::Checksum(0), deadline, &is_late);

            assert_eq!(ask(start + LIMIT).await, None);
            assert!((LIMIT..2 * LIMIT).contains(&start.elapsed()));
            assert_eq!(ask(start + 9 * LIMIT).await, None);
            assert!((2 * LIMIT..3 * LIMIT).contains(&start.elapsed()));

            let cancelled = requests.ask(&session, Request::Checksum(0), start + 9 * LIMIT, &|| false);
            assert!(timeout(LIMIT, cancelled).await.is_err());
            assert!(requests.open.borrow().is_empty());
        });
    }
}
