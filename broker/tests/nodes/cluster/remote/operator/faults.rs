//! What happens between the operator's steps.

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
