//! Transactions of the bundled client, with crashes at any await.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ringlog_client::{AdminError, ErrorCode, Position, Record, TransactionError};
use ringlog_protocol::batch::ProducerStamp;
use ringlog_protocol::messages::{Join, TransactionAction, TransactionReply, TransactionRequest};

use super::*;

const FROM: &str = "orders";
const TO: &str = "copies";
/// Each record says which partition it came from.
const PARTITIONS: u32 = 2;
const SILENCE: Duration = Duration::from_secs(2);

/// Starts a node, and creates the topics unless they exist.
async fn start(cores: usize, topics: &[&str]) -> (SimNode, Client) {
    let node = SimNode::start(cores).await;
    let client = node.client().await;
    for &topic in topics {
        match client.admin().create_topic(topic).partitions(PARTITIONS).send().await {
            Ok(_) => {}
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::TopicExists => {}
            Err(error) => panic!("{error}"),
        }
    }
    (node, client)
}

/// All committed records, by partition.
async fn committed(client: &Client, topic: &str) -> BTreeMap<u32, Vec<String>> {
    let consumer = client.consumer(topic).from(Position::Begin).read_committed();
    let mut consumer = consumer.build().await.unwrap();
    let mut found: BTreeMap<u32, Vec<String>> = BTreeMap::new();
    while let Ok(record) = timeout(SILENCE, consumer.next()).await {
        let record = record.unwrap().unwrap();
        found.entry(record.partition).or_default().push(value_of(&record));
    }
    found
}

#[test]
fn the_records_of_a_transaction_are_seen_together_or_never() {
    see_together_or_never(&|_| ());
}

#[cfg(feature = "mutants")]
#[test]
fn a_broken_isolation_is_found() {
    assert_found("undecided-read", see_together_or_never);
    assert_found("earlier-producer-accepted", see_together_or_never);
}

fn see_together_or_never(prepare: Prepare<'_>) {
    for cores in 1..=3 {
        let simulation = Simulation::new(cores);
        prepare(&simulation);
        simulation.run(async {
            let (node, client) = start(cores as usize, &[FROM, TO]).await;
            let mut transaction = client.transaction("both").build().await.unwrap();
            let mut expected = vec![];
            for round in 0..6 {
                for partition in 0..PARTITIONS {
                    for topic in [FROM, TO] {
                        let record = Record::new(round.to_string()).partition(partition);
                        transaction.send(topic, record).await.unwrap().await.unwrap();
                    }
                }
                let seen = committed(&client, FROM).await;
                assert_eq!(seen.get(&0).cloned().unwrap_or_default(), expected, "before the end");
                if round % 3 == 1 {
                    transaction.abort().await.unwrap();
                } else {
                    transaction.commit().await.unwrap();
                    expected.push(round.to_string());
                }
                for topic in [FROM, TO] {
                    let seen = committed(&client, topic).await;
                    assert!((0..PARTITIONS).all(|partition| seen[&partition] == expected), "{seen:?}");
                }
            }

            // Another process takes the id over.
            transaction.send(TO, Record::new("late")).await.unwrap().await.unwrap();
            let mut next = client.transaction("both").build().await.unwrap();
            let is_fenced = |refused: &AdminError| {
                matches!(refused, AdminError::Refused(refusal) if refusal.code == ErrorCode::FencedProducer)
            };
            let refused = transaction.commit().await;
            assert!(
                matches!(&refused, Err(TransactionError::Admin(error)) if is_fenced(error)),
                "{refused:?}"
            );
            next.send(TO, Record::new("in time").partition(0)).await.unwrap();
            next.commit().await.unwrap();
            let seen = committed(&client, TO).await;
            assert_eq!((seen[&0].last().unwrap().as_str(), seen[&1].len()), ("in time", expected.len()));
            drop((client, transaction, next));
            node.stop().await;
        });
    }
}

#[test]
fn a_join_does_not_count_for_the_next_partition_with_its_handle() {
    Simulation::new(1).run(async {
        let node = SimNode::start(1).await;
        let (mut client, handle) = node.create_and_open(2).await;
        let action = TransactionAction::Begin { timeout_ms: 60_000 };
        let begin = TransactionRequest { id: "t".into(), action };
        let TransactionReply { producer, epoch } = client.ask(Kind::Transaction, 0, &begin).await.1;
        let mut batch = BatchBuilder::new(usize::MAX);
        batch.set_producer(Some(ProducerStamp { id: producer, epoch, sequence: 0 }));
        batch.set_transactional();
        batch.push(0, None, Some(b"a"), []).unwrap();

        // The join waits for the disk, and the other requests do not.
        client.tell(Kind::Join, handle, &Join { transaction: "t".into(), producer, epoch }).await;
        client.tell(Kind::Close, handle, &()).await;
        assert_eq!(open(&mut client, 1).await, handle);
        sleep(SILENCE).await;
        let refusal = client.try_send_batch(handle, batch.finish_plain()).await.unwrap_err();
        assert!(refusal.message.contains("does not have this partition"), "{refusal:?}");
    });
}

