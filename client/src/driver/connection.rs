//! One connection to a broker: its session, and the owners of its requests and subscriptions. The runtime's
//! I/O task moves bytes between the session and a socket.
//!
//! Invariant: `end` does its work once. After that no request goes to the session, and every token has been
//! returned to its owner.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use litemap::LiteMap;
use ringlog_protocol::batch::BatchHeader;
use ringlog_protocol::messages::{Hello, Jobs, Opened, Position, Want, Welcome, Work};
use ringlog_protocol::{
    Ack, Body, FrameError, Kind, MEMBERS_VERSION, QUEUES_VERSION, VALIDATE_VERSION, messages,
};

use super::config::DriverConfig;
use super::lock::Lock;
use super::node_shard::NodeShard;
use super::notify::Notify;
#[cfg(feature = "tls")]
use super::runtime::tls::TlsTransport;
use super::runtime::{Ended, Runtime, Transport};
use crate::connection::Connections;
use crate::error::{AdminError, ConnectError, ErrorCode, Refusal, TLS_FAILED};
use crate::limits;
use crate::platform::marks::reached;
use crate::platform::{Instant, now};
use crate::producer::identity::OpenTransaction;
use crate::session::{Event, Reply, Session, SessionError};
use crate::statistics::Counters;

/// Sends record batches, and receives their results.
pub(crate) trait BatchSender: Send + Sync {
    /// Handles the broker's reply to a batch, or the loss of the connection.
    fn answer(&self, flight: u64, answer: Result<Reply, RequestError>);
    /// The socket has taken a batch that was sent without an ack: no reply will come.
    fn sent_without_ack(&self, flight: u64);
    /// The broker no longer knows the handle that the batches are sent with.
    fn invalidate_handle(&self);
    /// Called after one or more of the calls above, so that the next batches are sent.
    fn wake(self: Arc<Self>);
}

/// Receives the batches of one subscription.
pub(crate) trait BatchReceiver: Send + Sync {
    /// Takes the batches of one push.
    fn deliver(&self, payload: &Bytes, high_watermark: i64);
    /// Takes one push to a worker of a queue. The session passes it to no other receiver.
    fn take_jobs(&self, _: &Jobs, _payload: &Bytes) {}
    /// The broker has ended the subscription.
    fn refuse(&self, refusal: Refusal);
    /// The connection has ended.
    fn wake(&self);
}

/// Gets the reply to a request.
pub(crate) type Answer = flume::Receiver<Result<Reply, RequestError>>;

/// The owner of a request, who gets the reply.
pub(crate) enum Token {
    Asker(flume::Sender<Result<Reply, RequestError>>),
    Batch { sender: Arc<dyn BatchSender>, flight: u64, sent_at: Instant },
}

/// Why a request has no reply.
#[derive(Clone, Debug)]
pub(crate) enum RequestError {
    /// The connection ended; `sent` says whether the request may have reached the broker.
    Lost { sent: bool },
    /// The broker refused.
    Refused(Refusal),
    /// The request cannot be encoded, or the reply is not of the expected kind.
    Invalid(Arc<str>),
}

/// Why a connection ends.
#[derive(Debug)]
pub(crate) enum End {
    /// The socket failed, or the connection was never made.
    Io(std::io::Error),
    /// The broker closed it.
    Closed,
    /// The broker broke the protocol, or did not reply in time.
    Session(SessionError),
    /// The broker does not answer, and another one leads a partition that the connection was used for.
    Replaced,
    /// The driver no longer needs it.
    Unwanted,
}

