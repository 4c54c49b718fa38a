//! A client of MQTT 5.

use std::collections::VecDeque;

use ringlog_broker_gateway::mqtt::codec::properties::{SESSION_EXPIRY, Value};
pub use ringlog_broker_gateway::mqtt::codec::{Connect, Kind, Packet, Properties, Publish, Reason, Version};

use super::*;

pub struct Mqtt {
    pub link: Link,
    pub is_present: bool,
    /// The packets that arrived while the client waited for an answer.
    later: VecDeque<Packet>,
}

/// A CONNECT. The session stays for this many seconds.
pub fn hello(client: &str, expiry_seconds: u32) -> Connect {
    let (properties, client) =
        (Properties(vec![(SESSION_EXPIRY, Value::Number(expiry_seconds))]), client.to_owned());
    Connect {
        version: Version::V5,
        is_clean: false,
        keep_alive_seconds: 0,
        properties,
        client,
        will: None,
        user: None,
        password: None,
    }
}

pub fn message(topic: &str, qos: u8, payload: &str) -> Publish {
    Publish {
        topic: topic.into(),
        qos,
        id: qos.min(1).into(),
        payload: payload.to_owned().into(),
        ..Publish::default()
    }
}

/// The first line of the answer to a request for a WebSocket from a page, and the code of its CONNACK.
pub async fn connect_from_page(ip: IpAddr, origin: &str, connect: Connect) -> (String, u8) {
    let mut link = Link::connect((ip, MQTT_PORT).into()).await.unwrap();
    let head = format!(
        "GET /mqtt HTTP/1.1\r\nHost: {ip}:1883\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a\r\nOrigin: {origin}\r\n\r\n"
    );
    let mut packet = BytesMut::new();
    Packet::Connect(connect.into()).write(&mut packet, Version::V5);
    // Each frame has one byte of the packet.
    link.send(|to| {
        to.extend(head.bytes().chain(packet.iter().flat_map(|byte| [0x82, 0x81, 1, 2, 3, 4, byte ^ 1])))
    })
    .await;
    let response = link
        .receive(|bytes| Some(bytes.split_to(bytes.windows(4).position(|end| end == b"\r\n\r\n")? + 4)))
        .await
        .unwrap();
    let code = link.receive(|bytes| bytes.get(5).copied()).await.unwrap();
    (text(&response).lines().next().unwrap().to_owned(), code)
}

impl Mqtt {
    /// The error is the code of the CONNACK, or 0 if there is none.
    pub async fn connect(ip: IpAddr, connect: Connect) -> Result<Mqtt, u8> {
        let link = Link::connect((ip, MQTT_PORT).into()).await.ok_or(0)?;
        let mut client = Mqtt { link, is_present: false, later: VecDeque::new() };
        match client.ask(Packet::Connect(connect.into())).await.ok_or(0)? {
            Packet::ConnAck(is_present, 0, _) => Ok(Mqtt { is_present, ..client }),
            Packet::ConnAck(_, code, _) => Err(code),
            other => panic!("{other:?}"),
        }
    }

    pub async fn send(&self, packet: Packet) {
        self.link.send(|to| packet.write(to, Version::V5)).await;
    }

    async fn receive(&mut self) -> Option<Packet> {
        self.link.receive(|bytes| Packet::take(bytes, Version::V5, usize::MAX).unwrap()).await
    }

    pub async fn next(&mut self) -> Option<Packet> {
        match self.later.pop_front() {
            Some(packet) => Some(packet),
            None => self.receive().await,
        }
    }

    /// Sends a packet, and returns the next one that is not a message.
    pub async fn ask(&mut self, packet: Packet) -> Option<Packet> {
        self.send(packet).await;
        loop {
            match self.receive().await? {
                message @ Packet::Publish(_) => self.later.push_back(message),
                other => return Some(other),
            }
        }
    }

    /// The code of the answer, or of the DISCONNECT.
    pub async fn code_of(&mut self, packet: Packet) -> Option<u8> {
        match self.ask(packet).await? {
            Packet::Ack(_, _, code) | Packet::Disconnect(code, _) => Some(code),
            Packet::Answers(_, _, codes) => Some(codes[0]),
            other => panic!("{other:?}"),
        }
    }

    pub async fn publish(&mut self, publish: Publish) -> Option<u8> {
        self.code_of(Packet::Publish(publish)).await
    }

    pub async fn subscribe(&mut self, filter: &str, options: u8) -> Option<u8> {
        self.code_of(Packet::Subscribe(9, Properties::default(), vec![(filter.to_owned(), options)])).await
    }

    pub async fn message(&mut self) -> Publish {
        match self.next().await {
            Some(Packet::Publish(publish)) => publish,
            other => panic!("{other:?}"),
        }
    }

    /// Acknowledges the messages that arrive until the broker is quiet, and returns their payloads.
    pub async fn payloads(&mut self) -> Vec<String> {
        let mut all = Vec::new();
        while let Ok(Publish { id, qos, payload, .. }) = timeout(QUIET, self.message()).await {
            if qos == 1 {
                self.send(Packet::Ack(Kind::PubAck, id, 0)).await;
            }
            all.push(text(&payload));
        }
        all
    }
}
