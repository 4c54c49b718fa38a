//! Named producers resume after crashes, and learn the outcomes of their records.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ringlog_client::{DeliveryError, ErrorCode, Fate, Position, Record, Ticket};

use super::*;

const PARTITIONS: u32 = 2;

/// All records, with their offsets.
async fn read(client: &Client) -> BTreeMap<(u32, i64), u32> {
    let mut found = BTreeMap::new();
    let mut consumer = client.consumer("orders").from(Position::Begin).build().await.unwrap();
    while let Ok(record) = timeout(Duration::from_secs(2), consumer.next()).await {
        let record = record.unwrap().unwrap();
        found.insert((record.partition, record.offset), value_of(&record).parse().unwrap());
    }
    found
}

#[derive(Default)]
struct Sent {
    /// The records of this life, with their tickets.
    tickets: Vec<(u32, Ticket)>,
    /// The tickets of earlier lives, with the outcomes of their records.
    resolved: Vec<(Ticket, Fate)>,
    lives: usize,
}

/// Writes numbers forever. After a crash, it resumes where each partition ended.
async fn import_for_ever(cores: usize, sent: Rc<RefCell<Sent>>) {
    let node = SimNode::start(cores).await;
    if ends_of(node.address).await.is_none() {
        create_topic(&mut node.connect().await, PARTITIONS).await;
    }
    let client = node.client().await;
    let earlier = std::mem::take(&mut sent.borrow_mut().tickets);
    let tickets: Vec<Ticket> =
        earlier.iter().map(|(_, ticket)| ticket.to_string().parse().unwrap()).collect();
    let fates = client.resolve(&tickets).await.unwrap();
    let resolved = sent.borrow().resolved.clone();
    let earlier_tickets: Vec<Ticket> = resolved.iter().map(|(ticket, _)| ticket.clone()).collect();
    let again = client.resolve(&earlier_tickets).await.unwrap();
    assert!(resolved.iter().map(|(_, fate)| *fate).eq(again), "an answer is final");
    sent.borrow_mut().resolved.extend(tickets.into_iter().zip(fates.iter().copied()));
    let there = read(&client).await;
    for ((value, ticket), fate) in earlier.into_iter().zip(fates) {
        let place = there.iter().find(|(_, found)| **found == value).map(|(place, _)| place.1);
        match fate {
            Fate::Written { offset } => assert!(offset.is_some() && offset == place, "{ticket}: {offset:?}"),
            Fate::Never => assert_eq!(place, None, "{ticket}"),
        }
    }
    let producer = client.producer("orders").name("import").build().await.unwrap();
    let written = producer.written();
    for partition in 0..PARTITIONS {
        let of_partition = there.range((partition, 0)..(partition + 1, 0)).map(|(_, value)| *value);
        let expected = (0..written[partition as usize]).map(|place| place * PARTITIONS + partition);
        assert!(of_partition.eq(expected), "no record is missing, and none is there twice: {there:?}");
    }
    sent.borrow_mut().lives += usize::from(!there.is_empty());
    let mut next: Vec<u32> =
        (0..).zip(written).map(|(partition, count)| count * PARTITIONS + partition).collect();
    for partition in (0..PARTITIONS as usize).cycle() {
        let record = Record::new(next[partition].to_string()).partition(partition as u32);
        let delivery = producer.send(record).await.unwrap();
        sent.borrow_mut().tickets.push((next[partition], producer.ticket(&delivery).unwrap()));
        next[partition] += PARTITIONS;
        if next[partition].is_multiple_of(3) {
            delivery.await.unwrap();
        }
    }
}

#[test]
fn an_import_goes_on_after_crashes_at_any_await() {
    let mut lives = 0;
    for seed in ringlog_depth::sample(0..12) {
        let sent = Rc::new(RefCell::new(Sent::default()));
        crash_repeatedly(seed, 4, 3_000 + seed * 397, |_, cores| import_for_ever(cores, sent.clone()));
        lives += sent.borrow().lives;
    }
    assert!(
        lives > ringlog_depth::pick(2, 20),
        "only {lives} lives have found records: the crashes come too early"
    );
}

#[test]
fn an_earlier_producer_with_the_name_is_refused() {
    Simulation::new(1).run(async {
        let node = SimNode::start(2).await;
        create_topic(&mut node.connect().await, PARTITIONS).await;
        let client = node.client().await;
        let build = async || client.producer("orders").name("import").build().await.unwrap();
        let send = async |producer: &ringlog_client::Producer, value: &'static str| {
            producer.send(Record::new(value).partition(0)).await.unwrap().await
        };
        let earlier = build().await;
        assert!(send(&earlier, "1").await.is_ok());
        let later = build().await;
        assert_eq!(later.written(), [1, 0]);
        let refused = send(&earlier, "2").await;
        assert!(is_refused(&refused, ErrorCode::FencedProducer), "{refused:?}");
        assert_eq!(send(&earlier, "3").await, Err(DeliveryError::NotSent));
        assert!(send(&later, "2").await.is_ok());
        drop((client, earlier, later));
        node.stop().await;
    });
}

#[test]
fn of_several_clients_one_appends_at_an_offset() {
    Simulation::new(1).run(async {
        let node = SimNode::start(2).await;
        create_topic(&mut node.connect().await, PARTITIONS).await;
        let client = node.client().await;
        for offset in 0..5 {
            let mut deliveries = vec![];
            for claimant in ["a", "b", "c"] {
                let producer = client.producer("orders").build().await.unwrap();
                let claim = Record::new(claimant).partition(0).offset(offset);
                deliveries.push((producer.send(claim).await.unwrap(), producer));
            }
            let mut winners = 0;
            for (delivery, _producer) in deliveries {
                match delivery.await {
                    Ok(acked) => {
                        assert_eq!(acked.offset, offset);
                        winners += 1;
                    }
                    Err(DeliveryError::Refused(refusal)) => assert_eq!(refusal.code, ErrorCode::OtherLogEnd),
                    Err(error) => panic!("{error}"),
                }
            }
            assert_eq!(winners, 1);
        }
        drop(client);
        node.stop().await;
    });
}