pub(crate) struct Connection {
    name: Arc<str>,
    address: SocketAddr,
    connections: Connections,
    counters: Counters,
    session: Lock<Session<Token>>,
    welcome: OnceLock<Welcome>,
    /// Why the connection ended before the broker's `Welcome`.
    failure: Lock<Option<End>>,
    /// Notified at the broker's `Welcome`, and when the connection has ended.
    changed: Notify,
    /// Notified when there is output.
    output: Notify,
    /// Batches in the output that were sent without an ack. They are complete when the socket has taken them.
    unacked_output: Lock<Vec<Token>>,
    /// The part of them that the socket is taking now.
    unacked_sending: Lock<Vec<Token>>,
    /// Senders of batches without an ack, by handle. An error does not say which batch it is about.
    unacked: Lock<LiteMap<u32, Weak<dyn BatchSender>>>,
    subscriptions: Lock<LiteMap<u32, Arc<dyn BatchReceiver>>>,
    /// Empty between calls; kept for its memory.
    answered: Lock<Vec<Arc<dyn BatchSender>>>,
    /// How many partitions use this connection.
    seats: AtomicUsize,
    /// The partitions that it was used for, and the epochs of their leaders.
    routes: Lock<BTreeMap<(Arc<str>, u32), i32>>,
    /// The first authentication is not complete, so the application has not got the connection.
    pub logs_in: AtomicBool,
    ended: AtomicBool,
}

/// Ends the connection if it is dropped before the handshake is complete.
struct Opening(Arc<Connection>);

impl Drop for Opening {
    fn drop(&mut self) {
        if self.0.welcome.get().is_none() {
            self.0.end(End::Unwanted);
        }
    }
}

impl Connection {
    /// Connects to one address and does the handshake. The caller sets the time limit.
    pub async fn open(
        runtime: &Arc<Runtime>,
        config: &DriverConfig,
        name: &Arc<str>,
        address: SocketAddr,
        shard: Option<u32>,
    ) -> Result<Arc<Self>, ConnectError> {
        let credentials = config.has_login().then(Vec::new);
        let hello =
            Hello { version_max: VALIDATE_VERSION, credentials, ..Hello::new(&config.client_id, shard) };
        let session = Session::new(&hello, config.request_timeout, now()).map_err(|error| {
            ConnectError::NotABroker { address: Arc::clone(name), reason: error.to_string().into() }
        })?;
        let connection = Arc::new(Self {
            name: Arc::clone(name),
            address,
            connections: config.connections.clone(),
            counters: config.counters.clone(),
            session: Lock::new(session),
            welcome: OnceLock::new(),
            failure: Lock::default(),
            changed: Notify::new(),
            output: Notify::new(),
            unacked_output: Lock::default(),
            unacked_sending: Lock::default(),
            unacked: Lock::default(),
            subscriptions: Lock::default(),
            answered: Lock::default(),
            seats: AtomicUsize::new(0),
            routes: Lock::default(),
            logs_in: AtomicBool::new(config.has_login()),
            ended: AtomicBool::new(false),
        });
        connection.start_io(runtime, config);
        let opening = Opening(connection);
        let connection = &opening.0;
        while connection.welcome.get().is_none() {
            let changed = connection.changed.notified();
            if let Some(end) = connection.failure.lock().take() {
                return Err(end.before_welcome(name));
            }
            changed.await;
        }
        let watching = Arc::clone(runtime);
        let watched = Arc::clone(connection);
        let request_timeout = config.request_timeout;
        runtime.spawn(async move { watched.watch(&watching, request_timeout).await });
        Ok(Arc::clone(connection))
    }

    fn start_io(self: &Arc<Self>, runtime: &Runtime, config: &DriverConfig) {
        if let Some(dialer) = &config.dialer {
            return runtime.start_dialed_io(dialer, &self.name, Arc::clone(self));
        }
        #[cfg(feature = "tls")]
        if let Some(tls) = &config.tls {
            let host = self.name.rsplit_once(':').map_or(&*self.name, |(host, _)| host);
            return match tls.connector.connect(host) {
                Ok(session) => runtime.start_io(self.address, TlsTransport::new(Arc::clone(self), session)),
                Err(error) => self.end(End::Io(std::io::Error::new(ErrorKind::InvalidData, error))),
            };
        }
        runtime.start_io(self.address, Arc::clone(self));
    }

    /// The broker's address, as the application gave it.
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// The address of the socket at the other end.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The node and the shard at the other end.
    pub fn shard(&self) -> NodeShard {
        let Welcome { node, shard, .. } = *self.welcome();
        NodeShard { node, shard }
    }

