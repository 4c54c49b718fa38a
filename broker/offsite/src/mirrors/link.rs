//! A connection to one broker of a source. After an error it must be dropped.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::{Buf, Bytes, BytesMut};
use ringlog_broker_base::config::NodeAddress;
use ringlog_broker_base::limits::{MAX_SOURCE_REPLY_BYTES, SOURCE_WITHIN};
use ringlog_broker_base::net::stream::Stream;
use ringlog_kafka::Code;
use ringlog_kafka::client::{checked_reply, request_of};
use ringlog_kafka::messages::{ApiKey, ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use ringlog_kafka::protocol::Request;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{Workers, timeout};
use ringlog_security::sasl::{Mechanism, scram};

use super::properties::{Entry, Login};

const CLIENT_ID: &str = "ringlog-mirror";
/// A longer first reply is not Kafka's protocol. Other long replies are decoded on a worker thread.
const SHORT_BYTES: usize = 64 << 10;

static WORKERS: Workers = Workers::new("mirror", 1);

/// A connection to one broker of a source.
pub struct Link {
    stream: Stream,
    /// The versions that the broker supports, for each kind of request.
    versions: BTreeMap<i16, RangeInclusive<i16>>,
    correlation: i32,
}

/// Turns an error code of Kafka into a message.
pub fn check(error: i16) -> Result<(), String> {
    match Code::try_from_code(error) {
        None => Ok(()),
        Some(
            Code::TopicAuthorizationFailed
            | Code::GroupAuthorizationFailed
            | Code::ClusterAuthorizationFailed,
        ) => Err("the ACLs of the source do not allow it".to_owned()),
        Some(code) => Err(format!("the source answers {code:?}")),
    }
}

impl Link {
    /// Connects, and authenticates.
    pub async fn open(address: &NodeAddress, entry: &Entry) -> Result<Link, String> {
        let open = async {
            let found = address.find().await.map_err(|error| error.to_string())?;
            let stream = Stream::connect_to_host(found, address.host().to_owned(), entry.tls.clone()).await;
            let versions = [(ApiKey::ApiVersions as i16, 0..=0)].into();
            let mut link =
                Link { stream: stream.map_err(|error| error.to_string())?, versions, correlation: 0 };
            let known = link.ask(0..=0, ApiVersionsRequest::default()).await.map_err(|why| {
                format!("{why}; is this its port for Kafka's clients, and does it need TLS or a client certificate (--properties)?")
            })?;
            link.versions = known
                .api_keys
                .iter()
                .map(|one| (one.api_key, one.min_version..=one.max_version))
                .collect_cold();
            if let Some(login) = &entry.login {
                link.log_in(login)
                    .await
                    .map_err(|why| format!("the login as `{}` has failed: {why}", login.user))?;
            }
            Ok(link)
        };
        timeout(SOURCE_WITHIN.0, open).await.unwrap_or_else(|_| Err("it does not answer".to_owned()))
    }

    async fn log_in(&mut self, Login { mechanism, user, password }: &Login) -> Result<(), String> {
        let begun =
            self.ask(1..=1, SaslHandshakeRequest::default().with_mechanism(mechanism.name().into())).await?;
        if begun.error_code != 0 {
            let known = Vec::from_iter(begun.mechanisms.iter().map(|name| name.as_str())).join(", ");
            return Err(format!(
                "the port does not have {}; it has: {}",
                mechanism.name(),
                if known.is_empty() { "no SASL" } else { &known }
            ));
        }
        let Mechanism::Scram(hash) = mechanism else {
            return self.authenticate(format!("\0{user}\0{password}")).await.map(drop);
        };
        let client = scram::Client::new(*hash, user);
        let password = password.clone();
        let challenge = self.authenticate(client.first()).await?;
        let proved = WORKERS.run(move || client.prove(&challenge, password.as_bytes())).await;
        let (proof, expected) =
            proved.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        let is_genuine = self.authenticate(proof).await? == expected.as_bytes();
        if is_genuine { Ok(()) } else { Err("the source cannot show that it knows the user".to_owned()) }
    }

    async fn authenticate(&mut self, message: String) -> Result<Bytes, String> {
        let reply =
            self.ask(0..=2, SaslAuthenticateRequest::default().with_auth_bytes(message.into())).await?;
        check(reply.error_code)
            .map_err(|why| reply.error_message.map_or(why, |message| message.to_string()))?;
        Ok(reply.auth_bytes)
    }

    /// The newest of these versions that the broker supports.
    pub fn version<R: Request>(&self, wanted: RangeInclusive<i16>) -> Result<i16, String> {
        let common = wanted
            .rev()
            .find(|version| self.versions.get(&R::KEY).is_some_and(|known| known.contains(version)));
        common.ok_or_else(|| {
            format!("it lacks request {} of Kafka's protocol, or is older than Kafka 2.1", R::KEY)
        })
    }

    /// Sends a request in one of these versions, which all have the fields that it sets.
    pub async fn ask<R: Request<Response: Send + 'static>>(
        &mut self,
        versions: RangeInclusive<i16>,
        request: R,
    ) -> Result<R::Response, String> {
        Ok(self.ask_all(versions, &[request]).await?.remove(0))
    }

    /// Sends short requests without a wait between them, and returns their replies.
    pub async fn ask_all<R: Request<Response: Send + 'static>>(
        &mut self,
        versions: RangeInclusive<i16>,
        requests: &[R],
    ) -> Result<Vec<R::Response>, String> {
        let version = self.version::<R>(versions)?;
        let first = self.correlation;
        let numbers = (0..requests.len() as i32).map(|at| first.wrapping_add(at));
        self.correlation = first.wrapping_add(requests.len() as i32);
        let frames = numbers
            .clone()
            .zip(requests)
            .map(|(number, one)| request_of(Some(CLIENT_ID), version, number, one));
        let exchange = async {
            self.stream.send(frames.collect()).await.map_err(|error| error.to_string())?;
            let mut replies = Vec::new();
            for number in numbers {
                let most =
                    if R::KEY == ApiKey::ApiVersions as i16 { SHORT_BYTES } else { MAX_SOURCE_REPLY_BYTES };
                let frame = self.next_frame(most).await?;
                // The batches of a fetch are not decoded.
                let is_short = frame.len() <= SHORT_BYTES || R::KEY == ApiKey::Fetch as i16;
                let decode: fn(_, _) -> _ = checked_reply::<R>;
                let decoded = if is_short {
                    decode(version, frame)
                } else {
                    WORKERS.run(move || decode(version, frame)).await.map_err(|error| error.to_string())?
                };
                let decoded =
                    decoded.map_err(|why| format!("its reply to request {} is invalid: {why}", R::KEY))?;
                replies.push(
                    Some(decoded)
                        .filter(|(found, _)| *found == number)
                        .ok_or("it answers another request")?
                        .1,
                );
            }
            Ok(replies)
        };
        timeout(SOURCE_WITHIN.1, exchange).await.unwrap_or_else(|_| Err("it does not answer".to_owned()))
    }

    async fn next_frame(&self, most: usize) -> Result<Bytes, String> {
        let read = async |bytes| {
            let read = self
                .stream
                .recv_into(BytesMut::with_capacity(bytes), bytes)
                .await
                .map_err(|error| error.to_string())?;
            Ok::<_, String>(
                Some(read.freeze())
                    .filter(|read| read.len() == bytes)
                    .ok_or("it has closed the connection")?,
            )
        };
        let length = read(4).await?.get_u32() as usize;
        read(
            Some(length)
                .filter(|length| (1..=most).contains(length))
                .ok_or("its reply is not one of Kafka's protocol")?,
        )
        .await
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.stream.shutdown();
    }
}
