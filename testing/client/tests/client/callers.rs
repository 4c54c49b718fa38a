//! The threads of the application run the driver too.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, thread};

use ringlog_client::{
    Client, ClientBuilder, Driver, ErrorCode, Position, Producer, Record, block_on, block_on_timeout,
};
use ringlog_protocol::Kind;

use crate::support::{FakeBroker, Verdict};

const PATIENCE: Duration = Duration::from_secs(60);

fn connect(builder: ClientBuilder, broker: &FakeBroker) -> (Client, Producer) {
    let client = block_on(builder.connect(broker.addresses())).expect("the broker is there");
    let producer = block_on(client.producer("orders").build()).expect("the topic is there");
    (client, producer)
}

/// Waits without any call that could run a driver.
fn sleep_until(mut is_done: impl FnMut() -> bool) {
    let mut looks = (0..PATIENCE.as_millis()).inspect(|_| thread::sleep(Duration::from_millis(1)));
    assert!(looks.any(|_| is_done()));
}

#[test]
fn records_are_sent_and_acknowledged_while_the_application_sleeps() {
    let broker = FakeBroker::start(1, |seen| match (seen.kind, seen.nth) {
        (Kind::Produce, 7) => Verdict::Cut,
        _ => Verdict::Serve,
    });
    let (_client, producer) = connect(Client::builder(), &broker);
    for burst in [1, 1, 1, 1, 50, 1, 1, 1, 1] {
        assert!(producer.try_send(Record::new("waited for")).unwrap().wait().is_ok());
        let all = Vec::from_iter((0..burst).map(|_| producer.try_send(Record::new("left alone")).unwrap()));
        sleep_until(|| all.iter().all(|one| one.try_result().is_some_and(|result| result.is_ok())));
    }
}

#[test]
fn threads_that_share_a_client_get_all_their_acks() {
    for driver in [Driver::Thread, Driver::Polled] {
        let broker = FakeBroker::start(4, |_| Verdict::Serve);
        let (client, producer) = connect(Client::builder().driver(driver), &broker);
        thread::scope(|scope| {
            for (partition, producer, client) in (0..4).map(|partition| (partition, &producer, &client)) {
                scope.spawn(move || {
                    let building = client.consumer("orders").partitions([partition]).from(Position::Begin);
                    let mut consumer = block_on(building.build()).unwrap();
                    for offset in 0..500 {
                        let delivery = producer.try_send(Record::new("x").partition(partition)).unwrap();
                        assert_eq!(block_on_timeout(PATIENCE, delivery).unwrap().unwrap().offset, offset);
                        let read = block_on_timeout(PATIENCE, consumer.next()).unwrap();
                        assert_eq!(read.unwrap().unwrap().offset, offset);
                    }
                });
            }
        });
    }
}

#[test]
fn a_thread_that_waits_for_sockets_is_woken_by_any_future_and_by_its_time_out() {
    let broker = FakeBroker::start(1, |_| Verdict::Serve);
    for driver in [Driver::Thread, Driver::Polled] {
        let _client = connect(Client::builder().driver(driver), &broker);
        let (asks, asked) = flume::bounded(0);
        let (answers, answer) = flume::bounded(1);
        thread::spawn(move || asked.iter().try_for_each(|number| answers.send(number)));
        for number in 0..1000 {
            asks.send(number).unwrap();
            assert_eq!(block_on(answer.recv_async()), Ok(number));
        }
        for limit in [300, 3_000].map(Duration::from_micros) {
            assert_eq!(block_on_timeout(limit, answer.recv_async()), None);
        }
    }
}

#[test]
fn callbacks_come_from_the_clients_thread() {
    let threads = Arc::new(Mutex::new(Vec::new()));
    let note = || {
        let threads = Arc::clone(&threads);
        move || threads.lock().unwrap().push(thread::current().name().unwrap_or_default().to_owned())
    };
    let broker = FakeBroker::start(1, |seen| match (seen.kind, seen.nth % 2) {
        (Kind::Produce, 0) => Verdict::Cut,
        (Kind::Produce, _) => Verdict::Refuse(ErrorCode::BatchTooLarge),
        _ => Verdict::Serve,
    });
    let (on_event, on_failure) = (note(), note());
    let (_client, with_events) = connect(Client::builder().on_connection_event(move |_| on_event()), &broker);
    let (client, _) = connect(Client::builder(), &broker);
    let with_failures =
        block_on(client.producer("orders").on_failure(move |_| on_failure()).build()).unwrap();
    for producer in [&with_events, &with_failures].repeat(5) {
        assert!(producer.try_send(Record::new("x")).unwrap().wait().is_err());
        block_on(producer.flush());
    }
    let threads = threads.lock().unwrap();
    assert!(threads.len() > 5 && threads.iter().all(|name| name == "ringlog-client"), "{threads:?}");
}