    /// The largest batch that the broker accepts, at most what the protocol allows.
    pub fn max_batch_bytes(&self) -> usize {
        (self.welcome().max_batch_bytes as usize).min(ringlog_protocol::limits::MAX_BATCH_BYTES)
    }

    /// Whether the broker supports authentication, users, ACLs and quotas.
    #[cfg(feature = "tls")]
    pub fn has_security(&self) -> bool {
        self.welcome().version >= ringlog_protocol::SECURITY_VERSION
    }

    /// Whether the broker knows `DescribeHealth`.
    pub fn has_health(&self) -> bool {
        self.welcome().version >= ringlog_protocol::HEALTH_VERSION
    }

    /// Whether the broker knows queues.
    pub fn has_queues(&self) -> bool {
        self.welcome().version >= QUEUES_VERSION
    }

    /// Whether the broker is older than version 0.2. All those builds have the same version.
    pub fn is_before_levels(&self) -> bool {
        self.welcome().broker == "0.1.0"
    }

    pub fn welcome(&self) -> &Welcome {
        self.welcome.get().expect("a connection is handed out after its handshake")
    }

    /// The connection is used for a partition that the broker leads in this epoch.
    pub fn note_route(&self, topic: &str, partition: u32, leader_epoch: i32) {
        self.routes.lock().insert((Arc::from(topic), partition), leader_epoch);
    }

    /// The partitions that the connection is used for, by topic, with the epochs of their leaders.
    pub fn routes(&self) -> Vec<(Arc<str>, u32, i32)> {
        let routes = self.routes.lock();
        routes.iter().map(|((topic, partition), epoch)| (Arc::clone(topic), *partition, *epoch)).collect()
    }

    /// Sends a ping if the connection is in use, and nothing was received for a while.
    pub fn ping_if_quiet(&self, now: Instant) {
        let is_used = !self.unacked.lock().is_empty();
        if !self.has_ended() && self.session.lock().ping_if_quiet(now, limits::QUIET_AFTER, is_used) {
            self.output.notify_all();
        }
    }

    /// Whether the broker sends nothing any more, although it owes an answer.
    pub fn is_silent(&self, now: Instant) -> bool {
        self.session.lock().is_silent(now, limits::SILENT_AFTER)
    }

