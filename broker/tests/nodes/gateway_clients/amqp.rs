//! A client of AMQP with one channel, which has confirms.

use std::collections::VecDeque;

use ringlog_broker_gateway::amqp::codec::{self, Frame, PROTOCOL_HEADER};
pub use ringlog_broker_gateway::amqp::codec::{Method, Properties, Table, Value};

use super::*;

pub const FRAME_MAX: usize = 4096;

#[derive(Debug)]
pub struct Delivery {
    pub tag: u64,
    pub is_redelivered: bool,
    pub properties: Properties,
    pub body: String,
}

pub struct Amqp {
    pub link: Link,
    deliveries: VecDeque<Delivery>,
    /// The message whose frames are arriving, and the length of its body.
    incomplete: Option<(Delivery, Option<u64>)>,
    /// How often the client has received `connection.blocked`, and `connection.unblocked`.
    pub blocks: [u32; 2],
}

/// The code with which the channel or the connection was closed. 0: the connection ended without a code.
pub type Reply<T> = Result<T, u16>;

pub fn declare(name: &str, arguments: &[(&str, Value)]) -> Method {
    let (name, arguments, [passive, exclusive, auto_delete, no_wait]) =
        (name.to_owned(), Table::of(arguments.to_vec()), [false; 4]);
    Method::QueueDeclare {
        unused: 0,
        name,
        passive,
        durable: true,
        exclusive,
        auto_delete,
        no_wait,
        arguments,
    }
}

/// A declaration with these flags: passive, exclusive and auto-delete.
pub fn declare_as(name: &str, [passive, exclusive, auto_delete]: [bool; 3]) -> Method {
    let (name, arguments) = (name.to_owned(), Table::default());
    Method::QueueDeclare {
        unused: 0,
        name,
        passive,
        durable: false,
        exclusive,
        auto_delete,
        no_wait: false,
        arguments,
    }
}

pub fn declare_exchange(name: &str, kind: &str) -> Method {
    let (name, kind, [passive, durable, auto_delete, internal, no_wait]) =
        (name.to_owned(), kind.to_owned(), [false; 5]);
    Method::ExchangeDeclare {
        unused: 0,
        name,
        kind,
        passive,
        durable,
        auto_delete,
        internal,
        no_wait,
        arguments: Table::default(),
    }
}

pub fn bind(queue: &str, from: &str, key: &str) -> Method {
    Method::QueueBind {
        unused: 0,
        queue: queue.into(),
        from: from.into(),
        key: key.into(),
        no_wait: false,
        arguments: Table::default(),
    }
}

pub fn consume(queue: &str, exclusive: bool) -> Method {
    let ([no_local, no_ack, no_wait], arguments) = ([false; 3], Table::default());
    Method::BasicConsume {
        unused: 0,
        queue: queue.into(),
        consumer: queue.into(),
        no_local,
        no_ack,
        exclusive,
        no_wait,
        arguments,
    }
}

pub fn delete(queue: &str) -> Method {
    Method::QueueDelete { unused: 0, queue: queue.into(), if_unused: false, if_empty: false, no_wait: false }
}

pub fn purge(queue: &str) -> Method {
    Method::QueuePurge { unused: 0, queue: queue.into(), no_wait: false }
}

pub fn qos(messages: u16, global: bool) -> Method {
    Method::BasicQos { bytes: 0, messages, global }
}

impl Amqp {
    pub async fn connect(ip: IpAddr) -> Reply<Amqp> {
        Amqp::connect_as(ip, ("guest", "guest"), 0).await
    }

    pub async fn connect_as(ip: IpAddr, (user, password): (&str, &str), heartbeat: u16) -> Reply<Amqp> {
        let link = Link::connect((ip, AMQP_PORT).into()).await.ok_or(0_u16)?;
        let mut client = Amqp { link, deliveries: VecDeque::new(), incomplete: None, blocks: [0; 2] };
        client.link.send(|to| to.extend_from_slice(PROTOCOL_HEADER)).await;
        client.reply().await?;
        let known =
            Table::of(["connection.blocked", "consumer_cancel_notify"].map(|name| (name, Value::Bool(true))));
        let (properties, response) =
            (Table::of([("capabilities", Value::Table(known))]), format!("\0{user}\0{password}").into());
        client
            .send_on(
                0,
                Method::ConnectionStartOk {
                    properties,
                    mechanism: "PLAIN".into(),
                    response,
                    locale: String::new(),
                },
            )
            .await;
        client.reply().await?;
        client
            .send_on(0, Method::ConnectionTuneOk { channel_max: 0, frame_max: FRAME_MAX as u32, heartbeat })
            .await;
        client
            .send_on(0, Method::ConnectionOpen { vhost: "/".into(), unused: String::new(), insist: false })
            .await;
        client.reply().await?;
        client.open().await.map(|()| client)
    }

    async fn open(&mut self) -> Reply<()> {
        for method in
            [Method::ChannelOpen { unused: String::new() }, Method::ConfirmSelect { no_wait: false }]
        {
            self.send(method).await;
            Box::pin(self.reply()).await?;
        }
        Ok(())
    }

