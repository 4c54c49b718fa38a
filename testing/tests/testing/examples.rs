//! The services in `client/examples/`, with brokers that fail, and a group under each runtime.

#[expect(dead_code, reason = "its `main`")]
#[path = "../../../client/examples/dead_letters.rs"]
mod dead_letters;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../client/examples/exactly_once.rs"]
mod exactly_once;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../client/examples/jobs.rs"]
mod jobs;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../client/examples/shutdown.rs"]
mod shutdown;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../client/examples/workers.rs"]
mod workers;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use ringlog_client::{Client, ConsumedRecord, ConsumerEvent, Driver, Position, Record, block_on};
use ringlog_testing::{TestBroker, TestCluster};
use tokio::sync::mpsc;

async fn order(client: &Client, numbers: Range<u32>) {
    let producer = client.producer("orders").batch_bytes(200).build().await.unwrap();
    for number in numbers {
        producer.send(Record::new(number.to_string()).key(number.to_string())).await.unwrap();
    }
    producer.close(Duration::from_secs(100)).await.unwrap();
}

fn number_of(record: &ConsumedRecord) -> u32 {
    std::str::from_utf8(record.value.as_deref().unwrap()).unwrap().parse().unwrap()
}

/// The first committed records of a topic.
async fn first(client: &Client, topic: &str, count: usize) -> Vec<ConsumedRecord> {
    let mut consumer = client.consumer(topic).from(Position::Begin).read_committed().build().await.unwrap();
    let mut records = Vec::new();
    while records.len() < count {
        records.push(consumer.next().await.unwrap().unwrap());
    }
    records
}

/// The numbers of all committed invoices, in their order.
async fn invoices(client: &Client) -> Vec<u32> {
    let consumer = client.consumer("invoices").from(Position::Begin).read_committed().end_events();
    let (mut consumer, mut numbers) = (consumer.build().await.unwrap(), Vec::new());
    while let ConsumerEvent::Record(record) = consumer.next_event().await.unwrap().unwrap() {
        numbers.push(number_of(&record));
    }
    numbers.sort_unstable();
    numbers
}

async fn committed(client: &Client, group: &str) -> i64 {
    client.admin().group(group).await.unwrap().offsets.values().sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_finish_their_orders_before_the_service_ends() {
    let broker = TestBroker::start();
    broker.create_topic("orders", 4);
    let (client, (done, mut handled)) = (broker.client(), mpsc::unbounded_channel());
    order(&client, 0..300).await;
    let handle = move |order: ConsumedRecord| {
        let done = done.clone();
        async move {
            tokio::time::sleep(Duration::from_millis(order.offset as u64 % 7)).await;
            done.send(number_of(&order)).unwrap();
        }
    };
    let mut numbers = Vec::new();
    for count in [100, 300] {
        let stop = async {
            while numbers.len() < count {
                numbers.extend(handled.recv().await);
            }
        };
        workers::run(&client, &handle, stop).await.unwrap();
        numbers.extend(std::iter::from_fn(|| handled.try_recv().ok()));
        assert_eq!(committed(&client, "billing").await, numbers.len() as i64);
    }
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..300));
}