    /// Reserves a place for one more partition. False: the connection is full.
    pub fn take_seat(&self) -> bool {
        let one_more = |taken| (taken < limits::PARTITIONS_PER_CONNECTION).then_some(taken + 1);
        self.seats.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_more).is_ok()
    }

    /// Gives that place back.
    pub fn leave_seat(&self) {
        self.seats.fetch_sub(1, Ordering::Relaxed);
    }

    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    /// Sends a request and waits for the reply.
    pub async fn ask<B: Body>(&self, kind: Kind, handle: u32, body: &B) -> Result<Reply, RequestError> {
        self.send(kind, handle, body)?.recv_async().await.unwrap_or(Err(RequestError::Lost { sent: true }))
    }

    /// Sends a request. Any thread may call this.
    pub fn send<B: Body>(&self, kind: Kind, handle: u32, body: &B) -> Result<Answer, RequestError> {
        self.send_flagged((kind, 0), handle, body)
    }

    /// Sends a request whose header has flags.
    pub fn send_flagged<B: Body>(
        &self,
        kind: (Kind, u8),
        handle: u32,
        body: &B,
    ) -> Result<Answer, RequestError> {
        let (token, answer) = flume::bounded(1);
        let mut session = self.session.lock();
        // Under the lock, so that `end` either comes before this, or finds the token.
        if self.has_ended() {
            return Err(RequestError::Lost { sent: false });
        }
        session.flagged_request(now(), kind, handle, body, Some(Token::Asker(token))).map_err(too_large)?;
        drop(session);
        self.output.notify_all();
        Ok(answer)
    }

    /// Whether the broker knows what a member adds to a request about its group.
    pub fn has_members(&self) -> bool {
        self.welcome().version >= MEMBERS_VERSION
    }

    /// Asks about a group. An earlier broker gets the request without what a member adds to it.
    pub async fn ask_group(&self, ask: &messages::MemberRequest) -> Result<Reply, RequestError> {
        if self.has_members() {
            return self.ask(Kind::Group, 0, ask).await;
        }
        if ask.instance.is_some() || ask.rebalance_ms > 0 {
            let message = "it is too old for `instance_id` and `rebalance_timeout`; upgrade it".into();
            let code = ErrorCode::UnsupportedVersion;
            return Err(RequestError::Refused(Refusal { code, retryable: false, message }));
        }
        self.ask(Kind::Group, 0, &ask.request).await
    }

    /// Opens a partition and returns its handle.
    pub async fn open_partition(&self, topic: &str, partition: u32) -> Result<(u32, Opened), RequestError> {
        let open = messages::Open { topic: topic.to_owned(), partition };
        match self.ask(Kind::Open, 0, &open).await? {
            Reply::Opened { handle, opened } => Ok((handle, opened)),
            other => Err(unexpected_reply(&other)),
        }
    }

    /// Adds an open partition to a transaction.
    pub async fn join(&self, handle: u32, transaction: &OpenTransaction) -> Result<(), RequestError> {
        let OpenTransaction { id, producer, epoch } = transaction;
        let join = messages::Join { transaction: id.to_string(), producer: *producer, epoch: *epoch };
        self.ask(Kind::Join, handle, &join).await.map(drop)
    }

    /// Closes a handle, without waiting for the reply.
    pub fn close_partition(&self, handle: u32) {
        self.unacked.lock().remove(&handle);
        if !self.has_ended() {
            let closed = self.session.lock().request(now(), Kind::Close, handle, &(), None);
            closed.expect("an empty body is never too large");
            self.output.notify_all();
        }
    }

    /// Sends a batch. `sender` gets the broker's reply or, for a batch without an ack, a call when the socket
    /// has taken the batch. The connection must not have ended.
    pub fn produce(
        &self,
        handle: u32,
        ack: Ack,
        at_offset: bool,
        batch: Bytes,
        sender: Arc<dyn BatchSender>,
        flight: u64,
    ) {
        assert!(!self.has_ended(), "a batch on a connection that has ended would never get a result");
        self.counters.lock().sent_records +=
            BatchHeader::parse(&batch).map_or(0, |header| header.record_count as u64);
        let sent_at = now();
        let token = Token::Batch { sender, flight, sent_at };
        let unanswered = self.session.lock().produce(sent_at, handle, ack, at_offset, batch, token);
        if let Some(token) = unanswered {
            if let Token::Batch { sender, .. } = &token {
                self.unacked.lock().insert(handle, Arc::downgrade(sender));
            }
            self.unacked_output.lock().push(token);
        }
        self.output.notify_all();
    }

    /// Begins a subscription. Returns its id at once; the reply comes later. Fails if the connection has
    /// ended, because nothing would wake the subscription then.
    pub fn subscribe(
        &self,
        handle: u32,
        from: Position,
        committed: bool,
        credit_bytes: u32,
        receiver: Arc<dyn BatchReceiver>,
    ) -> Result<(u32, Answer), RequestError> {
        if self.has_ended() {
            return Err(RequestError::Lost { sent: false });
        }
        let (token, answer) = flume::bounded(1);
        let token = Token::Asker(token);
        let id = self.session.lock().subscribe(now(), handle, from, committed, credit_bytes, token);
        self.subscriptions.lock().insert(id, receiver);
        self.output.notify_all();
        Ok((id, answer))
    }

    /// As [`Connection::subscribe`], for a worker of a queue.
    pub fn work(
        &self,
        handle: u32,
        work: (&Work, u8),
        receiver: Arc<dyn BatchReceiver>,
    ) -> Result<(u32, Answer), RequestError> {
        if self.has_ended() || !self.has_queues() {
            return Err(RequestError::Lost { sent: false });
        }
        let (token, answer) = flume::bounded(1);
        let id = self.session.lock().work(now(), handle, work, Token::Asker(token)).map_err(too_large)?;
        self.subscriptions.lock().insert(id, receiver);
        self.output.notify_all();
        Ok((id, answer))
    }

    /// Asks for records for a worker. Any thread may call this.
    pub fn want(&self, worker: u32, want: Want) {
        self.session.lock().want(worker, want);
        self.output.notify_all();
    }

    /// Bytes that the broker may still send to a subscription.
    pub fn credit_left(&self, id: u32) -> Option<i64> {
        self.session.lock().credit_left(id)
    }

    /// Gives a subscription more credit.
    pub fn grant(&self, id: u32, bytes: u32) {
        self.session.lock().grant(id, bytes);
        self.output.notify_all();
    }

    /// Ends a subscription.
    pub fn unsubscribe(&self, id: u32) {
        self.subscriptions.lock().remove(&id);
        if !self.has_ended() {
            self.session.lock().unsubscribe(now(), id);
            self.output.notify_all();
        }
    }

    /// Passes on everything that was received together, and wakes the senders after that.
    fn wake_after(&self, deliver: impl FnOnce(&mut Vec<Arc<dyn BatchSender>>)) {
        let mut senders = std::mem::take(&mut *self.answered.lock());
        deliver(&mut senders);
        senders.drain(..).for_each(|sender| sender.wake());
        *self.answered.lock() = senders;
    }

    /// Checks the time-outs and sends keep-alive pings. The connection ends only if two checks in a row find
    /// a request that is too late: after a pause of this thread the replies may already be in the socket, and
    /// they are read before the second check.
    async fn watch(&self, runtime: &Runtime, request_timeout: Duration) {
        let pause = (request_timeout / 4).clamp(Duration::from_millis(10), Duration::from_secs(1));
        let mut was_late = false;
        loop {
            runtime.sleep(pause).await;
            if self.has_ended() {
                return;
            }
            let ticked = self.session.lock().tick(now(), limits::KEEPALIVE);
            match ticked {
                Ok(()) => {
                    was_late = false;
                    self.output.notify_all();
                }
                Err(_) if !was_late => was_late = true,
                Err(error) => return self.end(End::Session(error)),
            }
        }
    }

    /// Counts an event that was received at this time.
    fn count(&self, event: &Event<Token>, received_at: Instant) {
        let mut counted = self.counters.lock();
        match event {
            Event::Reply { token: Token::Batch { sent_at, .. }, .. } => {
                counted.produce_ack.0.record(received_at - *sent_at)
            }
            Event::Reply { .. } => {}
            Event::Delivery { payload, .. } | Event::Jobs { payload, .. } => {
                counted.read_bytes += payload.len() as u64
            }
            Event::Refused { refusal, .. }
            | Event::SubscriptionEnded { refusal, .. }
            | Event::Complaint(refusal) => {
                *counted.request_errors.entry(format!("{:?}", refusal.code)).or_default() += 1;
            }
            Event::Paused(pause) => counted.throttled += *pause,
            Event::Welcome(_) => counted.connections += u64::from(!self.has_ended()),
        }
    }

    fn dispatch(&self, received_at: Instant, senders: &mut Vec<Arc<dyn BatchSender>>) {
        loop {
            let event = self.session.lock().next_event().inspect(|event| self.count(event, received_at));
            match event {
                None => return,
                Some(Event::Paused(_)) => {}
                Some(Event::Reply { token, reply }) => token.answer(Ok(reply), senders),
                Some(Event::Refused { token, refusal }) => {
                    token.answer(Err(RequestError::Refused(refusal)), senders);
                }
                Some(Event::Delivery { subscription, payload, high_watermark }) => {
                    let receiver = self.subscriptions.lock().get(&subscription).cloned();
                    receiver.inspect(|receiver| receiver.deliver(&payload, high_watermark));
                }
                Some(Event::Jobs { worker, jobs, payload }) => {
                    let receiver = self.subscriptions.lock().get(&worker).cloned();
                    receiver.inspect(|receiver| receiver.take_jobs(&jobs, &payload));
                }
                Some(Event::SubscriptionEnded { subscription, refusal }) => {
                    let receiver = self.subscriptions.lock().remove(&subscription);
                    receiver.inspect(|receiver| receiver.refuse(refusal));
                }
                Some(Event::Complaint(refusal)) => {
                    tracing::warn!(%refusal, "a batch sent without an ack failed");
                    if refusal.invalidates_handle() {
                        let senders = self.unacked.lock();
                        senders
                            .values()
                            .filter_map(Weak::upgrade)
                            .for_each(|sender| sender.invalidate_handle());
                    }
                }
                Some(Event::Welcome(welcome)) => {
                    // A session produces this event once.
                    let _ = self.welcome.set(welcome);
                    self.changed.notify_all();
                }
            }
        }
    }

    /// Ends the connection and returns everything to its owners.
    pub fn end(&self, end: End) {
        if self.ended.swap(true, Ordering::Relaxed) {
            return;
        }
        if matches!(&end, End::Session(error) if error.is_protocol_violation()) {
            reached("broker broke the protocol");
        }
        if self.welcome.get().is_some() {
            let mut counted = self.counters.lock();
            counted.connections = counted.connections.saturating_sub(1);
            counted.connections_lost += u64::from(!matches!(end, End::Unwanted));
        }
        if self.welcome.get().is_some() && !self.logs_in.load(Ordering::Relaxed) {
            reached("connection lost");
            tracing::info!(broker = %self.address, reason = %end, "the connection ended");
            if !matches!(end, End::Unwanted) {
                self.connections.lost(&self.name, &end);
            }
        } else {
            *self.failure.lock() = Some(end);
        }
        let subscriptions = std::mem::take(&mut *self.subscriptions.lock());
        subscriptions.into_iter().for_each(|(_, subscription)| subscription.wake());
        self.wake_after(|senders| self.give_back(senders));
        self.changed.notify_all();
        self.output.notify_all();
    }

    /// Returns every batch that has no reply to its sender.
    fn give_back(&self, senders: &mut Vec<Arc<dyn BatchSender>>) {
        let lost = self.session.lock().end();
        for request in lost {
            request.token.answer(Err(RequestError::Lost { sent: request.sent }), senders);
        }
        // The socket may have taken a part of these.
        let unacked_sending = std::mem::take(&mut *self.unacked_sending.lock());
        unacked_sending
            .into_iter()
            .for_each(|token| token.answer(Err(RequestError::Lost { sent: true }), senders));
        let unsent = std::mem::take(&mut *self.unacked_output.lock());
        unsent.into_iter().for_each(|token| token.answer(Err(RequestError::Lost { sent: false }), senders));
    }
}

