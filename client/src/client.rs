//! The client: the application uses it to reach one driver, which owns all connections.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use crate::admin::Admin;
use crate::connection::{ConnectionEvent, Connections, Listener};
use crate::consumer::ConsumerBuilder;
use crate::driver::command::CommandSender;
use crate::driver::config::DriverConfig;
use crate::driver::runtime::{Driver, Place};
use crate::driver::{self, named};
use crate::error::{AdminError, ConnectError};
use crate::group::GroupBuilder;
use crate::limits;
use crate::platform::boxed_lazily;
use crate::producer::ticket::{Fate, Source, Ticket};
use crate::producer::{MultiProducerBuilder, ProducerBuilder};
use crate::queue::QueueBuilder;
use crate::statistics::{Callback, Counters, Statistics};
use crate::transaction::TransactionBuilder;

/// A client of a Ringlog broker. Clones share the driver and its connections, one for each shard in use. The
/// driver is a background thread unless [`ClientBuilder::driver`] chooses another place. It ends when the
/// client, its clones, and all their producers and consumers are dropped.
#[derive(Clone, Debug)]
pub struct Client {
    commands: CommandSender,
    counters: Counters,
}

impl Client {
    /// Connects with default settings. It is enough that one of the addresses answers.
    ///
    /// # Cancel safety
    /// Cancel safe: the driver ends, and closes its connections.
    pub async fn connect<A>(addresses: impl IntoIterator<Item = A>) -> Result<Client, ConnectError>
    where
        A: Into<String>,
    {
        Self::builder().connect(addresses).await
    }

    /// Returns a builder, to change settings before connecting.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Creates, deletes and describes topics, and looks up offsets.
    pub fn admin(&self) -> Admin {
        Admin::new(self.commands.clone())
    }

    /// What this client and its clones have done so far, for the application's metrics.
    pub fn statistics(&self) -> Statistics {
        self.counters.lock().clone()
    }

    /// With [`Driver::Polled`]: sends what waits, and handles replies and time-outs. If there is nothing to
    /// do, it waits for at most `timeout`, rounded up to milliseconds. With other drivers it returns at once.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use ringlog_client::{Client, Driver, Record, block_on};
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let client = block_on(Client::builder().driver(Driver::Polled).connect(["127.0.0.1:7171"]))?;
    /// let producer = block_on(client.producer("orders").build())?;
    /// let delivery = producer.try_send(Record::new("first"))?;
    /// while delivery.try_result().is_none() {
    ///     client.poll(Duration::ZERO);
    /// }
    /// # Ok(()) }
    /// ```
    #[cfg(all(target_os = "linux", not(ringlog_portable)))]
    pub fn poll(&self, timeout: Duration) {
        self.commands.event_loop.iter().for_each(|event_loop| event_loop.poll_for(timeout));
    }

    /// Prepares a producer for a topic.
    pub fn producer(&self, topic: &str) -> ProducerBuilder {
        ProducerBuilder::new(self.commands.clone(), topic)
    }

    /// Prepares one producer for any number of topics.
    pub fn multi_producer(&self) -> MultiProducerBuilder {
        MultiProducerBuilder::new(self.commands.clone())
    }

    /// Prepares a member of a consumer group.
    ///
    /// ```no_run
    /// # async fn example(client: ringlog_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut consumer = client.consumer_group("billing").topics(["orders"]).build().await?;
    /// loop {
    ///     let record = consumer.next().await?;
    ///     println!("{:?}", record.value);
    /// }
    /// # }
    /// ```
    pub fn consumer_group(&self, group: &str) -> GroupBuilder {
        GroupBuilder::new(self.commands.clone(), group)
    }

    /// Prepares a worker of the queue that `group` has on `topic`. Each record goes to one worker at a time,
    /// until a worker acknowledges it.
    ///
    /// ```no_run
    /// # async fn example(client: ringlog_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut queue = client.queue("orders", "billing").build().await?;
    /// loop {
    ///     let job = queue.next().await?;
    ///     println!("{:?}", job.value);
    ///     job.ack().await?;
    /// }
    /// # }
    /// ```
    pub fn queue(&self, topic: &str, group: &str) -> QueueBuilder {
        QueueBuilder::new(self.commands.clone(), topic, group)
    }

    /// Prepares transactions: records in several topics, and offsets of a consumer group, become visible
    /// together or not at all. Only one process at a time can use an id.
    ///
    /// ```no_run
    /// # async fn example(client: ringlog_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// # use ringlog_client::Record;
    /// let group = client.consumer_group("copier").topics(["orders"]).read_committed().manual_commits();
    /// let mut orders = group.build().await?;
    /// let mut transaction = client.transaction("copier").build().await?;
    /// loop {
    ///     let order = orders.next().await?;
    ///     transaction.send("copies", Record::new(order.value.unwrap_or_default())).await?;
    ///     transaction.commit_offsets(&mut orders).await?;
    ///     transaction.commit().await?;
    /// }
    /// # }
    /// ```
    pub fn transaction(&self, id: &str) -> TransactionBuilder {
        TransactionBuilder::new(self.commands.clone(), id)
    }

