//! After an orderly stop, a node has all records of topics with ack level `memory`, and may lead them.

use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::stopped_file::follows_orderly_stop;
use ringlog_reactor::Notify;

use super::*;

impl Machines {
    /// Starts a node that stops cleanly when the returned `Notify` is notified.
    pub(super) fn start_stoppable(&self, node: u32) -> Notify {
        let stop = Notify::new();
        let stopped = stop.notified();
        self.hosts[&node].start(move || async move {
            let config = config_of(node, begin_of(node));
            let _may_find_no_space = serve(config, 1 + node as usize % 2, |_| {}, stopped).await;
        });
        self.running.borrow_mut().push(node);
        stop
    }

    /// Stops these nodes at the same time.
    pub(super) async fn stop_all(&self, nodes: impl IntoIterator<Item = (u32, Notify)>) {
        let nodes = Vec::from_iter(nodes);
        nodes.iter().for_each(|(_, stop)| stop.notify_all());
        for (node, _) in nodes {
            self.hosts[&node].ended().await;
            self.avoid(node);
        }
    }

    /// Begins a cluster with a topic with ack level `memory`, which has one record.
    async fn begin_in_memory(&self) -> Vec<(u32, Notify)> {
        let stops = (1..=NODES).map(|node| (node, self.start_stoppable(node))).collect();
        let settings = [("replication.factor", "3"), ("retention.ms", "-1"), ("ack", "memory")];
        let config = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
        let create = CreateTopic { name: "orders".into(), partitions: 1, config };
        let mut client = self.connect().await;
        while client.try_ask::<_, CreateTopicReply>(Kind::CreateTopic, 0, &create).await.is_err() {
            sleep(PAUSE).await;
        }
        self.wait_until_sound("orders").await;
        self.open().await.produce("first").await;
        stops
    }

    /// Starts all nodes but one, and returns whether one of them gets to lead.
    async fn is_led_without(&self, absent: u32) -> bool {
        all_but(absent).for_each(|node| self.start(node));
        let led = async { self.open().await.produce("second").await };
        timeout(Duration::from_secs(30), led).await.is_ok_and(|offset| offset == 1)
    }
}

async fn stop_all_and_start_two(machines: &Machines) {
    let stops = machines.begin_in_memory().await;
    machines.stop_all(stops).await;
    // A start that finds no majority and stops cleanly changes nothing.
    for node in 1..=NODES {
        let stop = machines.start_stoppable(node);
        sleep(Duration::from_secs(2)).await;
        machines.stop_all([(node, stop)]).await;
    }
    assert!(machines.is_led_without(1 + random_u64() as u32 % NODES).await);
}

async fn crash_between_orderly_stops(machines: &Machines) {
    let is_believed = async || {
        let look = async {
            let folder = config().data_dir;
            let next = Metadata::load(&folder).await.unwrap().metadata.node.last_start() + 1;
            follows_orderly_stop(&folder, next).await
        };
        machines.run_on(1, look).await
    };
    let stops = machines.begin_in_memory().await;
    machines.stop_all(stops).await;
    assert!(is_believed().await);
    machines.start_all();
    machines.wait_until_sound("orders").await;
    machines.kill_all();
    assert!(!is_believed().await, "the node has crashed");
    let stop = machines.start_stoppable(1);
    sleep(Duration::from_secs(2)).await;
    machines.stop_all([(1, stop)]).await;
    assert!(!is_believed().await, "the cluster does not know of the crash");
}

#[test]
fn after_an_orderly_stop_of_all_nodes_any_majority_leads_a_topic_in_memory() {
    run(6, &[], stop_all_and_start_two);
}

#[test]
fn a_crash_is_not_hidden_by_an_orderly_stop_before_or_after_it() {
    run(2, &[], crash_between_orderly_stops);
}

#[cfg(feature = "mutants")]
#[test]
fn an_outdated_note_of_a_stop_is_found() {
    assert!(finds("old-stop-believed", crash_between_orderly_stops));
}