impl Transport for Connection {
    fn has_ended(&self) -> bool {
        Connection::has_ended(self)
    }

    async fn ended(&self) {
        loop {
            let changed = self.changed.notified();
            if self.has_ended() {
                return;
            }
            changed.await;
        }
    }

    fn receive(&self, bytes: &[u8]) {
        if self.has_ended() {
            return;
        }
        self.counters.lock().received_bytes += bytes.len() as u64;
        let received_at = now();
        let received = self.session.lock().receive(received_at, bytes);
        // Frames before the bad one are valid.
        self.wake_after(|senders| self.dispatch(received_at, senders));
        if let Err(error) = received {
            Connection::end(self, End::Session(error));
        }
    }

    async fn take_output(&self, output: &mut Vec<Bytes>) -> bool {
        loop {
            let more = self.output.notified();
            if self.has_ended() {
                return false;
            }
            self.session.lock().take_output(output);
            if !output.is_empty() {
                self.counters.lock().sent_bytes += output.iter().map(|piece| piece.len() as u64).sum::<u64>();
                std::mem::swap(&mut *self.unacked_output.lock(), &mut *self.unacked_sending.lock());
                return true;
            }
            more.await;
        }
    }

    fn sent(&self, result: std::io::Result<()>) {
        if let Err(error) = result {
            return Connection::end(self, End::Io(error));
        }
        let mut unacked_sending = std::mem::take(&mut *self.unacked_sending.lock());
        self.wake_after(|senders| {
            unacked_sending.drain(..).for_each(|token| token.sent_without_ack(senders))
        });
        *self.unacked_sending.lock() = unacked_sending;
    }

