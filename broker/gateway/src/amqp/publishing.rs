//! Puts the frames of a published message together, and sends it to its queues.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::BytesMut;
use ringlog_broker_base::security::caller::Proof;
use ringlog_reactor::now;

use crate::amqp::channel::Channel;
use crate::amqp::codec::{Frame, Method, Value};
use crate::amqp::content::Content;
use crate::amqp::exception::{Code, Exception};
use crate::amqp::limits::MAX_INCOMPLETE_BYTES;
use crate::amqp::session::Published;
use crate::limits::MAX_MESSAGE_BYTES;
use crate::routing::headers::{EXPIRATION, REPLY_TO, USER_ID, number};
use crate::routing::replies::{self, REPLY_QUEUE};
use crate::user::Rate;

/// The reply code of a message that no queue gets.
const NO_ROUTE: u16 = 312;

pub struct Publication {
    content: Content,
    is_mandatory: bool,
}

struct Incomplete {
    publication: Publication,
    /// The lengths of the body and of the header frame, after the header has arrived.
    lengths: Option<(usize, usize)>,
    body: BytesMut,
}

/// The messages that lack frames, by channel.
#[derive(Default)]
pub struct Incoming {
    all: BTreeMap<u16, Incomplete>,
    announced: usize,
    received: usize,
}

impl Incoming {
    pub fn has(&self, channel: u16) -> bool {
        self.all.contains_key(&channel)
    }

    /// The bytes that the incomplete messages will have.
    pub fn announced(&self) -> usize {
        self.announced
    }

    /// The bytes of the incomplete messages that have arrived.
    pub fn received(&self) -> usize {
        self.received
    }

    pub fn forget(&mut self, channel: u16) -> Option<(Publication, BytesMut)> {
        let Incomplete { publication, lengths, body } = self.all.remove(&channel)?;
        let (of_body, of_header) = lengths.unwrap_or_default();
        self.announced -= of_body + of_header;
        self.received -= body.len() + of_header;
        Some((publication, body))
    }

    /// Adds a frame whose size was `bytes`. Returns its message if that is complete.
    pub fn add(
        &mut self,
        channel: u16,
        frame: Frame,
        bytes: usize,
    ) -> Result<Option<Publication>, Exception> {
        let last = match (self.all.get_mut(&channel), frame) {
            (None, Frame::Method(Method::BasicPublish { immediate: true, .. })) => {
                return Err(Code::NotImplemented.because("immediate=true"));
            }
            (None, Frame::Method(Method::BasicPublish { exchange, key, mandatory, .. })) => {
                let publication = Publication {
                    content: Content { exchange, key, ..Content::default() },
                    is_mandatory: mandatory,
                };
                self.all.insert(channel, Incomplete { publication, lengths: None, body: BytesMut::new() });
                return Ok(None);
            }
            (
                Some(Incomplete { publication, lengths: lengths @ None, .. }),
                Frame::Header(length, properties),
            ) => {
                if length > MAX_MESSAGE_BYTES as u64 {
                    return Err(Code::PreconditionFailed.because(format!(
                        "message size {length} is larger than max size {MAX_MESSAGE_BYTES}"
                    )));
                }
                (publication.content.properties, *lengths) = (properties, Some((length as usize, bytes)));
                (self.announced, self.received) =
                    (self.announced + length as usize + bytes, self.received + bytes);
                if self.announced > MAX_INCOMPLETE_BYTES {
                    return Err(Code::ResourceError.because(format!(
                        "the incomplete messages of a connection have at most {MAX_INCOMPLETE_BYTES} bytes"
                    )));
                }
                (length == 0).then(Default::default)
            }
            (Some(Incomplete { lengths: Some((length, _)), body, .. }), Frame::Body(part))
                if body.len() + part.len() <= *length =>
            {
                // Most bodies are one frame, and need no copy.
                if part.len() == *length {
                    Some(part)
                } else {
                    body.extend_from_slice(&part);
                    self.received += part.len();
                    (body.len() == *length).then(Default::default)
                }
            }
            _ => {
                return Err(Code::UnexpectedFrame
                    .because("expected the header of a message, or as much of its body as that says"));
            }
        };
        Ok(last.and_then(|whole: bytes::Bytes| {
            let (mut publication, parts) = self.forget(channel)?;
            publication.content.body = if parts.is_empty() { whole } else { parts.freeze() };
            Some(publication)
        }))
    }
}

