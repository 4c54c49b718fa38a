//! A bank on three brokers that are killed again and again: tellers read orders, and write both sides of each
//! transfer in one transaction, together with the offsets of the orders.
//!
//! Each order must have an effect once, whichever process is killed. `RINGLOG_BANK_KILLS` sets how many
//! brokers are killed.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use ringlog_client::{Client, GroupConsumer, Record};
use ringlog_reactor::{CoreConfig, random_u64, timeout};

use super::cluster::Cluster;
use super::helpers::{Running, folder_on_disk, patiently, run, run_with_input};

/// A teller takes at most this many orders into one transaction.
const AT_ONCE: u64 = 20;
const ORDERS_PER_KILL: usize = 1_000;
const TELLERS: u32 = 3;

/// Works until `is_closed`. After an error, a teller begins again, as a new process would.
fn run_teller(brokers: &[String], number: u32, is_closed: &AtomicBool) {
    let work = async {
        while !is_closed.load(Ordering::Relaxed) {
            let Ok(client) = Client::builder().connect(brokers).await else { continue };
            let group = client.consumer_group("tellers").topics(["orders"]).manual_commits();
            let Ok(mut orders) = group.build().await else { continue };
            while !is_closed.load(Ordering::Relaxed) {
                if let Err(error) = make_transfers(&client, number, &mut orders, is_closed).await {
                    eprintln!("teller {number} begins again: {error}");
                }
                orders.rewind();
            }
            // If a member ends without `close`, the others get its partitions after 45 seconds.
            let _ = orders.close().await;
        }
    };
    ringlog_reactor::run(CoreConfig::default(), work).expect("a core starts");
}

async fn make_transfers(
    client: &Client,
    number: u32,
    orders: &mut GroupConsumer,
    is_closed: &AtomicBool,
) -> Result<(), Box<dyn Error>> {
    let id = format!("teller-{number}");
    let mut transaction = client.transaction(&id).timeout(Duration::from_secs(10)).build().await?;
    while !is_closed.load(Ordering::Relaxed) {
        for _ in 0..=random_u64() % AT_ONCE {
            let Ok(order) = timeout(Duration::from_millis(50), orders.next()).await else { break };
            let order = order?.value.unwrap_or_default();
            let [id, from, to, amount] = *std::str::from_utf8(&order)?.split(' ').collect::<Vec<_>>() else {
                return Err("not an order".into());
            };
            for (account, change) in [(from, format!("{id} -{amount}")), (to, format!("{id} {amount}"))] {
                transaction.send("accounts", Record::new(change).key(account.to_owned())).await?;
            }
        }
        transaction.commit_offsets(orders).await?;
        if random_u64().is_multiple_of(50) {
            return Err("it has stopped within a transaction".into());
        }
        transaction.commit().await?;
    }
    Ok(())
}

#[test]
fn a_transfer_is_made_once_whatever_is_killed() {
    let kills = std::env::var("RINGLOG_BANK_KILLS")
        .map_or(ringlog_depth::pick(1, 3), |kills| kills.parse().expect("a number"));
    let mut cluster = Cluster::start_in(folder_on_disk(), None, &[]);
    for topic in ["orders", "accounts"] {
        cluster.run(&["topic", "create", topic, "--partitions", "4", "--replicas", "3"]);
    }
    let order = |id: usize| format!("{id} account-{} account-{} {}\n", id % 17, id % 23, id % 100);
    let (clients, is_closed) = (cluster.clients.clone(), AtomicBool::new(false));
    let orders = kills * ORDERS_PER_KILL;
    let read = thread::scope(|scope| {
        for number in 0..TELLERS {
            let (clients, is_closed) = (&clients, &is_closed);
            scope.spawn(move || run_teller(clients, number, is_closed));
        }
        for kill in 0..kills {
            let new: String = (kill * ORDERS_PER_KILL..(kill + 1) * ORDERS_PER_KILL).map(order).collect();
            run_with_input(&mut cluster.ringlog(&["produce", "orders"]), new.as_bytes()).ok();
            let node = 1 + random_u64() as usize % 3;
            drop(cluster.brokers[node - 1].take());
            thread::sleep(Duration::from_millis(random_u64() % 2_000));
            cluster.brokers[node - 1] = Some(Running::spawn(&mut cluster.serve(node)));
            cluster.wait_until("healthy");
        }
        let read = patiently(|wait| {
            thread::sleep(10 * wait);
            let arguments = ["consume", "accounts", "--committed", "--until-end"];
            let read = run(&mut cluster.ringlog(&arguments)).text().to_owned();
            (read.lines().count() >= 2 * orders).then_some(read)
        });
        is_closed.store(true, Ordering::Relaxed);
        read
    });
    let mut changes: BTreeMap<usize, Vec<i64>> = BTreeMap::new();
    for change in read.expect("all orders are done").lines() {
        let (id, amount) = change.split_once(' ').expect("an id and an amount");
        changes.entry(id.parse().expect("an id")).or_default().push(amount.parse().expect("an amount"));
    }
    assert_eq!(changes.len(), orders, "each order has an effect");
    for (id, changes) in changes {
        let is_whole = changes.len() == 2 && changes.iter().sum::<i64>() == 0;
        assert!(is_whole, "order {id} has changed {changes:?}");
    }
}