    fn end(&self, why: Ended) {
        Connection::end(
            self,
            match why {
                Ended::Io(error) => End::Io(error),
                Ended::Closed => End::Closed,
            },
        );
    }
}

impl End {
    /// The error to return when the connection ended during the handshake.
    fn before_welcome(self, name: &Arc<str>) -> ConnectError {
        let address = Arc::clone(name);
        match self {
            // A broker that has no descriptor left for a client closes its connection unread.
            Self::Io(error) if matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => {
                ConnectError::ClosedEarly { address }
            }
            Self::Io(error) if error.kind() == ErrorKind::InvalidData => {
                ConnectError::NotABroker { address, reason: format!("{TLS_FAILED}{error}").into() }
            }
            Self::Closed => ConnectError::ClosedEarly { address },
            Self::Io(error) => ConnectError::NoBroker { address, reason: plain_message(&error) },
            Self::Session(SessionError::Refused(refusal)) => ConnectError::Refused { address, refusal },
            // The first bytes of the answer were taken for the length of a frame.
            Self::Session(SessionError::Frame(FrameError::TooLarge { length }))
                if length.to_le_bytes() == *b"HTTP" =>
            {
                let reason = "it answers in HTTP, as the admin port (9644) does; the port for clients is 7171 by default";
                ConnectError::NotABroker { address, reason: reason.into() }
            }
            Self::Session(error) => ConnectError::NotABroker { address, reason: error.to_string().into() },
            Self::Replaced | Self::Unwanted => ConnectError::Closed,
        }
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => f.write_str(&plain_message(error)),
            Self::Session(error) => error.fmt(f),
            Self::Closed => f.write_str("the broker closed it"),
            Self::Replaced => f.write_str("the broker does not answer, and another one leads"),
            Self::Unwanted => f.write_str("the client closed it"),
        }
    }
}

