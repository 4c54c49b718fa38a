//! What a record costs does not grow with the shards. A simulation has one clock for all cores, so these are
//! counts, and not times.

use std::collections::BTreeSet;

use super::*;
use crate::kafka::{KafkaClient, produce};

/// Each producer sends `WINDOWS` windows of `IN_FLIGHT` batches.
const WINDOWS: usize = 4;
const IN_FLIGHT: usize = 16;

const COUNTED: [&str; 4] = ["writes", "bytes written", "messages between cores", "sends"];

fn counts(simulation: &Simulation, machines: &Machines) -> [u64; 4] {
    let writes = machines.hosts.values().map(|host| host.disk().writes());
    let (writes, bytes) = writes.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
    [writes, bytes, simulation.reached()["message between cores"], machines.network.sends()]
}

/// Starts the nodes, and creates one partition for each shard.
async fn begin(machines: &Machines, nodes: u32, shards: usize) -> Vec<PartitionMetadata> {
    for node in 1..=nodes {
        let config = config_of(node, begin_of(node));
        let storage = StorageSizes { journal_files: 1, ..config.storage };
        let config = BrokerConfig { cluster: config.cluster.filter(|_| nodes > 1), storage, ..config };
        machines.start_on(node, config, shards);
    }
    let partitions = nodes * shards as u32;
    if nodes == 1 {
        machines.create_on("orders", partitions, ("1", "1")).await;
    } else {
        while !runs(&described_to(&mut connect(LATER).await, None).await, LATER) {
            sleep(PAUSE).await;
        }
        machines.create("orders", partitions, "2").await;
        sleep(10 * PAUSE).await;
    }
    metadata_of(1).await
}

/// Lets one client of Kafka produce to each partition.
async fn load(clients: Vec<(KafkaClient, i32)>) -> Vec<(KafkaClient, i32)> {
    let producing = clients.into_iter().map(|(mut client, partition)| {
        spawn(async move {
            let request = produce(-1, &[(partition, batch_of(&["a record"]))]);
            for _ in 0..WINDOWS {
                client.produce_together(&request, IN_FLIGHT).await;
            }
            (client, partition)
        })
    });
    futures_util::future::join_all(producing.collect::<Vec<_>>()).await
}

/// The counts for each record.
fn costs(nodes: u32, shards: usize) -> [f64; 4] {
    let simulation = Simulation::new(1);
    let machines = Machines::new(&simulation, 1);
    simulation.run(async {
        let mut partitions = begin(&machines, nodes, shards).await;
        let cores = partitions.iter().map(|known| (known.leader, known.shard));
        assert_eq!(BTreeSet::from_iter(cores).len(), partitions.len(), "each core leads one partition");
        // Connections get cores in turn. As on a large machine, none is on the core of its partition.
        partitions.sort_by_key(|known| (known.leader, (known.shard as usize + shards / 2) % shards));
        let mut clients = Vec::new();
        for known in &partitions {
            let client = KafkaClient::connect_to(kafka_address(known.leader)).await.unwrap();
            clients.push((client, known.partition as i32));
        }
        let clients = load(clients).await;
        let before = counts(&simulation, &machines);
        load(clients).await;
        let (after, records) = (counts(&simulation, &machines), partitions.len() * WINDOWS * IN_FLIGHT);
        std::array::from_fn(|at| (after[at] - before[at]) as f64 / records as f64)
    })
}

fn compare(nodes: u32) {
    let shards = ringlog_depth::pick(16, 64);
    for ((what, few), many) in COUNTED.into_iter().zip(costs(nodes, 4)).zip(costs(nodes, shards)) {
        println!("{nodes} nodes, {what} for each record: {few:.3} with 4 shards, {many:.3} with {shards}");
        assert!(few > 0.0 && many <= 1.2 * few, "{what}: {few} with 4 shards, {many} with {shards}");
    }
}

#[test]
fn a_record_costs_one_node_the_same_with_many_shards_as_with_4() {
    compare(1);
}

#[test]
fn a_record_costs_four_nodes_the_same_with_many_shards_as_with_4() {
    compare(LATER);
}