#[test]
fn a_transaction_that_is_misused_says_so() {
    Simulation::new(1).run(async {
        let (node, client) = start(2, &[TO]).await;
        let too_long = client.transaction("a").timeout(Duration::from_secs(3600)).build().await;
        assert!(too_long.unwrap_err().to_string().contains("15 minutes"));

        let mut transaction = client.transaction("a").build().await.unwrap();
        transaction.commit().await.unwrap();
        let unknown = transaction.send("nowhere", Record::new("x")).await;
        assert!(matches!(unknown, Err(TransactionError::Open(_))), "{unknown:?}");
        let mut member = client.consumer_group("g").topics([TO]).build().await.unwrap();
        let refused = transaction.commit_offsets(&mut member).await;
        assert_eq!(refused, Err(TransactionError::CommitsItself));

        // None of this had an effect, and an empty commit succeeds.
        let mut idle = client.consumer_group("idle").topics([TO]).manual_commits().build().await.unwrap();
        transaction.commit_offsets(&mut idle).await.unwrap();
        transaction.send(TO, Record::new("x").partition(99)).await.unwrap_err();
        transaction.commit().await.unwrap();
        idle.close().await.unwrap();

        // A failed record makes the other records of its transaction fail.
        transaction.send(TO, Record::new("good").partition(0)).await.unwrap();
        let bad = Record::new("bad").partition(1).offset(7);
        let failed = transaction.send(TO, bad).await.unwrap().await;
        assert!(is_refused(&failed, ErrorCode::OtherLogEnd), "{failed:?}");
        assert_eq!(transaction.commit().await, Err(TransactionError::Aborted { failed: 1 }));
        assert!(committed(&client, TO).await.is_empty());
        member.close().await.unwrap();
        drop((client, transaction));
        node.stop().await;
    });
}

#[test]
fn a_transaction_does_not_commit_what_other_members_read_again() {
    Simulation::new(1).run(async {
        let (node, client) = start(2, &[FROM, TO]).await;
        let producer = client.producer(FROM).build().await.unwrap();
        for partition in 0..PARTITIONS {
            producer.send(Record::new("x").partition(partition)).await.unwrap().await.unwrap();
        }
        let group = client.consumer_group("g").topics([FROM]).manual_commits();
        let mut first = group.clone().build().await.unwrap();
        let mut transaction = client.transaction("first").build().await.unwrap();
        for _ in 0..PARTITIONS {
            let record = first.next().await.unwrap();
            transaction.send(TO, Record::new(record.value.unwrap()).partition(0)).await.unwrap();
        }
        // Another member gets some of the partitions. It has to read their records again.
        let mut second = group.build().await.unwrap();
        let both = async {
            let idle = spawn(async move {
                let _ = timeout(Duration::from_secs(20), first.next()).await;
                first
            });
            let again = second.next().await.unwrap();
            (idle.await, again)
        };
        let (mut first, again) = both.await;
        assert_eq!(again.offset, 0);
        assert_eq!(transaction.commit_offsets(&mut first).await, Err(TransactionError::PartitionsLost));
        transaction.abort().await.unwrap();
        // The first member continues with the partitions that it still has.
        assert_eq!(first.next().await.unwrap().offset, 0);
        transaction.commit_offsets(&mut first).await.unwrap();
        transaction.commit().await.unwrap();
        first.close().await.unwrap();
        second.close().await.unwrap();
        drop((client, producer, transaction));
        node.stop().await;
    });
}

