//! Goal 21: what many clients of Kafka's protocol cost while they are idle, and while they send little.

use std::time::Duration;

use ringlog_reactor::{now, probe, sleep_until, spawn};

use super::rounds::Verdict;
use super::world::World;
use crate::cpus::{on_client_cpu, seconds_of_process};
use crate::failure::Failure;
use crate::process::Server;
use crate::wire::{KafkaConnection, batch_of};

const TOPIC: &str = "many";

/// All clients connect and send records. Then ten of eleven stay idle, and the others send one record a
/// second.
pub fn measure(world: &World) -> Result<Vec<Verdict>, Failure> {
    // A broker gives a little less than half of its descriptors to clients.
    let possible = usize::try_from(probe::raise_nofile()?.soft).unwrap_or(usize::MAX) / 3;
    let slow = (world.scale.partitions as usize).min(possible / 2);
    let idle = (10 * slow).min(possible - slow);
    let broker = Server::for_kafka(&world.fresh_folder(), world.wait)?;
    let (address, pid, seconds) =
        (broker.for_kafka_clients()?, broker.pid(), world.scale.idle.as_secs().max(1));
    let megabytes = world.scale.bulk_bytes / 1_000_000;
    let (kib, percent) = on_client_cpu(|| async {
        let (mut first, batch) = (KafkaConnection::open(address).await?, batch_of(1)?);
        first.create_topic(TOPIC, 1, &[("ack", "memory")]).await?;
        // The records of the clients must not count as their memory, so log memory is filled first.
        for _ in 0..megabytes {
            first.append(TOPIC, &batch_of(1_000)?).await?;
        }
        let (before, mut clients) = (broker.resident_bytes()?, Vec::new());
        for _ in 0..idle + slow {
            let mut client = KafkaConnection::open(address).await?;
            client.append(TOPIC, &batch).await?;
            client.append(TOPIC, &batch).await?;
            clients.push(client);
        }
        let kib = broker.resident_bytes()?.saturating_sub(before) as f64 / clients.len() as f64 / 1024.0;
        let (begun, before) = (now(), seconds_of_process(pid)?);
        let sending = (0..).zip(clients.drain(..slow)).map(|(number, mut client)| {
            let (batch, first) = (batch.clone(), begun + Duration::from_secs(1) * number / slow as u32);
            spawn(async move {
                for second in 0..seconds {
                    sleep_until(first + Duration::from_secs(second)).await;
                    client.append(TOPIC, &batch).await?;
                }
                Ok::<_, Failure>(client)
            })
        });
        for client in sending.collect::<Vec<_>>() {
            clients.push(client.await?);
        }
        Ok((kib, (seconds_of_process(pid)? - before) / begun.elapsed().as_secs_f64() * 100.0))
    })?;
    let noted = |verdict| Verdict { note: format!("{idle} idle clients, {slow} slow ones"), ..verdict };
    Ok(vec![
        noted(Verdict::at_most(21, "memory for an idle client of Kafka, KiB", 8.0, &[kib])),
        noted(Verdict::at_most(21, "beside them, clients with a record a second, CPU, %", 10.0, &[percent])),
    ])
}
