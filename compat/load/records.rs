//! Writes records of every kind, and prints one line of JSON for everything that the broker has acknowledged.
//! `scripts/compat/make` compiles this with the client library of the commit that makes a folder. So it
//! uses only what the library of 27d4f5c has.

use std::collections::VecDeque;
use std::error::Error;
use std::time::Duration;

use ringlog_client::{Ack, Client, Compression, Delivery, Position, Producer, Record, block_on};

/// A time in 2023, in Unix milliseconds.
const BEGIN_MS: i64 = 1_700_000_000_000;
/// How many records of `stream` wait for their acknowledgements.
const IN_FLIGHT: usize = 8;

/// A record, as it was sent.
struct Sent {
    topic: &'static str,
    partition: u32,
    timestamp_ms: i64,
    key: Option<String>,
    value: Option<String>,
    /// If it is not 0, the value is so many zeros.
    zeros: usize,
    headers: Vec<(String, String)>,
}

impl Sent {
    fn new(topic: &'static str, partition: u32, number: usize) -> Sent {
        Sent {
            topic,
            partition,
            timestamp_ms: BEGIN_MS + number as i64,
            key: None,
            value: Some(format!("{topic} {number}")),
            zeros: 0,
            headers: Vec::new(),
        }
    }

    fn record(&self) -> Record {
        let record = match &self.value {
            _ if self.zeros > 0 => Record::new(vec![0; self.zeros]),
            Some(value) => Record::new(value.clone()),
            None => Record::default(),
        };
        let record = match &self.key {
            Some(key) => record.key(key.clone()),
            None => record,
        };
        let headers = self.headers.iter();
        let record = headers.fold(record, |record, (name, value)| record.header(name, value.clone()));
        record.timestamp_ms(self.timestamp_ms).partition(self.partition)
    }

    /// Prints what became of it. All texts are ASCII without control characters, so Rust quotes them as JSON
    /// does.
    fn print(&self, fate: &str, offset: i64) {
        let text = |text: &Option<String>| text.as_ref().map_or("null".to_owned(), |text| format!("{text:?}"));
        let headers: Vec<_> = self.headers.iter().map(|(name, value)| format!("[{name:?},{value:?}]")).collect();
        println!(
            r#"{{"{fate}":{{"topic":{:?},"partition":{},"offset":{offset},"timestamp":{},"key":{},"value":{},"zeros":{},"headers":[{}]}}}}"#,
            self.topic,
            self.partition,
            self.timestamp_ms,
            text(&self.key),
            text(&self.value),
            self.zeros,
            headers.join(","),
        );
    }
}

/// Sends records, and prints them when they are acknowledged.
async fn send(producer: &Producer, records: Vec<Sent>) -> Result<(), Box<dyn Error>> {
    let mut waiting = Vec::new();
    for sent in records {
        waiting.push((producer.send(sent.record()).await?, sent));
    }
    for (delivery, sent) in waiting {
        sent.print("record", delivery.await?.offset);
    }
    Ok(())
}

