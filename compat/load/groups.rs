//! Leaves consumer groups, transactions, named producers and a compacted topic, and prints one line of JSON
//! for everything that the broker has acknowledged. `scripts/compat/make` compiles this with the client
//! library of the commit that makes a folder. So it uses only what the library of ee1e531 has.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use ringlog_client::{Client, GroupConsumer, Record, Transaction, block_on};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// A time in 2023, in Unix milliseconds.
const BEGIN_MS: i64 = 1_700_000_000_000;

fn print(fate: &str, topic: &str, partition: u32, offset: i64, key: &str, value: Option<&str>, zeros: usize) {
    let value = value.map_or("null".to_owned(), |value| format!("{value:?}"));
    println!(
        r#"{{"{fate}":{{"topic":{topic:?},"partition":{partition},"offset":{offset},"timestamp":{BEGIN_MS},"key":{key:?},"value":{value},"zeros":{zeros},"headers":[]}}}}"#
    );
}

async fn create(client: &Client, name: &str, partitions: u32, config: &[(&str, &str)]) -> Result<()> {
    let create = client.admin().create_topic(name).partitions(partitions).config("retention.ms", "-1");
    config.iter().fold(create, |create, (key, value)| create.config(*key, *value)).send().await?;
    println!(r#"{{"topic":{{"name":{name:?},"partitions":{partitions}}}}}"#);
    Ok(())
}

fn record(partition: u32, key: &str, value: &str) -> Record {
    Record::new(value.to_owned()).key(key.to_owned()).timestamp_ms(BEGIN_MS).partition(partition)
}

async fn named(client: &Client) -> Result<()> {
    create(client, "named", 2, &[]).await?;
    let producer = client.producer("named").name("till-7").build().await?;
    for number in 0..7 {
        let (partition, value) = (number % 2, format!("named {number}"));
        let acked = producer.send(record(partition, "k", &value)).await?.await?;
        print("record", "named", partition, acked.offset, "k", Some(&value), 0);
    }
    producer.close(Duration::from_secs(9)).await?;
    println!(r#"{{"producer":{{"name":"till-7","topic":"named","written":[4,3]}}}}"#);
    Ok(())
}

/// Keys that are written again and again, and some that are deleted.
async fn compacted(client: &Client) -> Result<()> {
    let settings = [("cleanup.policy", "compact"), ("segment.bytes", "65536"), ("min.cleanable.dirty.ratio", "0.01")];
    create(client, "compacted", 1, &settings).await?;
    println!(r#"{{"compacted":"compacted"}}"#);
    let producer = client.producer("compacted").build().await?;
    for number in 0..60 {
        let key = format!("key {}", number % 7);
        // Zeros fill segments quickly, and need little space when the folder is compressed.
        let zeros = if number % 11 == 10 { 0 } else { 9_000 + number };
        let sent = match zeros {
            0 => Record::tombstone(key.clone()),
            _ => Record::new(vec![0; zeros]).key(key.clone()),
        };
        let acked = producer.send(sent.timestamp_ms(BEGIN_MS).partition(0)).await?.await?;
        print("record", "compacted", 0, acked.offset, &key, None, zeros);
    }
    Ok(())
}

/// One transaction with a record in each partition.
async fn transact(transaction: &mut Transaction, name: &str, fate: &str) -> Result<()> {
    for partition in 0..2 {
        let value = format!("{name} {partition}");
        let acked = transaction.send("transfers", record(partition, name, &value)).await?.await?;
        print(fate, "transfers", partition, acked.offset, name, Some(&value), 0);
    }
    Ok(())
}

async fn transactions(client: &Client) -> Result<()> {
    create(client, "transfers", 2, &[]).await?;
    let mut transaction = client.transaction("bank").build().await?;
    for round in 0..3 {
        transact(&mut transaction, &format!("committed {round}"), "record").await?;
        transaction.commit().await?;
        transact(&mut transaction, &format!("aborted {round}"), "aborted").await?;
        transaction.abort().await?;
    }
    Ok(())
}

/// Reads some records. Returns the next offset of each partition from which there was one.
async fn read(consumer: &mut GroupConsumer, count: usize) -> Result<BTreeMap<u32, i64>> {
    let mut next = BTreeMap::new();
    for _ in 0..count {
        let record = consumer.next().await?;
        next.insert(record.partition, record.offset + 1);
    }
    Ok(next)
}

fn print_offsets(group: &str, topic: &str, next: &BTreeMap<u32, i64>) {
    for (partition, offset) in next {
        println!(
            r#"{{"group":{{"name":{group:?},"topic":{topic:?},"partition":{partition},"offset":{offset}}}}}"#
        );
    }
}

async fn groups(client: &Client) -> Result<()> {
    // Without members.
    let mut consumer = client.consumer_group("left").topics(["named"]).manual_commits().build().await?;
    let next = read(&mut consumer, 5).await?;
    consumer.commit().await?;
    print_offsets("left", "named", &next);
    consumer.close().await?;
    client.admin().set_group_offsets("set", [(("named".to_owned(), 1), 2)]).await?;
    print_offsets("set", "named", &BTreeMap::from([(1, 2)]));
    // With a member when the broker ends, and newer offsets in a transaction that is open then.
    let mut consumer =
        client.consumer_group("members").topics(["transfers"]).read_committed().manual_commits().build().await?;
    let next = read(&mut consumer, 4).await?;
    consumer.commit().await?;
    print_offsets("members", "transfers", &next);
    read(&mut consumer, 2).await?;
    let mut open = client.transaction("open").build().await?;
    transact(&mut open, "open", "aborted").await?;
    open.commit_offsets(&mut consumer).await?;
    // The process ends without leaving the group.
    std::process::exit(0);
}

fn main() -> Result<()> {
    let broker = std::env::args().nth(1).ok_or("want the address of a broker")?;
    block_on(async {
        let client = Client::connect([broker]).await?;
        named(&client).await?;
        compacted(&client).await?;
        transactions(&client).await?;
        groups(&client).await
    })
}