/// The routing keys in `CC` and `BCC`. Consumers do not see `BCC`.
fn further_keys(content: &mut Content) -> Result<Vec<String>, Exception> {
    let Some(headers) = &mut content.properties.headers else { return Ok(Vec::new()) };
    let mut keys = Vec::new();
    for list in headers.remove("BCC").iter().chain(headers.get("CC")) {
        let Value::Array(values) = list else {
            return Err(Code::PreconditionFailed.because("invalid message: CC and BCC must be arrays"));
        };
        keys.extend(values.iter().filter_map(Value::as_str).filter(|key| key.len() < 256).map(str::to_owned));
    }
    Ok(keys)
}

/// Checks the properties that mean something to the broker.
fn prepare(channel: &Channel, content: &mut Content) -> Result<(), Exception> {
    let properties = &mut content.properties;
    let refuse = |message: String| Err(Code::PreconditionFailed.because(message));
    if let Some(text) = properties.get(EXPIRATION).filter(|text| number::<u64>(Some(text)).is_none()) {
        return refuse(format!(
            "invalid expiration '{}': expected milliseconds",
            String::from_utf8_lossy(text)
        ));
    }
    if let Some(claimed) = properties.get(USER_ID) {
        let wire = &channel.session.wire;
        let claimed = String::from_utf8_lossy(claimed);
        let caller = wire.user.caller();
        // A broker without authentication knows no users, and its clients call themselves `guest`.
        let is_unknown = caller.proof == Proof::None && !wire.gateway.shard.security().is_enforced();
        if claimed != caller.principal.user && !is_unknown {
            return refuse(format!(
                "user_id property set to '{claimed}' but authenticated user was '{}'",
                caller.principal.user
            ));
        }
    }
    if let Some((_, address)) =
        properties.values.iter_mut().find(|(name, value)| *name == REPLY_TO && value == REPLY_QUEUE)
    {
        let Some(own) = &*channel.reply_address.borrow() else {
            return refuse("fast reply consumer does not exist".to_owned());
        };
        *address = own.name().to_owned().into();
    }
    Ok(())
}

pub async fn publish(
    channel: &Channel,
    Publication { mut content, is_mandatory }: Publication,
) -> Result<(), Exception> {
    let session = &channel.session;
    let arrived = now();
    prepare(channel, &mut content)?;
    let further = further_keys(&mut content)?;
    let returnable = is_mandatory.then(|| content.clone());
    let exchange = content.exchange.clone();
    let key = content.key.clone();
    let message = content.into_message();
    session.wire.user.take(Rate::Produce, message.bytes()).await;
    session.sending.room().await;
    if let Some(partition) = replies::partition_of(&exchange, &key) {
        Box::pin(session.sending.reply(partition, message)).await;
    } else {
        let keys = Vec::from_iter(std::iter::once(&key).chain(&further).map(String::as_str));
        let queues = session
            .routing()
            .route(&exchange, (&keys, &message.headers), || session.may_lag.replace(false))
            .await?;
        if let Some(Content { exchange, key, properties, body }) = returnable.filter(|_| queues.is_empty()) {
            session.wire.outbox.wait_for_room().await;
            channel.outlet.send_content(
                &Method::BasicReturn { code: NO_ROUTE, text: "NO_ROUTE".to_owned(), exchange, key },
                &properties,
                &body,
            );
        }
        session.sending.publish(&queues, message).await;
    }
    channel.published.update(|count| count.map(|count| count + 1));
    session.sending.mark(Published {
        outlet: Rc::clone(&channel.outlet),
        number: channel.published.get(),
        arrived,
    });
    Ok(())
}