async fn create(client: &Client, name: &str, partitions: u32, config: &[(&str, &str)]) -> Result<(), Box<dyn Error>> {
    // The timestamps are old.
    let create = client.admin().create_topic(name).partitions(partitions).config("retention.ms", "-1");
    config.iter().fold(create, |create, (key, value)| create.config(*key, *value)).send().await?;
    println!(r#"{{"topic":{{"name":{name:?},"partitions":{partitions}}}}}"#);
    Ok(())
}

async fn every_codec(client: &Client) -> Result<(), Box<dyn Error>> {
    create(client, "codecs", 3, &[]).await?;
    let codecs =
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    for (round, codec) in codecs.into_iter().enumerate() {
        let producer = client.producer("codecs").compression(codec).linger(Duration::from_millis(20));
        let producer = producer.build().await?;
        let record = |number: usize| {
            let mut sent = Sent::new("codecs", number as u32 % 3, number);
            sent.key = (number % 4 != 0).then(|| format!("key {}", number % 7));
            if number % 8 == 5 {
                sent.value = None;
            }
            if number % 5 == 0 {
                let header = |name: &str| (name.to_owned(), format!("of {number}"));
                sent.headers = vec![header("a"), header("a"), header("b")];
            }
            sent
        };
        send(&producer, (round * 24..(round + 1) * 24).map(record).collect()).await?;
        producer.close(Duration::from_secs(9)).await?;
    }
    Ok(())
}

async fn in_memory(client: &Client) -> Result<(), Box<dyn Error>> {
    create(client, "memory", 1, &[("ack", "memory")]).await?;
    let producer = client.producer("memory").ack(Ack::Memory).build().await?;
    send(&producer, (0..10).map(|number| Sent::new("memory", 0, number)).collect()).await
}

/// A batch that goes directly into its segment, between small ones.
async fn large(client: &Client) -> Result<(), Box<dyn Error>> {
    create(client, "large", 1, &[("max.message.bytes", "4194304")]).await?;
    let producer = client.producer("large").build().await?;
    for number in 0..6 {
        let zeros = if number % 3 == 1 { 2 << 20 } else { 0 };
        send(&producer, vec![Sent { zeros, ..Sent::new("large", 0, number) }]).await?;
    }
    Ok(())
}

/// A log whose first segments were removed.
async fn trimmed(client: &Client) -> Result<(), Box<dyn Error>> {
    create(client, "trimmed", 1, &[("segment.bytes", "65536"), ("retention.bytes", "65536")]).await?;
    let producer = client.producer("trimmed").build().await?;
    let mut start = 0;
    for number in 0..200 {
        send(&producer, vec![Sent { zeros: 20_000, ..Sent::new("trimmed", 0, number) }]).await?;
        start = client.admin().offsets("trimmed", 0, Position::Begin).await?.start_offset;
        if start > 0 && number > 12 {
            break;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    println!(r#"{{"start":{{"topic":"trimmed","partition":0,"offset":{start}}}}}"#);
    Ok(())
}

async fn deleted(client: &Client) -> Result<(), Box<dyn Error>> {
    client.admin().create_topic("deleted").partitions(2).send().await?;
    let producer = client.producer("deleted").build().await?;
    for partition in 0..2 {
        producer.send(Sent::new("deleted", partition, 0).record()).await?.await?;
    }
    client.admin().delete_topic("deleted").await?;
    println!(r#"{{"deleted":"deleted"}}"#);
    Ok(())
}

/// Sends records until the broker is killed.
async fn stream(client: &Client) -> Result<(), Box<dyn Error>> {
    create(client, "stream", 2, &[]).await?;
    let producer = client.producer("stream").delivery_timeout(Duration::from_secs(3)).build().await?;
    let mut waiting: VecDeque<(Delivery, Sent)> = VecDeque::new();
    for number in 0.. {
        std::thread::sleep(Duration::from_millis(2));
        let sent = Sent::new("stream", number as u32 % 2, number);
        let sending = producer.send(sent.record()).await;
        if let Ok(delivery) = sending {
            waiting.push_back((delivery, sent));
        }
        while waiting.len() >= IN_FLIGHT {
            let Some((delivery, sent)) = waiting.pop_front() else { break };
            match delivery.await {
                Ok(acked) => sent.print("record", acked.offset),
                Err(_) => {
                    // These may be in the log or not.
                    sent.print("unknown", -1);
                    waiting.iter().for_each(|(_, sent)| sent.print("unknown", -1));
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let broker = arguments.next().ok_or("want the address of a broker")?;
    let part = arguments.next().ok_or("want `all`, `deleted` or `stream`")?;
    block_on(async {
        let client = Client::connect([broker]).await?;
        match part.as_str() {
            "deleted" => deleted(&client).await,
            "stream" => stream(&client).await,
            _ => {
                every_codec(&client).await?;
                in_memory(&client).await?;
                large(&client).await?;
                trimmed(&client).await
            }
        }
    })
}
