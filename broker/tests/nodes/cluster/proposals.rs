//! Proposals that must not get into the metadata log.

use ringlog_broker_base::metadata::quorum_file::QuorumFile;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_cluster::replica::packets::{PacketReader, Received};
use ringlog_replication::cluster::codec::encode;
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::state::NodeInfo;
use ringlog_replication::levels::{FIRST, NEWEST};
use ringlog_replication::packet::Decision;

use super::*;

/// A node of the first release, which these tests imitate.
const PROPOSER: Voter = Voter { node: LATER, data: 4 };

/// Kills a node, and reads the id of the cluster from its disk.
async fn cluster_of(machines: &Machines, node: u32) -> u128 {
    machines.kill(node);
    let reading = async {
        let file = QuorumFile::load(&config().data_dir).await.unwrap().unwrap();
        file.founding().unwrap().cluster
    };
    machines.run_on(node, reading).await
}

/// Proposes an entry until the node decides about it. `None`: the connection has ended.
async fn propose(cluster: u128, to: u32, command: &[u8]) -> Option<Decision> {
    let stream = Stream::connect(peer_address(to), None).await.ok()?;
    let send = async |packet: Packet| stream.send(vec![packet.encode(0).into()]).await.ok();
    send(Packet::Hello(Hello { version: VERSION, cluster, from: PROPOSER, generation: 1, to, shard: 0 }))
        .await?;
    let mut reader = PacketReader::new(stream.clone());
    loop {
        let Received::Packet(packet, _) = reader.next().await.ok()?? else { continue };
        match packet {
            Packet::Welcome { .. } | Packet::Decided { decision: Decision::NotLeader, .. } => {
                sleep(Duration::from_millis(2)).await;
                send(Packet::Propose { number: 1, command: command.to_vec() }).await?;
            }
            Packet::Decided { decision, .. } => return Some(decision),
            _ => {}
        }
    }
}

#[test]
fn a_proposal_that_the_leader_cannot_read_is_refused() {
    run(1, &[], async |machines| {
        machines.begin_earlier().await;
        let [leader, other, _] = machines.voters().await;
        let cluster = cluster_of(machines, other).await;
        let decision = timeout(PAUSE, propose(cluster, leader, &[NEWEST + 1, 1, 0])).await;
        assert!(matches!(decision, Ok(Some(Decision::Refused(_)))), "{decision:?}");
    });
}

#[test]
fn an_earlier_release_cannot_register_before_a_new_leader_knows_the_level() {
    run(2, &[], async |machines| {
        machines.begin().await;
        machines.raise_level().await;
        let info = NodeInfo {
            data: PROPOSER.data,
            generation: 1,
            start_id: 0,
            listeners: Default::default(),
            shards: 1,
            rack: Default::default(),
        };
        let register = encode(
            &Command::Register { node: LATER, info, stopped_in_order: false, damaged: Default::default() },
            FIRST,
        );
        let mut proposing = Vec::new();
        for node in 1..=NODES {
            let (cluster, register) = (cluster_of(machines, node).await, register.clone());
            // So the first commit of the next leader takes a while.
            slow_down(&machines.hosts[&node].disk(), Duration::from_millis(10));
            proposing.push(spawn(async move {
                while propose(cluster, node, &register).await.is_none() {
                    sleep(PAUSE).await;
                }
            }));
        }
        machines.start_all();
        machines.wait_until_sound("orders").await;
        assert_eq!(machines.client().await.admin().cluster(None).await.unwrap().nodes.len(), 3);
    });
}
