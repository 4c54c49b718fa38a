//! Producers of the bundled client: failures, time limits, and many topics.

use std::io;
use std::sync::{Arc, Mutex};

use ringlog_client::{
    Compression, ErrorCode, FailedBatch, MultiSendError, OpenError, Position, Record, SendError,
};
use ringlog_reactor::wall_clock_ms;

use super::*;

pub(super) const SECOND: Duration = Duration::from_secs(1);
const HOUR_MS: i64 = 3_600_000;

/// A node with the topic `orders` of one partition.
pub(super) async fn start(settings: &[(&str, &str)]) -> (SimNode, Client) {
    let (node, ..) = start_with_settings(settings).await;
    let client = node.client().await;
    (node, client)
}

/// The committed records of a topic.
pub(super) async fn read(client: &Client, topic: &str) -> Vec<ConsumedRecord> {
    let mut consumer = client.consumer(topic).from(Position::Begin).read_committed().build().await.unwrap();
    let mut found = Vec::new();
    while let Ok(record) = timeout(SECOND, consumer.next()).await {
        found.push(record.unwrap().unwrap());
    }
    found
}

pub(super) async fn values(client: &Client) -> Vec<String> {
    read(client, "orders").await.iter().map(value_of).collect()
}

/// A record that the broker refuses.
pub(super) fn bad() -> Record {
    Record::new("bad").offset(1_000_000)
}

/// What is logged on this thread.
#[derive(Clone, Default)]
pub(super) struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    pub(super) fn begin() -> (Log, tracing::subscriber::DefaultGuard) {
        let (log, writer) = (Log::default(), tracing_subscriber::fmt().with_ansi(false));
        let shared = log.clone();
        (log, tracing::subscriber::set_default(writer.with_writer(move || shared.clone()).finish()))
    }

    pub(super) fn count(&self, words: &str) -> usize {
        String::from_utf8_lossy(&self.0.lock().unwrap()).matches(words).count()
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Runs a test in a process of its own: for environment variables, and for the log, whose filters all threads
/// share. True in that process.
pub(super) fn is_alone(variables: &[(&str, String)]) -> bool {
    const ALONE: &str = "RINGLOG_TEST_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let mut command = std::process::Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", std::thread::current().name().unwrap()]).env_clear().env(ALONE, "1");
    let output = command.envs(variables.iter().cloned()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("ok. 1 passed"), "{text}");
    false
}

#[test]
fn close_counts_the_failures_that_no_delivery_has_returned() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let (node, client) = start(&[]).await;
        let producer = client.producer("orders").delivery_timeout(SECOND).build().await.unwrap();
        node.stop().await;
        let seen = producer.send(Record::new("seen")).await.unwrap();
        for _ in 0..100 {
            producer.send(Record::new("unseen")).await.unwrap();
        }
        producer.flush().await;
        assert!(seen.try_result().unwrap().is_err() && seen.await.is_err());
        assert_eq!(producer.close(5 * SECOND).await.map_err(|error| error.unacked), Err(100));
        assert_eq!(client.statistics().failed_records, 101);
    });
}

#[test]
fn a_checked_flush_reports_each_failure_once() {
    Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        let producer = client.producer("orders").build().await.unwrap();
        let kept = producer.send(bad()).await.unwrap();
        let error = producer.flush_checked().await.unwrap_err();
        assert!(error.failed == 1 && is_refused(&Err(error.last), ErrorCode::OtherLogEnd));
        assert_eq!(producer.flush_checked().await, Ok(()));
        producer.send(bad()).await.unwrap();
        producer.flush().await;
        // This error was already reported, so awaiting it does not hide the second one.
        kept.await.unwrap_err();
        assert_eq!(producer.flush_checked().await.unwrap_err().failed, 1);
        assert_eq!(producer.close(SECOND).await, Ok(()));
    });
}

#[test]
fn each_failure_reaches_the_callback_and_some_reach_the_log() {
    if !is_alone(&[]) {
        return;
    }
    let (log, _logging) = Log::begin();
    Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        let (tell, told) = std::sync::mpsc::channel();
        let callback = move |failed: &FailedBatch| {
            tell.send((failed.topic.to_string(), failed.records)).unwrap();
            panic!("a callback that panics does not end the client");
        };
        let producer = client.producer("orders").on_failure(callback).build().await.unwrap();
        for _ in 0..15 {
            producer.send(bad()).await.unwrap();
            sleep(SECOND).await;
        }
        assert_eq!(told.try_iter().collect::<Vec<_>>(), vec![("orders".to_owned(), 1); 15]);
        assert_eq!(log.count("records were not acknowledged"), 2);
    });
}