    pub async fn send_on(&self, channel: u16, method: Method) {
        self.link.send(|to| codec::put_method(to, channel, &method)).await;
    }

    pub async fn send(&self, method: Method) {
        self.send_on(1, method).await;
    }

    /// Handles one frame, and returns it if it is a reply. A channel that the broker closes is opened again.
    async fn step(&mut self) -> Reply<Option<Method>> {
        let (_, frame) =
            self.link.receive(|bytes| Frame::take(bytes, FRAME_MAX).unwrap()).await.ok_or(0_u16)?;
        match (frame, &mut self.incomplete) {
            (
                Frame::Method(
                    method @ (Method::BasicDeliver { tag, redelivered, .. }
                    | Method::BasicGetOk { tag, redelivered, .. }),
                ),
                None,
            ) => {
                let delivery = Delivery {
                    tag,
                    is_redelivered: redelivered,
                    properties: Properties::default(),
                    body: String::new(),
                };
                self.incomplete = Some((delivery, None));
                return Ok(matches!(method, Method::BasicGetOk { .. }).then_some(method));
            }
            (Frame::Method(Method::ConnectionBlocked { .. }), None) => self.blocks[0] += 1,
            (Frame::Method(Method::ConnectionUnblocked {}), None) => self.blocks[1] += 1,
            (Frame::Method(Method::ConnectionClose { code, .. }), None) => return Err(code),
            (Frame::Method(Method::ChannelClose { code, .. }), None) => {
                self.send(Method::ChannelCloseOk {}).await;
                return self.open().await.and(Err(code));
            }
            (Frame::Method(method), None) => return Ok(Some(method)),
            (Frame::Header(length, properties), Some((delivery, known @ None))) => {
                (delivery.properties, *known) = (properties, Some(length))
            }
            (Frame::Body(part), Some((delivery, Some(_)))) => delivery.body += &text(&part),
            (Frame::Heartbeat, _) => {}
            other => panic!("frames are mixed: {other:?}"),
        }
        let complete =
            self.incomplete.take_if(|(delivery, length)| *length == Some(delivery.body.len() as u64));
        self.deliveries.extend(complete.map(|(delivery, _)| delivery));
        Ok(None)
    }

    pub async fn reply(&mut self) -> Reply<Method> {
        loop {
            if let Some(method) = self.step().await? {
                return Ok(method);
            }
        }
    }

    pub async fn ask(&mut self, method: Method) -> Reply<Method> {
        self.send(method).await;
        self.reply().await
    }

    pub async fn ask_all(&mut self, methods: impl IntoIterator<Item = Method>) {
        for method in methods {
            self.ask(method).await.unwrap();
        }
    }

    /// The numbers of messages and of consumers of a queue.
    pub async fn counts(&mut self, queue: &str) -> Reply<(u32, u32)> {
        match self.ask(declare_as(queue, [true, false, false])).await? {
            Method::QueueDeclareOk { messages, consumers, .. } => Ok((messages, consumers)),
            other => panic!("{other:?}"),
        }
    }

    /// Sends a message, and does not wait.
    pub async fn begin(
        &self,
        (channel, exchange, key): (u16, &str, &str),
        properties: &Properties,
        body: &str,
    ) {
        let method = Method::BasicPublish {
            unused: 0,
            exchange: exchange.into(),
            key: key.into(),
            mandatory: false,
            immediate: false,
        };
        let encode = |to: &mut BytesMut| {
            codec::put_method(to, channel, &method);
            codec::put_content(to, (channel, FRAME_MAX), properties, body.as_bytes());
        };
        self.link.send(encode).await;
    }

    /// Publishes a message, and returns whether it is confirmed.
    pub async fn publish(&mut self, exchange: &str, key: &str, body: &str) -> Reply<bool> {
        self.begin((1, exchange, key), &Properties::default(), body).await;
        Ok(matches!(self.reply().await?, Method::BasicAck { .. }))
    }

    pub async fn fill(&mut self, queue: &str, bodies: &[&str]) {
        for body in bodies {
            assert_eq!(self.publish("", queue, body).await, Ok(true));
        }
    }

    pub async fn delivery(&mut self) -> Reply<Delivery> {
        while self.deliveries.is_empty() {
            assert_eq!(self.step().await?, None);
        }
        Ok(self.deliveries.pop_front().unwrap())
    }

    /// The bodies that arrive until the broker is quiet.
    pub async fn bodies(&mut self) -> Vec<String> {
        let mut all = Vec::new();
        while let Ok(delivery) = timeout(QUIET, self.delivery()).await {
            all.push(delivery.unwrap().body);
        }
        all
    }

    pub async fn get(&mut self, queue: &str) -> Reply<Option<Delivery>> {
        match self.ask(Method::BasicGet { unused: 0, queue: queue.into(), no_ack: false }).await? {
            Method::BasicGetOk { .. } => self.delivery().await.map(Some),
            _ => Ok(None),
        }
    }
}
