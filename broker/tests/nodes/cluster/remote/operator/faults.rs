//! What happens between the operator's steps.

use ringlog_broker_base::metadata::replica_restore::ReplicaRestore;

use super::*;

const HOUR_MS: i64 = 3_600_000;

impl Operator<'_> {
    /// Connects again, when the cluster is sound.
    pub async fn reconnect(&mut self) {
        self.site = reach(&self.nodes, &self.site.bucket).await;
    }

    pub async fn start_all(&mut self) {
        self.stops =
            self.nodes.iter().map(|node| start_node(self.machines, *node, self.nodes.len() == 1)).collect();
        self.reconnect().await;
    }

    /// The power of all machines fails.
    pub async fn restart(&mut self) {
        for node in &self.nodes {
            self.machines.hosts[node].power_off();
            self.machines.avoid(*node);
        }
        self.start_all().await;
    }

    pub async fn restart_one(&mut self) {
        let at = below(self.nodes.len());
        self.machines.kill(self.nodes[at]);
        sleep(below(8) as u32 * SECOND).await;
        self.stops[at] = start_node(self.machines, self.nodes[at], self.nodes.len() == 1);
        self.reconnect().await;
    }

    /// A node loses its disk directly after a point. Partitions that had their only replica there go on from
    /// the end of the store.
    pub async fn lose_disk_and_elect(&mut self) {
        if self.nodes.len() == 1 || self.topics.values().any(|topic| !topic.is_copied || topic.is_paused) {
            return;
        }
        self.make_point().await;
        let at = below(self.nodes.len());
        let node = self.nodes[at];
        self.machines.kill(node);
        self.machines.lose_disk(node);
        self.stops[at] = start_node(self.machines, node, false);
        sleep(10 * SECOND).await;
        for topic in self.topics.keys() {
            let cluster = patiently("the cluster", async || self.site.admin.cluster(Some(topic)).await).await;
            for partition in cluster.partitions.iter().filter(|one| one.leader == 0).map(|one| one.partition)
            {
                let fill =
                    ReplicaRestore { topic: topic.clone(), partition, node, copies: true }.to_request();
                while self.site.ask(fill.clone()).await.unwrap().waits.is_some() {
                    sleep(PAUSE).await;
                }
                self.machines
                    .change(&ChangeCluster::ElectUnclean { topic: topic.clone(), partition, node })
                    .await;
            }
        }
        self.reconnect().await;
        self.check().await;
    }

    pub async fn outage(&mut self) {
        self.site.bucket.set_behaviour(if below(2) == 0 { Behaviour::Down } else { Behaviour::Faulty });
        self.write().await;
        sleep(below(10) as u32 * SECOND).await;
        self.site.bucket.set_behaviour(Behaviour::Sound);
        self.make_point().await;
    }

    pub async fn jump_of_clock(&mut self) {
        let skew_ms = [-3 * HOUR_MS, -90_000, 0, 90_000, 3 * HOUR_MS][below(5)];
        match below(3) {
            0 => self.site.bucket.set_clock_skew(skew_ms),
            1 => self.machines.hosts[&any(&self.nodes).unwrap()].set_clock_skew(skew_ms),
            _ => self.machines.hosts.values().for_each(|host| host.set_clock_skew(skew_ms)),
        }
    }

    pub async fn wait(&mut self) {
        sleep([2, 5, 50][below(3)] * SECOND).await;
        self.check().await;
    }
}