fn time_out_in_flight(is_reset: bool) {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let (_node, client) = start(&[]).await;
        let builder = client.producer("orders").delivery_timeout(SECOND).max_in_flight(2);
        let producer = builder.build().await.unwrap();
        producer.send(Record::new("first")).await.unwrap().await.unwrap();
        // The sender is idle, and has no timer.
        sleep(5 * SECOND).await;
        slow_down(&simulation.disk(), 4 * SECOND);
        let mut waiting = Vec::new();
        for value in ["a", "b", "never"] {
            let (begin, delivery) = (now(), producer.send(Record::new(value)).await.unwrap());
            waiting.push(spawn(async move { (delivery.await.unwrap_err(), now() - begin) }));
            sleep(SECOND / 4).await;
        }
        for (task, is_sent) in waiting.into_iter().zip([true, true, false]) {
            let (error, waited) = task.await;
            assert_eq!((error.is_outcome_unknown(), waited.as_millis() / 10), (is_sent, 100), "{error}");
        }
        assert_eq!(client.statistics().connections_lost, 0);
        if is_reset {
            simulation.reset_connections();
        }
        simulation.disk().set_faults(DiskFaults::default());
        sleep(15 * SECOND).await;
        producer.send(Record::new("last")).await.unwrap().await.unwrap();
        assert_eq!(values(&client).await, ["first", "a", "b", "last"]);
        assert_eq!(client.statistics().sent_records, 4);
    });
}

#[test]
fn each_batch_in_flight_fails_at_its_own_time_out_and_the_order_holds() {
    time_out_in_flight(false);
    time_out_in_flight(true);
}

#[test]
fn a_full_buffer_and_a_close_wait_no_longer_than_their_limits() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let (_node, client) = start(&[]).await;
        let builder = client.producer("orders").delivery_timeout(2 * SECOND).buffer_bytes(1);
        let producer = builder.build().await.unwrap();
        slow_down(&simulation.disk(), 20 * SECOND);
        let begin = now();
        producer.send(Record::new("a")).await.unwrap();
        producer.send(Record::new("b")).await.unwrap();
        assert_eq!((now() - begin).as_secs(), 2);
        assert_eq!(producer.close(SECOND).await.unwrap_err().unacked, 2);
        assert_eq!((now() - begin).as_secs(), 3);
    });
}

#[test]
fn a_record_that_its_topic_does_not_allow_fails_alone() {
    Simulation::new(1).run(async {
        let hour = HOUR_MS.to_string();
        let limits =
            [("message.timestamp.before.max.ms", &*hour), ("message.timestamp.after.max.ms", &*hour)];
        let (_node, client) = start(&[("cleanup.policy", "compact"), limits[0], limits[1]]).await;
        let producer = client.producer("orders").linger(SECOND).build().await.unwrap();
        let at = |ahead_ms| Record::new("bad").key("k").timestamp_ms(wall_clock_ms() + ahead_ms);
        let mut deliveries = Vec::new();
        for (number, bad) in [Record::new("bad"), at(2 * HOUR_MS), at(-2 * HOUR_MS)].into_iter().enumerate() {
            let good = Record::new(number.to_string()).key(number.to_string());
            deliveries.push((producer.send(good).await.unwrap(), producer.send(bad).await.unwrap()));
        }
        for (good, bad) in deliveries {
            assert!(good.await.is_ok() && bad.await.is_err());
        }
        assert_eq!(values(&client).await, ["0", "1", "2"]);
    });
}

#[test]
fn an_offset_that_no_log_ends_at_is_still_a_condition() {
    Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        let producer = client.producer("orders").linger(SECOND).build().await.unwrap();
        for offset in [-1, -2, i64::MIN, i64::MAX] {
            let outcome = producer.send(Record::new("never").offset(offset)).await.unwrap().await;
            assert!(matches!(outcome, Err(DeliveryError::Refused(_))), "{offset}: {outcome:?}");
        }
        producer.send(Record::new("never").offset(-1)).await.unwrap();
        producer.send(Record::new("first").offset(0)).await.unwrap().await.unwrap();
        assert_eq!(values(&client).await, ["first"]);
    });
}

#[test]
fn one_producer_writes_to_more_topics_than_a_client_has_endpoints() {
    Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        let mut others = Vec::new();
        while let Ok(producer) = client.producer("orders").build().await {
            others.push(producer);
        }
        let producer = client.multi_producer().build().unwrap();
        for topic in ["a", "b", "c"] {
            client.admin().create_topic(topic).send().await.unwrap();
            producer.send(topic, Record::new(topic)).await.unwrap();
        }
        producer.send("b", bad()).await.unwrap().await.unwrap_err();
        let unknown = producer.send_keeping("nowhere", bad()).await.unwrap_err();
        assert!(matches!(unknown.error, MultiSendError::Open(OpenError::UnknownTopic { .. })));
        assert_eq!(unknown.record, bad());
        others.pop().unwrap().close(SECOND).await.unwrap();
        assert_eq!(value_of(&read(&client, "c").await[0]), "c");

        producer.send("a", bad()).await.unwrap();
        assert_eq!(producer.flush_checked().await.unwrap_err().failed, 1);
        producer.send("c", bad()).await.unwrap();
        assert_eq!(producer.clone().close(SECOND).await.unwrap_err().unacked, 1);
        for topic in ["a", "orders"] {
            assert_eq!(producer.send(topic, bad()).await.unwrap_err(), SendError::Closed.into());
        }
    });
}