#[test]
fn a_transaction_whose_producer_is_gone_ends_after_a_restart() {
    Simulation::new(1).run(async {
        let (node, client) = start(2, &[TO]).await;
        let begun = client.transaction("gone").timeout(Duration::from_secs(5)).build().await;
        let mut transaction = begun.unwrap();
        transaction.send(TO, Record::new("never").partition(1)).await.unwrap().await.unwrap();
        drop((client, transaction));
        node.stop().await;
        let (node, client) = start(2, &[]).await;
        let producer = client.producer(TO).build().await.unwrap();
        producer.send(Record::new("later").partition(1)).await.unwrap().await.unwrap();
        // Only the reader waits for the end. No client asks about the transaction.
        let consumer = client.consumer(TO).from(Position::Begin).read_committed();
        let mut consumer = consumer.build().await.unwrap();
        let next = timeout(Duration::from_secs(60), consumer.next()).await.expect("it is read in time");
        assert_eq!(next.unwrap().unwrap().value.as_deref(), Some(&b"later"[..]));
        drop((client, producer, consumer));
        node.stop().await;
    });
}

/// How many records were written to be copied.
type Written = Rc<RefCell<u32>>;

/// Copies records forever, one transaction after the other, with some that are aborted.
async fn copy_for_ever(cores: usize, written: Written) {
    let (_node, client) = start(cores, &[FROM, TO]).await;
    check(&client).await;
    let producer = client.producer(FROM).build().await.unwrap();
    let group = client.consumer_group("copier").topics([FROM]).read_committed().manual_commits();
    let mut consumer = group.build().await.unwrap();
    let mut transaction = client.transaction("copier").build().await.unwrap();
    for round in 0.. {
        let number = *written.borrow();
        let record = Record::new(number.to_string()).partition(number % PARTITIONS);
        *written.borrow_mut() += 1;
        producer.send(record).await.unwrap().await.unwrap();
        let record = consumer.next().await.unwrap();
        let copy = Record::new(record.value.unwrap()).partition(record.partition);
        transaction.send(TO, copy).await.unwrap();
        if round % 4 == 3 {
            transaction.commit_offsets(&mut consumer).await.unwrap();
            transaction.abort().await.unwrap();
            consumer.rewind();
        } else if round % 2 == 1 {
            transaction.commit_offsets(&mut consumer).await.unwrap();
            transaction.commit().await.unwrap();
        }
    }
}

/// The copies are the first records of each partition, each of them once.
async fn check(client: &Client) {
    let written = committed(client, FROM).await;
    for (partition, copied) in committed(client, TO).await {
        assert_eq!(copied, written[&partition][..copied.len()], "partition {partition}");
    }
}

#[test]
fn every_record_is_copied_once_with_crashes_at_any_await() {
    let mut all = 0;
    for seed in ringlog_depth::sample(0..14) {
        let written = Written::default();
        crash_repeatedly(seed, 4, 6_000 + seed * 397, |_, cores| copy_for_ever(cores, written.clone()));
        all += *written.borrow();
    }
    assert!(
        all > ringlog_depth::pick(10, 100),
        "only {all} records were written: the crashes come too early"
    );
}

#[test]
fn a_reader_finds_the_end_of_a_log_that_ends_with_the_ends_of_transactions() {
    for aborts in 0..4 {
        Simulation::new(40 + aborts).run(async {
            let (node, client) = start(1, &[FROM]).await;
            let mut open = Vec::new();
            for number in 0..=aborts {
                let mut transaction = client.transaction(&number.to_string()).build().await.unwrap();
                let record = Record::new(number.to_string()).partition(0);
                transaction.send(FROM, record).await.unwrap().await.unwrap();
                open.push(transaction);
            }
            for mut transaction in open {
                transaction.commit().await.unwrap();
            }
            // The program of `client/examples/replay.rs`: it reads the record before the end.
            let end = client.admin().offsets(FROM, 0, Position::End).await.unwrap();
            assert_eq!((end.offset, end.high_watermark), (aborts as i64 + 1, aborts as i64 + 1));
            let mut consumer =
                client.consumer(FROM).partitions([0]).from(Position::Begin).build().await.unwrap();
            let reading = async { while consumer.next().await.unwrap().unwrap().offset + 1 < end.offset {} };
            assert!(
                timeout(SILENCE, reading).await.is_ok(),
                "the reader waits for a record that never comes"
            );

            // A client that has asked for the end may append there, and only one of two can.
            let producer = client.producer(FROM).build().await.unwrap();
            let claim = || producer.send(Record::new("x").partition(0).offset(end.offset));
            assert!(claim().await.unwrap().await.is_ok());
            assert!(claim().await.unwrap().await.is_err());
            let empty = client.admin().offsets(FROM, 1, Position::End).await.unwrap();
            assert_eq!((empty.offset, empty.start_offset), (0, 0));
            node.stop().await;
        });
    }
}
