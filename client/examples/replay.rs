//! Reads a topic from its beginning to the end it had at the start, and prints the number of records.
//!
//! ```sh
//! cargo run -p ringlog-client --example replay
//! ```
//!
//! The address of another broker may be given as the first argument.

use std::collections::BTreeMap;

use ringlog_client::{Client, Position, block_on};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let broker = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7171".to_owned());
    block_on(async {
        let client = Client::connect([broker]).await?;
        let admin = client.admin();
        // The offset after the last record of each partition that is not empty.
        let mut ends = BTreeMap::new();
        for partition in admin.topic("greetings").await?.partitions {
            let end = admin.offsets("greetings", partition.partition, Position::End).await?;
            if end.offset > end.start_offset {
                ends.insert(partition.partition, end.offset);
            }
        }
        let (mut records, mut bytes) = (0_u64, 0_u64);
        let wanted: Vec<u32> = ends.keys().copied().collect();
        let mut consumer =
            client.consumer("greetings").partitions(wanted).from(Position::Begin).build().await?;
        let mut batches = consumer.batches();
        while !ends.is_empty() {
            let Some(batch) = batches.next().await else { break };
            let batch = batch?;
            let Some(end) = ends.get(&batch.partition).copied() else { continue };
            for record in batch.records.iter().filter(|record| record.offset < end) {
                records += 1;
                bytes += record.value.as_ref().map_or(0, |value| value.len() as u64);
            }
            // The last records may be missing, as in a compacted topic. The batch still has its end offset.
            if batch.next_offset >= end {
                ends.remove(&batch.partition);
            }
        }
        println!("{records} records, {bytes} bytes");
        Ok(())
    })
}
