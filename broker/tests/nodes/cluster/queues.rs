//! Queues and scheduled records, while leaders fail and partitions move.

use ringlog_client::{AdminError, Job, Queue, Record, SettleError};
use ringlog_replication::levels;

use super::*;

const BILLING: &str = "billing";
const SECOND: Duration = Duration::from_secs(1);

async fn send(client: &Client, numbers: Range<u32>) {
    let producer = client.producer("orders").build().await.unwrap();
    for number in numbers {
        let record = Record::new(number.to_string()).partition(number % producer.partitions());
        producer.send(record).await.unwrap().await.unwrap();
    }
}

async fn set(client: &Client, key: &str, value: &str) -> Result<(), AdminError> {
    client.admin().alter_queue(BILLING, [(key.to_owned(), Some(value.to_owned()))]).await
}

async fn worker(client: &Client) -> Queue {
    client.queue("orders", BILLING).build().await.unwrap()
}

fn number_of(job: &Job) -> u32 {
    value_of(job).parse().unwrap()
}

/// Acknowledges jobs until there is a long silence. Returns their numbers, sorted.
async fn drain(worker: &mut Queue) -> Vec<u32> {
    let mut numbers = Vec::new();
    while let Ok(job) = timeout(15 * SECOND, worker.next()).await {
        let job = job.unwrap();
        numbers.push(number_of(&job));
        job.ack().await.unwrap();
    }
    numbers.sort_unstable();
    numbers
}

#[test]
fn outcomes_delays_and_schedules_outlive_their_leaders() {
    run(3, &[], async |machines| {
        machines.begin_in_sync().await;
        let client = machines.client().await;
        send(&client, 0..10).await;
        let scheduler = client.producer("orders").build_scheduler().await.unwrap();
        let (mut worker, begun) = (worker(&client).await, now());
        scheduler.send_after(Record::new("10"), 60 * SECOND).await.unwrap().await.unwrap();
        worker.next().await.unwrap().retry_after(90 * SECOND).await.unwrap();
        for first in [1, 4, 7] {
            for number in first..first + 3 {
                let job = worker.next().await.unwrap();
                assert_eq!(number_of(&job), number);
                job.ack().await.unwrap();
            }
            let leader = machines.open().await.leader;
            machines.kill(leader);
            machines.open().await;
            machines.start(leader);
            machines.wait_until_sound("orders").await;
        }
        for expected in [(10, 1, 60), (0, 2, 90)] {
            let job = worker.next().await.unwrap();
            // A due time has whole milliseconds.
            let seconds = (begun.elapsed() + SECOND / 1000).as_secs();
            assert_eq!((number_of(&job), job.deliveries(), seconds), expected);
            job.ack().await.unwrap();
        }
        assert_eq!(drain(&mut worker).await, [0_u32; 0]);
    });
}

#[test]
fn any_node_creates_describes_resets_and_deletes_a_queue_of_all_leaders() {
    run(2, &[], async |machines| {
        machines.start_all();
        machines.create("orders", 6, "2").await;
        machines.wait_until_sound("orders").await;
        let [first, second, third] = [client_at(1).await, client_at(2).await, client_at(3).await];
        send(&first, 0..6).await;
        first.admin().create_queue(BILLING, "orders", ringlog_client::Position::End).await.unwrap();
        send(&second, 6..18).await;
        let described = third.admin().queue(BILLING).await.unwrap();
        assert_eq!(Vec::from_iter(described.iter().map(|one| (one.start, one.lag))), [(1, 2); 6]);

        let mut working = worker(&second).await;
        assert_eq!(drain(&mut working).await, Vec::from_iter(6..18));
        assert!(third.admin().delete_queue(BILLING).await.unwrap_err().to_string().contains("has workers"));
        working.close().await.unwrap();
        first.admin().reset_queue(BILLING, "orders", (0..6).map(|partition| (partition, 2))).await.unwrap();
        let mut working = worker(&third).await;
        assert_eq!(drain(&mut working).await, Vec::from_iter(12..18));
        working.close().await.unwrap();

        machines.kill(3);
        second.admin().delete_queue(BILLING).await.unwrap();
        machines.start(3);
        machines.wait_until_sound("orders").await;
        assert_eq!(client_at(3).await.admin().queues().await.unwrap(), [""; 0]);
        assert_eq!(drain(&mut worker(&first).await).await, Vec::from_iter(0..18));
    });
}