impl Token {
    /// See [`BatchSender::sent_without_ack`].
    fn sent_without_ack(self, senders: &mut Vec<Arc<dyn BatchSender>>) {
        if let Token::Batch { sender, flight, .. } = self {
            sender.sent_without_ack(flight);
            note(sender, senders);
        }
    }

    fn answer(self, answer: Result<Reply, RequestError>, senders: &mut Vec<Arc<dyn BatchSender>>) {
        match self {
            // Sending fails only if the receiver was dropped.
            Token::Asker(asker) => drop(asker.send(answer)),
            Token::Batch { sender, flight, .. } => {
                sender.answer(flight, answer);
                note(sender, senders);
            }
        }
    }
}

/// Adds a sender to those that must be woken, once for each run of replies to the same sender.
fn note(sender: Arc<dyn BatchSender>, senders: &mut Vec<Arc<dyn BatchSender>>) {
    let is_same = |last: &Arc<dyn BatchSender>| std::ptr::addr_eq(Arc::as_ptr(last), Arc::as_ptr(&sender));
    if !senders.last().is_some_and(is_same) {
        senders.push(sender);
    }
}

/// The reply is not of the kind that the request calls for. The session checks kinds, so this is a bug on one
/// side.
pub(crate) fn unexpected_reply(reply: &Reply) -> RequestError {
    RequestError::Invalid(format!("unexpected reply {reply:?}").into())
}

fn too_large(error: ringlog_protocol::EncodeError) -> RequestError {
    RequestError::Refused(Refusal::by_client(ErrorCode::InvalidConfig, error))
}

/// Describes an I/O error without its number.
fn plain_message(error: &std::io::Error) -> Arc<str> {
    match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused".into(),
        ErrorKind::ConnectionReset => "connection reset".into(),
        ErrorKind::BrokenPipe => "connection broken".into(),
        ErrorKind::TimedOut => "timed out".into(),
        ErrorKind::HostUnreachable => "host unreachable".into(),
        ErrorKind::NetworkUnreachable => "network unreachable".into(),
        _ => error.to_string().into(),
    }
}

impl From<RequestError> for AdminError {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Lost { .. } => Self::OutcomeUnknown,
            RequestError::Refused(refusal) => Self::Refused(refusal),
            RequestError::Invalid(reason) => Self::BadAnswer { reason },
        }
    }
}