    /// Finds out whether records were written, after a crash of the application or of the broker. The
    /// producers that sent them must have ended: if one is still running, its records are refused from now
    /// on. So the answers are final.
    ///
    /// It works while the broker knows the name of the producer: up to seven days after its last record. Ask
    /// before the records expire: after that, a record that was never written may count as written.
    ///
    /// # Errors
    /// If the broker cannot be asked, or the topic does not exist any more.
    ///
    /// # Cancel safety
    /// Cancel safe: ask again. The producers of the tickets may be refused from then on.
    pub async fn resolve(&self, tickets: &[Ticket]) -> Result<Vec<Fate>, AdminError> {
        self.find_fates(tickets).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn find_fates(&self, tickets: &[Ticket]) -> Result<Vec<Fate>, AdminError> {
        let mut by_source: BTreeMap<&Source, Vec<usize>> = BTreeMap::new();
        tickets.iter().enumerate().for_each(|(place, ticket)| {
            by_source.entry(&ticket.source).or_default().push(place);
        });
        let mut fates = vec![Fate::Never; tickets.len()];
        for (source, places) in by_source {
            let source = source.clone();
            let after = places.iter().map(|place| tickets[*place].after).min().unwrap_or_default();
            let records: Vec<_> = places.iter().map(|place| tickets[*place].number).collect();
            let work = move |pool| async move { named::resolve(&pool, &source, after, &records).await };
            let found = self.commands.call(work).await?;
            places.into_iter().zip(found).for_each(|(place, fate)| fates[place] = fate);
        }
        Ok(fates)
    }

    /// Prepares a consumer of a topic.
    pub fn consumer(&self, topic: &str) -> ConsumerBuilder {
        ConsumerBuilder::new(self.commands.clone(), topic)
    }
}

/// Settings of a client.
#[derive(Clone)]
#[must_use = "call connect() to get the client"]
pub struct ClientBuilder {
    client_id: String,
    rack: String,
    connect_timeout: Duration,
    request_timeout: Duration,
    wait_for_broker: Duration,
    driver: Driver,
    spin: Duration,
    listener: Option<Listener>,
    report: Option<(Duration, Callback)>,
    dialer: Option<crate::dialer::Dialer>,
    #[cfg(feature = "tls")]
    tls: Option<crate::security::Tls>,
    #[cfg(feature = "tls")]
    login: Option<crate::security::Login>,
}

impl fmt::Debug for ClientBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientBuilder").field("client_id", &self.client_id).finish_non_exhaustive()
    }
}

impl Default for ClientBuilder {
    fn default() -> Self {
        Self {
            client_id: format!("ringlog-client/{}", env!("CARGO_PKG_VERSION")),
            rack: String::new(),
            connect_timeout: limits::DEFAULT_CONNECT_TIMEOUT,
            request_timeout: limits::DEFAULT_REQUEST_TIMEOUT,
            wait_for_broker: Duration::ZERO,
            driver: Driver::default(),
            spin: Duration::ZERO,
            listener: None,
            report: None,
            dialer: None,
            #[cfg(feature = "tls")]
            tls: None,
            #[cfg(feature = "tls")]
            login: None,
        }
    }
}

impl ClientBuilder {
    /// The client's name in the broker's logs; at most 256 bytes are sent.
    pub fn client_id(mut self, id: impl Into<String>) -> Self {
        self.client_id = id.into();
        self
    }

    /// The rack of this client, as brokers name theirs with `--rack`. Its consumers then read at an in-sync
    /// replica in that rack, if there is one, like those with Kafka's `client.rack`. They get the same
    /// records, a moment later. Producers and the workers of queues always use the leader. At most 256 bytes
    /// are sent.
    pub fn rack(mut self, rack: &str) -> Self {
        let rack = rack.trim();
        rack[..rack.floor_char_boundary(limits::MAX_RACK_BYTES)].clone_into(&mut self.rack);
        self
    }

    /// The time limit for connecting to one address, including the handshake; default five seconds.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// How long [`connect`](ClientBuilder::connect) tries again while no broker answers, for a service that
    /// starts together with its broker. Default zero: one attempt. An authentication failure is returned at
    /// once.
    pub fn wait_for_broker(mut self, patience: Duration) -> Self {
        self.wait_for_broker = patience;
        self
    }