#[test]
fn dead_letters_reach_other_nodes_and_are_redriven_from_any() {
    run(2, &[], async |machines| {
        machines.start_all();
        machines.create("orders", 3, "2").await;
        machines.create("dead", 1, "2").await;
        machines.wait_until_sound("orders").await;
        let client = machines.client().await;
        set(&client, "errors.deadletterqueue.topic.name", "dead").await.unwrap();
        send(&client, 0..3).await;
        let mut working = worker(&client).await;
        let mut letters =
            client.consumer("dead").from(ringlog_client::Position::Begin).build().await.unwrap();
        for _ in 0..3 {
            let job = working.next().await.unwrap();
            let value = value_of(&job);
            job.reject("no").await.unwrap();
            assert_eq!(value_of(&letters.next().await.unwrap().unwrap()), value);
        }
        let gone = client.admin().redrive(BILLING, "orders", &[(0, 0), (2, 0), (1, 7)]).await;
        assert_eq!((gone, drain(&mut working).await), (Ok(vec![(1, 7)]), vec![0, 2]));
    });
}

#[test]
fn a_cut_off_leader_confirms_no_outcome() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        let client = machines.client().await;
        send(&client, 0..2).await;
        let mut working = worker(&client).await;
        working.next().await.unwrap().ack().await.unwrap();
        let job = working.next().await.unwrap();
        machines.cut_off(machines.open().await.leader, true);
        assert_eq!(job.ack().await, Err(SettleError::OutcomeUnknown));
        assert_eq!(drain(&mut working).await, [1]);
    });
}

#[test]
fn the_further_logs_move_with_their_partition_and_come_back() {
    run(2, &["partition moved"], async |machines| {
        machines.start_all();
        machines.create_on("orders", 1, ("1", "1")).await;
        machines.wait_until_sound("orders").await;
        let client = machines.client().await;
        let scheduler = client.producer("orders").build_scheduler().await.unwrap();
        let (mut working, first) = (worker(&client).await, machines.open().await.leader);
        let mut last = first;
        for (node, number) in [other_than(first), first].into_iter().zip([0, 2]) {
            send(&client, number..number + 1).await;
            scheduler
                .send_after(Record::new((number + 1).to_string()), 8 * SECOND)
                .await
                .unwrap()
                .await
                .unwrap();
            working.next().await.unwrap().ack().await.unwrap();
            machines.reassign(vec![node]).await;
            machines.wait_until_files_are_gone(std::mem::replace(&mut last, node)).await;
            assert_eq!(drain(&mut working).await, [number + 1]);
        }
        machines.kill(first);
        sleep(10 * SECOND).await;
        let described = machines.client().await.admin().queue(BILLING).await.unwrap().remove(0);
        assert!(described.start == -1 && described.trouble.unwrap().contains("has no leader"));
    });
}

#[test]
fn a_node_with_queues_founds_a_cluster() {
    run(2, &["node that was alone began a cluster"], async |machines| {
        machines.start_alone(1);
        machines.create_on("orders", 1, ("1", "1")).await;
        let client = client_at(1).await;
        set(&client, "order", "key").await.unwrap();
        send(&client, 0..2).await;
        let scheduler = client.producer("orders").build_scheduler().await.unwrap();
        scheduler.send_after(Record::new("2"), 12 * SECOND).await.unwrap().await.unwrap();
        worker(&client).await.next().await.unwrap().ack().await.unwrap();
        machines.kill(1);
        machines.start_all();
        machines.wait_until_sound("orders").await;
        machines.reassign(vec![2, 3]).await;
        let client = client_at(2).await;
        assert!(
            client.admin().queue_settings(BILLING).await.unwrap().contains(&("order".into(), "key".into()))
        );
        assert_eq!(drain(&mut worker(&client).await).await, [1, 2]);
    });
}

