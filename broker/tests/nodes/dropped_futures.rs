//! Drops each future of producers and transactions at each of its awaits, and checks what its documentation
//! says about cancel safety.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use ringlog_client::{AdminError, ErrorCode, Record, SendError, Transaction, TransactionError};

use super::producers::{SECOND, bad, start, values};
use super::*;

/// Where a future is dropped.
struct Cut {
    /// The future is dropped after it has returned `Pending` this many times.
    awaits: u32,
    /// Whether the future is dropped only after it is woken again, when the awaited event has happened.
    is_woken: bool,
    was_dropped: Cell<bool>,
}

impl Cut {
    /// Runs the future up to this point. Returns `None` if it was dropped before it completed.
    async fn run<F: Future>(&self, future: F) -> Option<F::Output> {
        let (mut future, mut left) = (pin!(future), self.awaits);
        let output = poll_fn(|context| {
            if left == 0 {
                return Poll::Ready(None);
            }
            left -= 1;
            match future.as_mut().poll(context) {
                Poll::Pending if left == 0 && !self.is_woken => Poll::Ready(None),
                polled => polled.map(Some),
            }
        });
        let output = output.await;
        self.was_dropped.set(output.is_none());
        output
    }
}

/// Runs `test` with a new node for each await, until its future completes.
fn at_each_await(test: impl AsyncFn(&Client, &Cut)) {
    for is_woken in [false, true] {
        for awaits in 1.. {
            let cut = Cut { awaits, is_woken, was_dropped: Cell::new(false) };
            let whole = async {
                let (_node, client) = start(&[]).await;
                test(&client, &cut).await;
            };
            Simulation::new(awaits.into()).run(timeout(100 * SECOND, Box::pin(whole))).expect("it ends");
            if !cut.was_dropped.get() {
                assert!(awaits > 1, "the future never waits");
                break;
            }
        }
    }
}

/// `before`, then `value` if it `is_there`, and then `last`.
fn expected<'a>(before: &[&'a str], value: &'a str, is_there: bool) -> Vec<&'a str> {
    before.iter().copied().chain(is_there.then_some(value)).chain(["last"]).collect()
}

#[test]
fn a_dropped_build_leaves_nothing_in_the_way() {
    at_each_await(async |client, cut| {
        cut.run(async {
            let _producer = client.producer("orders").name("n").build().await;
            let _transaction = client.transaction("t").build().await;
        })
        .await;
        let producer = client.producer("orders").name("n").build().await.unwrap();
        producer.send(Record::new("a")).await.unwrap().await.unwrap();
        finish(client.transaction("t").build().await.unwrap()).await;
        assert_eq!(values(client).await, ["a", "last"]);
    });
}

#[test]
fn a_dropped_send_sends_nothing_and_frees_its_place() {
    at_each_await(async |client, cut| {
        let producer = client.producer("orders").buffer_bytes(1).build().await.unwrap();
        producer.send(Record::new("first")).await.unwrap();
        let is_sent = cut.run(producer.send_keeping(Record::new("cut"))).await.is_some();
        producer.send(Record::new("last")).await.unwrap().await.unwrap();
        assert_eq!(values(client).await, expected(&["first"], "cut", is_sent));
    });
    at_each_await(async |client, cut| {
        client.admin().create_topic("other").send().await.unwrap();
        let producer = client.multi_producer().buffer_bytes(1).linger(SECOND).build().unwrap();
        producer.send("other", Record::new("first")).await.unwrap();
        let is_sent = cut.run(producer.send_keeping("orders", Record::new("cut"))).await.is_some();
        producer.send("orders", Record::new("last")).await.unwrap().await.unwrap();
        assert_eq!(values(client).await, expected(&[], "cut", is_sent));
    });
}

#[test]
fn a_dropped_flush_or_delivery_leaves_the_failure_to_the_close() {
    for kind in 0..3 {
        at_each_await(async |client, cut| {
            let producer = client.producer("orders").build().await.unwrap();
            let delivery = producer.send(bad()).await.unwrap();
            let is_reported = match kind {
                0 => cut.run(producer.flush()).await.is_some_and(|()| false),
                1 => cut.run(producer.flush_checked()).await.is_some(),
                _ => cut.run(delivery).await.is_some(),
            };
            assert_eq!(producer.close(SECOND).await.is_ok(), is_reported);
        });
    }
    at_each_await(async |client, cut| {
        let producer = client.multi_producer().build().unwrap();
        producer.send("orders", bad()).await.unwrap();
        let is_reported = cut.run(producer.flush_checked()).await.is_some();
        assert_eq!(producer.close(SECOND).await.is_ok(), is_reported);
    });
}

#[test]
fn a_dropped_close_still_sends_the_records() {
    at_each_await(async |client, cut| {
        let producer = client.producer("orders").linger(60 * SECOND).build().await.unwrap();
        let delivery = producer.send(Record::new("a")).await.unwrap();
        cut.run(producer.clone().close(SECOND)).await;
        assert_eq!(producer.send(bad()).await.unwrap_err(), SendError::Closed);
        timeout(SECOND, delivery).await.unwrap().unwrap();
    });
    at_each_await(async |client, cut| {
        let producer = client.multi_producer().linger(60 * SECOND).build().unwrap();
        let delivery = producer.send("orders", Record::new("a")).await.unwrap();
        cut.run(producer.clone().close(SECOND)).await;
        assert_eq!(producer.send("orders", bad()).await.unwrap_err(), SendError::Closed.into());
        timeout(SECOND, delivery).await.unwrap().unwrap();
    });
}