#[tokio::test]
async fn a_graceful_shutdown_repeats_no_order() {
    let broker = TestBroker::start();
    broker.create_topic("orders", 2);
    broker.create_topic("invoices", 1);
    let client = broker.client();
    order(&client, 0..100).await;
    for count in [10, 50, 100] {
        shutdown::run(&client, first(&client, "invoices", count)).await.unwrap();
    }
    assert_eq!(invoices(&client).await, Vec::from_iter(0..100));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_order_has_one_invoice_although_services_and_brokers_are_killed() {
    let mut cluster = TestCluster::start();
    cluster.create_topic("orders", 3);
    cluster.create_topic("invoices", 1);
    let client = cluster.client();
    let start = |name: &'static str, client: Client| {
        // Restarts the service after an error, as a supervisor would.
        tokio::spawn(async move {
            while exactly_once::run(&client, name, std::future::pending::<()>()).await.is_err() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
    };
    let (mut one, two) = (start("one", cluster.client()), start("two", cluster.client()));
    for round in 0..3 {
        order(&client, 200 * round..200 * (round + 1)).await;
        first(&client, "invoices", 200 * round as usize + 20).await;
        one.abort();
        one = start("one", cluster.client());
        if round == 1 {
            cluster.kill(cluster.leader("invoices", 0));
        }
    }
    first(&client, "invoices", 600).await;
    [one, two].iter().for_each(|service| service.abort());
    for name in ["one", "two"] {
        client.transaction(name).build().await.unwrap();
    }
    assert_eq!(invoices(&client).await, Vec::from_iter(0..600));
}

#[tokio::test]
async fn an_order_that_fails_becomes_a_dead_letter() {
    let broker = TestBroker::start();
    broker.create_topic("orders", 1);
    broker.create_topic("orders.dead", 1);
    let client = broker.client();
    let producer = client.producer("orders").build().await.unwrap();
    for value in ["12", "twelve"] {
        producer.send(Record::new(value).key("ada").header("shop", "north")).await.unwrap();
    }
    dead_letters::run(&client, first(&client, "orders.dead", 1)).await.unwrap();
    let letter = first(&client, "orders.dead", 1).await.remove(0);
    let parts = [letter.key.as_ref(), letter.value.as_ref(), letter.header("shop"), letter.header("origin")];
    assert_eq!(
        parts.map(|part| part.unwrap().to_vec()),
        ["ada", "twelve", "north", "orders/0/1"].map(Vec::from)
    );
    assert_eq!(committed(&client, "pricing").await, 2);
}

/// One member after the other reads a part of the orders. The broker crashes under the second one.
async fn read_in_a_group(driver: Driver) {
    let mut broker = TestBroker::start();
    broker.create_topic("orders", 4);
    let client = Client::builder().driver(driver).connect([broker.address()]).await.unwrap();
    let (group, mut numbers) = (client.consumer_group("billing").topics(["orders"]), BTreeSet::new());
    for round in 0..2 {
        let mut member = group.clone().from(Position::End).manual_marks().build().await.unwrap();
        order(&client, 100 * round..100 * (round + 1)).await;
        for count in 0..100 {
            let record = member.next().await.unwrap();
            assert!(numbers.insert(number_of(&record)), "{record:?} comes twice");
            member.committer().mark(&record);
            if (round, count) == (1, 50) {
                broker.restart();
            }
        }
        member.shutdown(Duration::from_secs(100)).await.unwrap();
    }
    assert_eq!(committed(&client, "billing").await, 200);
}

#[test]
fn a_group_works_without_a_runtime() {
    block_on(read_in_a_group(Driver::Thread));
}

#[tokio::test]
async fn a_group_works_on_one_thread_of_tokio() {
    read_in_a_group(Driver::Tokio).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_works_on_several_threads_of_tokio() {
    read_in_a_group(Driver::Tokio).await;
}

#[cfg(feature = "glommio")]
#[test]
fn a_group_works_on_glommio() {
    glommio_ng::LocalExecutor::default().run(read_in_a_group(Driver::Glommio));
}

#[tokio::test]
async fn jobs_that_fail_come_again_and_a_bad_one_is_dead() {
    let broker = TestBroker::start();
    broker.create_topic("orders", 2);
    let (client, (billed, mut all)) = (broker.client(), mpsc::unbounded_channel());
    client
        .producer("orders")
        .build()
        .await
        .unwrap()
        .send(Record::new("twelve"))
        .await
        .unwrap()
        .await
        .unwrap();
    order(&client, 0..50).await;
    let tried = std::cell::RefCell::new(BTreeSet::new());
    let bill = |amount: u32| {
        let fails = amount.is_multiple_of(7) && tried.borrow_mut().insert(amount);
        std::future::ready(if fails {
            Err(std::io::Error::other("busy"))
        } else {
            billed.send(amount).map_err(std::io::Error::other)
        })
    };
    let mut numbers = Vec::new();
    let stop = async {
        while numbers.len() < 50 {
            numbers.extend(all.recv().await);
        }
    };
    jobs::run(&client, bill, stop).await.unwrap();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..50));
    let queue = client.admin().queue("billing").await.unwrap();
    assert_eq!(queue.iter().fold((0, 0), |(out, dead), one| (out + one.out, dead + one.dead)), (0, 1));
}