async fn use_queues_during_an_upgrade(machines: &Machines) {
    machines.hosts.values().for_each(|host| host.set_release(Some(levels::SECTIONS)));
    machines.begin_in_sync().await;
    machines.restart_with(1, None);
    machines.open().await;
    let client = client_at(1).await;
    let keep = [("retention.queues".to_owned(), Some(BILLING.to_owned()))];
    let refusals = [
        set(&client, "order", "key").await.unwrap_err().to_string(),
        client.producer("orders").build_scheduler().await.unwrap_err().to_string(),
        client.admin().alter_topic("orders", keep).await.unwrap_err().to_string(),
    ];
    assert!(refusals.iter().all(|words| words.contains("level 3 of the cluster")), "{refusals:?}");
    for node in [2, 3] {
        machines.wait_until_it_may_stop(node).await;
        machines.restart_with(node, None);
    }
    machines.raise_level().await;
    send(&client, 0..2).await;
    assert_eq!(drain(&mut worker(&client).await).await, [0, 1]);
}

#[test]
fn queues_wait_for_the_level_of_the_cluster() {
    run(2, &[], use_queues_during_an_upgrade);
}

#[test]
fn a_worker_follows_a_planned_change_of_the_leader_at_once() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        let client = machines.client().await;
        let mut working = worker(&client).await;
        for number in 0..3 {
            let leader = other_than(machines.open().await.leader);
            machines
                .reassign([leader].into_iter().chain((1..=NODES).filter(|node| *node != leader)).collect())
                .await;
            machines.wait_for_leader(leader).await;
            send(&machines.client().await, number..number + 1).await;
            let job = timeout(2 * SECOND, working.next()).await.expect("it has a job").unwrap();
            job.ack().await.unwrap();
        }
    });
}

#[test]
fn followers_of_an_idle_partition_free_what_a_queue_has_done() {
    run(1, &[], async |machines| {
        machines.begin_in_sync().await;
        let client = machines.client().await;
        let settings =
            [("segment.bytes", "16384"), ("retention.consumed", "true"), ("retention.queues", BILLING)];
        let settings = settings.map(|(key, value)| (key.to_owned(), Some(value.to_owned())));
        client.admin().alter_topic("orders", settings).await.unwrap();
        let producer = client.producer("orders").build().await.unwrap();
        for _ in 0..100 {
            producer.send(Record::new("0".repeat(30_000))).await.unwrap().await.unwrap();
        }
        assert_eq!(drain(&mut worker(&client).await).await.len(), 100);
        sleep(90 * SECOND).await;
        machines.kill(machines.open().await.leader);
        machines.open().await;
        let ends =
            machines.client().await.admin().offsets("orders", 0, ringlog_client::Position::Begin).await;
        assert!(ends.unwrap().start_offset >= 60, "what is not flushed yet stays");
    });
}

async fn create_a_queue_again_without_its_leader(machines: &Machines) {
    machines.start_all();
    machines.create_on("orders", 1, ("1", "1")).await;
    machines.wait_until_sound("orders").await;
    let leader = machines.open().await.leader;
    let client = client_at(other_than(leader)).await;
    send(&client, 0..2).await;
    let mut working = worker(&client).await;
    assert_eq!(drain(&mut working).await, [0, 1]);
    working.close().await.unwrap();
    machines.kill(leader);
    sleep(10 * SECOND).await;
    client.admin().delete_queue(BILLING).await.unwrap();
    let _may_lack_a_start =
        client.admin().create_queue(BILLING, "orders", ringlog_client::Position::Begin).await;
    machines.start(leader);
    machines.wait_until_sound("orders").await;
    assert_eq!(drain(&mut worker(&client).await).await, [0, 1]);
}

#[test]
fn a_new_queue_does_not_get_the_state_of_a_deleted_one_from_a_node_that_was_away() {
    run(1, &[], create_a_queue_again_without_its_leader);
}