#[test]
fn a_dropped_search_for_the_last_record_changes_nothing() {
    at_each_await(async |client, cut| {
        let builder = client.producer("orders").name("n");
        builder.clone().build().await.unwrap().send(Record::new("a")).await.unwrap().await.unwrap();
        let producer = builder.build().await.unwrap();
        cut.run(producer.last_written(0)).await;
        assert_eq!(value_of(&producer.last_written(0).await.unwrap().unwrap()), "a");
    });
}

async fn begin(client: &Client, record: Record) -> Transaction {
    let mut transaction = client.transaction("t").build().await.unwrap();
    transaction.send("orders", record).await.unwrap();
    transaction
}

async fn finish(mut transaction: Transaction) {
    transaction.send("orders", Record::new("last")).await.unwrap();
    transaction.commit().await.unwrap();
}

#[test]
fn a_dropped_send_is_no_part_of_its_transaction() {
    at_each_await(async |client, cut| {
        let mut transaction = client.transaction("t").build().await.unwrap();
        let is_sent = cut.run(transaction.send("orders", Record::new("cut"))).await.is_some();
        finish(transaction).await;
        assert_eq!(values(client).await, expected(&[], "cut", is_sent));
    });
}

#[test]
fn a_dropped_commit_of_offsets_can_be_repeated() {
    at_each_await(async |client, cut| {
        finish(client.transaction("t").build().await.unwrap()).await;
        let group = client.consumer_group("g").topics(["orders"]).from(ringlog_client::Position::Begin);
        let mut consumer = group.manual_commits().build().await.unwrap();
        let offset = consumer.next().await.unwrap().offset;
        let mut transaction = client.transaction("t").build().await.unwrap();
        cut.run(transaction.commit_offsets(&mut consumer)).await;
        transaction.commit_offsets(&mut consumer).await.unwrap();
        transaction.commit().await.unwrap();
        assert!(client.admin().group("g").await.unwrap().offsets[&("orders".to_owned(), 0)] > offset);
    });
}

#[test]
fn a_dropped_commit_can_be_repeated() {
    at_each_await(async |client, cut| {
        let mut transaction = begin(client, Record::new("a")).await;
        cut.run(transaction.commit()).await;
        transaction.commit().await.unwrap();
        finish(transaction).await;
        assert_eq!(values(client).await, ["a", "last"]);
    });
}

#[test]
fn an_abort_after_a_dropped_commit_names_the_true_outcome() {
    let outcomes = [Cell::new(0), Cell::new(0)];
    at_each_await(async |client, cut| {
        let mut transaction = begin(client, Record::new("a")).await;
        if cut.run(transaction.commit()).await.is_some() {
            return;
        }
        let aborted = transaction.abort().await;
        if let Err(error) = &aborted {
            assert!(matches!(error, AdminError::Refused(it) if it.code == ErrorCode::InvalidTransaction));
            assert!(error.to_string().contains("is committed"), "{error}");
        }
        outcomes[usize::from(aborted.is_ok())].update(|count| count + 1);
        finish(transaction).await;
        assert_eq!(values(client).await, expected(&[], "a", aborted.is_err()));
    });
    assert!(outcomes.iter().all(|count| count.get() > 0));
}

#[test]
fn a_send_after_a_dropped_commit_names_the_true_outcome() {
    at_each_await(async |client, cut| {
        let mut transaction = begin(client, Record::new("a")).await;
        cut.run(transaction.commit()).await;
        let sent = transaction.send("orders", Record::new("b")).await;
        if let Err(error) = &sent {
            assert!(*error == TransactionError::AlreadyCommitted && !error.is_retryable());
            assert_eq!(values(client).await, ["a"]);
        }
        transaction.commit().await.unwrap();
        finish(transaction).await;
        assert_eq!(values(client).await, expected(&["a"], "b", sent.is_ok()));
    });
}

#[test]
fn a_dropped_commit_does_not_hide_a_failed_record() {
    at_each_await(async |client, cut| {
        let mut transaction = begin(client, bad()).await;
        let result = match cut.run(transaction.commit()).await {
            Some(result) => result,
            None => match transaction.send("orders", Record::new("b")).await {
                Ok(_) => transaction.commit().await,
                Err(error) => Err(error),
            },
        };
        assert!(matches!(result, Err(TransactionError::Aborted { .. })), "{result:?}");
        finish(transaction).await;
        assert_eq!(values(client).await, ["last"]);
    });
}

#[test]
fn a_dropped_abort_is_completed_by_the_next_call() {
    for commits in [false, true] {
        at_each_await(async |client, cut| {
            let mut transaction = begin(client, Record::new("a")).await;
            if cut.run(transaction.abort()).await.is_none() && commits {
                assert_eq!(transaction.commit().await, Err(TransactionError::AlreadyAborted));
            }
            finish(transaction).await;
            assert_eq!(values(client).await, ["last"]);
        });
    }
}
