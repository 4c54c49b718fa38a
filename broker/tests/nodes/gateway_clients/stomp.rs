//! A client of STOMP 1.2.

use std::collections::VecDeque;

use ringlog_broker_gateway::stomp::codec::{Decoder, Frame, Version};

use super::*;

pub struct Stomp {
    link: Link,
    decoder: Decoder,
    messages: VecDeque<Frame>,
}

/// The message of an ERROR. It is empty if the connection ended without an ERROR.
pub type Reply<T> = Result<T, String>;

impl Stomp {
    pub async fn connect(ip: IpAddr, login: &[(&str, &str)]) -> Reply<Stomp> {
        let link = Link::connect((ip, STOMP_PORT).into()).await.ok_or("")?;
        let mut client = Stomp { link, decoder: Decoder::default(), messages: VecDeque::new() };
        client.ask("CONNECT", &[&[("accept-version", "1.2")], login].concat(), "").await.map(|()| client)
    }

    async fn receive(&mut self) -> Reply<Frame> {
        let frame =
            self.link.receive(|bytes| self.decoder.take(bytes, Version::V1_2).unwrap()).await.ok_or("")?;
        if frame.command == "ERROR" { Err(frame.get("message").unwrap().to_owned()) } else { Ok(frame) }
    }

    /// Sends a frame, and waits for its receipt.
    pub async fn ask(&mut self, command: &str, headers: &[(&str, &str)], body: &str) -> Reply<()> {
        let frame = Frame {
            body: body.to_owned().into(),
            ..Frame::new(command, headers.iter().copied().chain([("receipt", "r")]))
        };
        self.link.send(|to| *to = frame.encode(Version::V1_2)).await;
        while let frame = self.receive().await?
            && frame.command == "MESSAGE"
        {
            self.messages.push_back(frame);
        }
        Ok(())
    }

    pub async fn send(&mut self, destination: &str, body: &str) -> Reply<()> {
        self.ask("SEND", &[("destination", destination)], body).await
    }

    pub async fn subscribe(&mut self, destination: &str) -> Reply<()> {
        self.ask(
            "SUBSCRIBE",
            &[("destination", destination), ("id", destination), ("ack", "client-individual")],
            "",
        )
        .await
    }

    pub async fn message(&mut self) -> Reply<Frame> {
        match self.messages.pop_front() {
            Some(frame) => Ok(frame),
            None => self.receive().await,
        }
    }
}