    /// How long a request may wait for its reply. After that the connection is closed; default 30 seconds.
    /// Time in which the broker reports that it throttles the client does not count.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.request_timeout = timeout;
        self
    }

    /// Encrypts all connections.
    #[cfg(feature = "tls")]
    pub fn tls(mut self, tls: crate::security::Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Authenticates on each connection, and again whenever the broker requires it.
    #[cfg(feature = "tls")]
    pub fn login(mut self, login: crate::security::Login) -> Self {
        self.login = Some(login);
        self
    }

    /// Where the connections run; default [`Driver::Thread`].
    pub fn driver(mut self, driver: Driver) -> Self {
        self.driver = driver;
        self
    }

    /// How long the client's own thread polls for work before it sleeps; default zero. Polling avoids a
    /// thread wake-up, which is some microseconds a record, but keeps a CPU busy during that time. It has no
    /// effect with other drivers, or on other systems than Linux.
    pub fn spin(mut self, time: Duration) -> Self {
        self.spin = time;
        self
    }

    /// Calls `listener` when a connection is lost and when it is restored. This is for logs and health checks
    /// only, because the client reconnects by itself. The call comes from the driver and must not block.
    pub fn on_connection_event(
        mut self,
        listener: impl Fn(&ConnectionEvent) + Send + Sync + 'static,
    ) -> Self {
        // A panic of the callback ends only the driver, so a builder with one may cross `catch_unwind`.
        let listener = AssertUnwindSafe(listener);
        self.listener = Some(Arc::new(move |event| {
            let AssertUnwindSafe(listener) = &listener;
            listener(event);
        }));
        self
    }

    /// Calls `callback` with [`Client::statistics`] after each `interval`, which is at least ten
    /// milliseconds. The call comes from the driver and must not block.
    pub fn on_statistics(
        mut self,
        interval: Duration,
        callback: impl Fn(&Statistics) + Send + Sync + 'static,
    ) -> Self {
        let callback = AssertUnwindSafe(callback);
        let callback: Callback = Arc::new(move |statistics| {
            let AssertUnwindSafe(callback) = &callback;
            callback(statistics);
        });
        self.report = Some((interval.max(Duration::from_millis(10)), callback));
        self
    }

    /// Connects through `dialer`, first to this node. The dialer decides where the driver runs.
    #[doc(hidden)]
    pub async fn dial(mut self, dialer: crate::dialer::Dialer, node: u32) -> Result<Client, ConnectError> {
        self.dialer = Some(dialer);
        self.start(vec![crate::dialer::Dialer::address_of(node)]).await
    }

    /// Starts the driver and connects to the first address that answers. One string may have several,
    /// separated by commas. Each address is tried once, unless there is
    /// [`wait_for_broker`](ClientBuilder::wait_for_broker). While a broker recovers or waits for its cluster,
    /// all are tried again, until the connect time-out.
    ///
    /// The system's resolver looks up host names, on a thread of its own.
    ///
    /// # Cancel safety
    /// Cancel safe: the driver ends, and closes its connections.
    pub async fn connect<A>(self, addresses: impl IntoIterator<Item = A>) -> Result<Client, ConnectError>
    where
        A: Into<String>,
    {
        let lists = addresses.into_iter().map(Into::into).collect();
        self.start(lists).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn start(self, lists: Vec<String>) -> Result<Client, ConnectError> {
        let is_between = |letter: char| letter.is_whitespace() || [',', ';'].contains(&letter);
        let addresses = lists.iter().flat_map(|list| list.split(is_between)).filter(|one| !one.is_empty());
        let addresses: Vec<Arc<str>> = addresses.map(Arc::from).collect();
        if addresses.is_empty() {
            return Err(ConnectError::NoAddress);
        }
        let mut client_id = self.client_id;
        client_id.truncate(client_id.floor_char_boundary(limits::MAX_CLIENT_ID_BYTES));
        let has_callbacks = self.listener.is_some() || self.report.is_some();
        #[cfg(feature = "tls")]
        let has_callbacks =
            has_callbacks || self.login.as_ref().is_some_and(crate::security::Login::has_callback);
        let counters = Counters::new(self.report);
        let place =
            Place { driver: self.driver, dialer: self.dialer.clone(), spin: self.spin, has_callbacks };
        let config = DriverConfig {
            addresses,
            client_id,
            rack: self.rack,
            connect_timeout: self.connect_timeout,
            request_timeout: self.request_timeout,
            connections: Connections::new(self.listener),
            counters: counters.clone(),
            dialer: self.dialer,
            #[cfg(feature = "tls")]
            tls: self.tls,
            #[cfg(feature = "tls")]
            login: self.login,
        };
        let commands = driver::start(place, config)?;
        let patience = self.wait_for_broker;
        commands.call(move |pool| async move { pool.first_connection(patience).await }).await?;
        Ok(Client { commands, counters })
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    #[test]
    fn a_builder_can_be_used_inside_of_catch_unwind() {
        let builder = Client::builder().client_id("careful");
        let whole = &builder;
        assert_eq!(catch_unwind(move || whole.clone().client_id).unwrap(), "careful");
        assert!(catch_unwind(move || drop(builder)).is_ok());
    }
}
