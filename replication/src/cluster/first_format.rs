//! The stored form of a node at feature level 1. This format has a field for the address of each protocol.

use std::collections::BTreeMap;

use ringlog_reactor::cold::ColdCollect;
use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::state::{Generation, KAFKA, NATIVE, NODES, Node, NodeInfo};
use crate::quorum::voter::DataId;

/// See [`NodeInfo`].
#[derive(Archive, Serialize, Deserialize)]
pub(super) struct FirstInfo {
    data: DataId,
    generation: Generation,
    start_id: u64,
    address: String,
    kafka_address: String,
    peer_address: String,
    shards: u32,
    rack: String,
}

/// See [`Node`].
#[derive(Archive, Serialize, Deserialize)]
pub(super) struct FirstNode {
    info: FirstInfo,
    is_fenced: bool,
    is_draining: bool,
    is_disk_full: bool,
}

impl From<NodeInfo> for FirstInfo {
    fn from(info: NodeInfo) -> FirstInfo {
        FirstInfo {
            address: info.address(NATIVE).to_owned(),
            kafka_address: info.address(KAFKA).to_owned(),
            peer_address: info.address(NODES).to_owned(),
            data: info.data,
            generation: info.generation,
            start_id: info.start_id,
            shards: info.shards,
            rack: info.rack,
        }
    }
}

impl From<FirstInfo> for NodeInfo {
    fn from(info: FirstInfo) -> NodeInfo {
        let FirstInfo { data, generation, start_id, address, kafka_address, peer_address, shards, rack } =
            info;
        let listeners = [(NATIVE, address), (KAFKA, kafka_address), (NODES, peer_address)];
        let listeners = listeners.into_iter().filter(|(_, address)| !address.is_empty());
        let listeners: BTreeMap<_, _> =
            listeners.map(|(name, address)| (name.to_owned(), address)).collect_cold();
        NodeInfo { data, generation, start_id, listeners, shards, rack }
    }
}

impl From<Node> for FirstNode {
    fn from(node: Node) -> FirstNode {
        let Node { info, is_fenced, is_draining, is_disk_full } = node;
        FirstNode { info: info.into(), is_fenced, is_draining, is_disk_full }
    }
}

impl From<FirstNode> for Node {
    fn from(node: FirstNode) -> Node {
        let FirstNode { info, is_fenced, is_draining, is_disk_full } = node;
        Node { info: info.into(), is_fenced, is_draining, is_disk_full }
    }
}
