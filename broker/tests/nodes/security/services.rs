//! A service runs while its ACLs come and go at random: the part of the simulator's invariant 16 that is
//! about permissions, on one node.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{Client, GroupConsumer, Position, Record};
use ringlog_reactor::{Random, sleep, spawn, timeout};
use ringlog_security::access::Operation::{Describe, Read, Write};

use super::{GROUP, ORDERS, Right, Secured, client_of, run};

const ALL: [Right; 4] = [(Read, ORDERS), (Write, ORDERS), (Describe, ORDERS), (Read, GROUP)];
/// Each producer sends this many records, and then its close confirms them.
const RECORDS: u8 = 4;
const PRODUCERS: u8 = 30;

type Numbers = Rc<RefCell<BTreeSet<u8>>>;

#[test]
fn each_acknowledged_record_is_processed_while_rules_come_and_go() {
    run(&[], async |secured| serve(secured, 0).await);
    (1..8).for_each(|seed| run(&[], async |secured| serve(secured, seed).await));
}

async fn serve(secured: &Secured, seed: u64) {
    let (random, processed) = (Random::new(seed), Numbers::default());
    secured.allow(&ALL).await;
    let alice = client_of("alice").connect([secured.node.address.to_string()]).await.unwrap();
    let group = alice.consumer_group("billing").topics(["orders"]).from(Position::End).manual_marks();
    // This member stays, because a new one would hide a partition that it has stopped reading.
    let _lasting = spawn(work(group.clone().build().await.unwrap(), random.split(1), processed.clone()));
    let producing = spawn(produce(alice, random.split(2)));
    let mut passing = None;
    for _ in 0..25 {
        let rights = ALL.into_iter().filter(|_| random.below(3) > 0);
        secured.allow(&Vec::from_iter(rights)).await;
        if random.below(4) == 0 && passing.take().is_none() {
            let member = group.clone().build().await.ok();
            passing = member.map(|member| spawn(work(member, random.split(3), processed.clone())));
        }
        sleep(up_to(&random, 5_000)).await;
    }
    secured.allow(&ALL).await;
    drop(passing);
    let acknowledged = producing.await;
    // A member that was not allowed to leave keeps its partitions until its session ends.
    sleep(Duration::from_secs(70)).await;
    let missing = Vec::from_iter(acknowledged.difference(&processed.borrow()).copied());
    assert!(missing.is_empty() && !acknowledged.is_empty(), "seed {seed}: {missing:?} of {acknowledged:?}");
}

/// Drops all deliveries. Returns the records whose producer was closed without an error.
async fn produce(client: Client, random: Random) -> BTreeSet<u8> {
    let mut acknowledged = BTreeSet::new();
    for first in (0..PRODUCERS).map(|producer| producer * RECORDS) {
        sleep(up_to(&random, 1_000)).await;
        let Ok(producer) = client.producer("orders").build().await else { continue };
        let mut admitted = Vec::new();
        for number in first..first + RECORDS {
            let record = Record::new(vec![number]).partition(u32::from(number % 2));
            admitted.extend(producer.send(record).await.is_ok().then_some(number));
            sleep(up_to(&random, 1_000)).await;
        }
        if producer.close(Duration::from_secs(5)).await.is_ok() {
            acknowledged.extend(admitted);
        }
    }
    acknowledged
}

/// Gives each record to a worker of its own, and continues after each error.
async fn work(mut member: GroupConsumer, random: Random, processed: Numbers) {
    let mut workers = Vec::new();
    loop {
        let Ok(Ok(record)) = timeout(up_to(&random, 2_000), member.next()).await else { continue };
        let (committer, processed, time) = (member.committer(), processed.clone(), up_to(&random, 3_000));
        workers.push(spawn(async move {
            sleep(time).await;
            processed.borrow_mut().insert(record.value.as_ref().unwrap()[0]);
            committer.mark(&record);
        }));
    }
}

fn up_to(random: &Random, most_ms: u64) -> Duration {
    Duration::from_millis(1 + random.below(most_ms))
}