#[test]
fn a_callback_that_blocks_holds_back_no_acknowledgement() {
    let broker = FakeBroker::start(1, |seen| match seen.kind {
        Kind::Produce => Verdict::Refuse(ErrorCode::BatchTooLarge),
        _ => Verdict::Serve,
    });
    let ((client, _), (goes_on, waits)) = (connect(Client::builder(), &broker), flume::bounded(0));
    let blocking = client.producer("orders").on_failure(move |_| waits.recv().unwrap_or(()));
    let producer = block_on(blocking.build()).unwrap();
    for _ in 0..20 {
        let delivery = producer.try_send(Record::new("x")).unwrap();
        assert!(block_on_timeout(PATIENCE, delivery).expect("this thread is woken").is_err());
        goes_on.send(()).unwrap();
    }
}

#[test]
fn a_callback_that_blocks_stops_no_other_client() {
    let broker = FakeBroker::start(1, |_| Verdict::Serve);
    let refusing = FakeBroker::start(1, |seen| match seen.kind {
        Kind::Produce => Verdict::Refuse(ErrorCode::BatchTooLarge),
        _ => Verdict::Serve,
    });
    // With one CPU, all clients of this thread begin on one background thread.
    let (cpus, mut one) = (rustix::thread::sched_getaffinity(None).unwrap(), rustix::thread::CpuSet::new());
    one.set((0..1024).rfind(|cpu| cpus.is_set(*cpu)).unwrap());
    rustix::thread::sched_setaffinity(None, &one).unwrap();
    let ((_other, other), (client, _)) =
        (connect(Client::builder(), &broker), connect(Client::builder(), &refusing));
    let ((begins, has_begun), (_ends, end)) = (flume::bounded(1), flume::bounded::<()>(0));
    let blocking = client.producer("orders").on_failure(move |_| _ = (begins.send(()), end.recv()));
    let producer = block_on(blocking.build()).unwrap();
    drop(producer.try_send(Record::new("x")).unwrap());
    has_begun.recv_timeout(PATIENCE).unwrap();
    let delivery = other.try_send(Record::new("x")).unwrap();
    sleep_until(|| delivery.try_result().is_some_and(|result| result.is_ok()));
}

#[test]
fn a_delivery_runs_its_polled_client_after_the_thread_has_used_another() {
    let broker = FakeBroker::start(1, |_| Verdict::Serve);
    let both = [(); 2].map(|()| connect(Client::builder().driver(Driver::Polled), &broker));
    for delivery in both.each_ref().map(|(_, producer)| producer.try_send(Record::new("x")).unwrap()) {
        assert!(block_on_timeout(PATIENCE, delivery).is_some_and(|result| result.is_ok()));
    }
}

#[test]
fn a_polled_client_works_only_while_it_is_polled() {
    let broker = FakeBroker::start(1, |_| Verdict::Serve);
    let (client, producer) = connect(Client::builder().driver(Driver::Polled), &broker);
    let lingering = block_on(client.producer("orders").linger(Duration::from_millis(5)).build()).unwrap();
    for producer in [&producer, &producer, &lingering, &lingering] {
        let delivery = producer.try_send(Record::new("x")).unwrap();
        thread::sleep(Duration::from_millis(1));
        assert_eq!(delivery.try_result(), None);
        while delivery.try_result().is_none() {
            client.poll(PATIENCE);
        }
        assert!(delivery.wait().is_ok());
    }
    let left = lingering.try_send(Record::new("x")).unwrap();
    drop((client, producer, lingering));
    assert!(left.wait().is_err());
    sleep_until(|| broker.open_connections() == 0);
}

#[test]
fn clients_of_one_cpu_share_a_thread_which_ends_with_the_last_one() {
    // Other tests have threads too, but none that is pinned to one CPU.
    let allowed =
        |status: String| status.lines().find(|line| line.starts_with("Cpus_allowed:")).map(str::to_owned);
    let cpus = rustix::thread::sched_getaffinity(None).unwrap();
    let (Some(cpu), 2..) = ((0..1024).find(|cpu| cpus.is_set(*cpu)), cpus.count()) else { return };
    let (broker, mut one) = (FakeBroker::start(1, |_| Verdict::Serve), rustix::thread::CpuSet::new());
    one.set(cpu);
    rustix::thread::sched_setaffinity(None, &one).unwrap();
    let own = allowed(fs::read_to_string("/proc/thread-self/status").unwrap());
    let count = || {
        let tasks = fs::read_dir("/proc/self/task").unwrap().flatten();
        let statuses = tasks.filter_map(|task| fs::read_to_string(task.path().join("status")).ok());
        statuses.filter(|status| status.contains("ringlog-client") && allowed(status.clone()) == own).count()
    };
    let mut clients = Vec::from_iter((0..8).map(|_| connect(Client::builder(), &broker)));
    while let Some((_client, producer)) = clients.pop() {
        assert!(producer.try_send(Record::new("x")).unwrap().wait().is_ok());
        assert_eq!(count(), 1);
    }
    sleep_until(|| count() == 0);
}