#[test]
fn the_topics_of_a_producer_share_its_budget_and_may_be_created_again() {
    Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        client.admin().create_topic("other").send().await.unwrap();
        let producer = client.multi_producer().buffer_bytes(1500).linger(5 * SECOND).build().unwrap();
        let (large, begin) = (Record::new(vec![0; 1000]), now());
        producer.send("orders", large.clone()).await.unwrap();
        producer.send("other", Record::new("small")).await.unwrap();
        assert_eq!((now() - begin).as_secs(), 0);
        producer.send("other", large).await.unwrap();
        assert_eq!((now() - begin).as_secs(), 5);
        producer.flush_checked().await.unwrap();

        client.admin().delete_topic("orders").await.unwrap();
        client.admin().create_topic("orders").send().await.unwrap();
        let outcome = producer.send("orders", Record::new("old")).await.unwrap().await;
        assert!(matches!(outcome, Err(DeliveryError::TopicRecreated { .. })), "{outcome:?}");
        producer.send("orders", Record::new("new")).await.unwrap().await.unwrap();
        assert_eq!(values(&client).await, ["new"]);
    });
}

#[test]
fn a_failed_record_comes_back_and_a_consumed_one_is_sent_on_as_it_is() {
    Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        let producer = client.producer("orders").build().await.unwrap();
        let refused = producer.send_keeping(bad().partition(9)).await.unwrap_err();
        assert_eq!(refused.record, bad().partition(9));
        let failed = producer.send_keeping(bad()).await.unwrap().await.unwrap_err();
        assert_eq!(failed.record, bad());

        let record = Record::tombstone("k").header("h", "1").null_header("n").header("h", "2");
        producer.send_keeping(record.timestamp_ms(7)).await.unwrap().await.unwrap();
        let first = read(&client, "orders").await.remove(0);
        assert_eq!(["h", "n", "H"].map(|name| first.header(name).cloned()), [Some("2".into()), None, None]);
        producer.send(first.clone().into()).await.unwrap().await.unwrap();
        assert_eq!(read(&client, "orders").await[1], ConsumedRecord { offset: 1, ..first });
        assert_eq!(producer.close(SECOND).await, Ok(()));
    });
}

#[test]
fn a_span_has_the_ids_of_a_valid_traceparent() {
    if !is_alone(&[]) {
        return;
    }
    let (trace, parent) = ("0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331");
    let valid = [format!("00-{trace}-{parent}-01"), format!("01-{trace}-{parent}-01-more")];
    let zero = format!("00-{trace}-{:016}-01", 0);
    let invalid = [valid[0].to_uppercase(), format!("{}-more", valid[0]), zero, "00".into()];
    let records = Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        let producer = client.producer("orders").build().await.unwrap();
        for value in valid.iter().chain(&invalid) {
            producer.send(Record::new("x").traceparent("earlier").traceparent(value.clone())).await.unwrap();
        }
        read(&client, "orders").await
    });
    let found: Vec<_> = records.iter().filter_map(ConsumedRecord::traceparent).collect();
    assert!(found == valid && records[0].headers.len() == 1 && records[0].span().is_disabled());
    let (log, _logging) = Log::begin();
    records.iter().for_each(|record| record.span().in_scope(|| tracing::info!("at work")));
    assert_eq!(
        (log.count("at work"), log.count(&format!("trace_id={trace:?} parent_id={parent:?}"))),
        (6, 2)
    );
}

#[test]
fn a_transaction_lingers_until_its_commit_and_compresses() {
    Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        let builder = client.transaction("t").compression(Compression::Lz4).linger(30 * SECOND);
        let (mut transaction, begin) = (builder.build().await.unwrap(), now());
        for _ in 0..5 {
            transaction.send("orders", Record::new(vec![b'x'; 10_000])).await.unwrap();
            sleep(SECOND).await;
        }
        assert_eq!(client.statistics().sent_records, 0);
        transaction.commit().await.unwrap();
        assert!(now() - begin < 10 * SECOND && client.statistics().sent_bytes < 5_000);
        assert_eq!(values(&client).await.len(), 5);
    });
}

#[test]
fn a_client_waits_for_a_broker_of_a_list_as_long_as_it_is_told() {
    Simulation::new(1).run(async {
        let (list, begin) = (["127.0.0.1:21001, 127.0.0.1:21002"], now());
        let waiting = Client::builder().wait_for_broker(3 * SECOND);
        assert!(waiting.clone().connect(list).await.unwrap_err().is_retryable());
        assert_eq!((now() - begin).as_millis() / 10, 300);
        let _starting = spawn(async {
            sleep(SECOND).await;
            SimNode::start_as(BrokerConfig { listen: "127.0.0.1:21002".parse().unwrap(), ..config() }, 1)
                .await
        });
        waiting.connect(list).await.unwrap();
    });
}
