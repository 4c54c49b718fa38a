//! The client library keeps working in all cases in which Kafka's clients do.

use ringlog_client::{Position, Producer, Record};
use ringlog_reactor_sim::{DiskFaults, DiskHang};

use super::*;

const EIO: i32 = 5;

/// Sends records, and checks that each is acknowledged.
async fn send(producer: &Producer, values: Range<i64>) {
    let mut deliveries = Vec::new();
    for value in values {
        deliveries.push(producer.send(Record::new(value.to_string())).await.unwrap());
        sleep(Duration::from_micros(random_u64() % 300)).await;
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
}

async fn fail_the_disk_of_each_kind_of_producer(machines: &Machines) {
    machines.begin_in_sync().await;
    let client = machines.client().await;
    for (round, builder) in (0..).zip([client.producer("orders"), client.producer("orders").name("import")]) {
        let (producer, failed) = (builder.build().await.unwrap(), machines.open().await.leader);
        send(&producer, round * 20..round * 20 + 5).await;
        machines.hosts[&failed].disk().fail_next_write(EIO);
        send(&producer, round * 20 + 5..round * 20 + 20).await;
        machines.restart(failed);
        sleep(Duration::from_secs(5)).await;
        machines.wait_until_sound("orders").await;
    }
    let mut transaction = client.transaction("transfer").build().await.unwrap();
    transaction.send("orders", Record::new("40")).await.unwrap().await.unwrap();
    machines.hosts[&machines.open().await.leader].disk().fail_next_write(EIO);
    transaction.send("orders", Record::new("41")).await.unwrap();
    transaction.commit().await.unwrap();
    let mut consumer =
        client.consumer("orders").from(Position::Begin).read_committed().build().await.unwrap();
    for offset in 0..42 {
        assert_eq!(consumer.next().await.unwrap().unwrap().value, Some(offset.to_string().into()));
    }
}

#[test]
fn producers_go_on_at_the_next_leader_when_a_disk_fails() {
    run(4, &["node retired because its storage failed"], fail_the_disk_of_each_kind_of_producer);
}

async fn fail_a_read(machines: &Machines) {
    machines.begin_in_sync().await;
    let mut open = machines.open().await;
    // The first records leave the memory.
    open.produce_each(0..60, &"y".repeat(100_000)).await;
    sleep(Duration::from_secs(2)).await;
    let client = machines.client().await;
    let disk = machines.hosts[&open.leader].disk();
    disk.set_faults(DiskFaults { read_error: 1, ..DiskFaults::default() });
    let mut consumer = client.consumer("orders").from(Position::Begin).build().await.unwrap();
    sleep(Duration::from_secs(2)).await;
    machines.drain(open.leader, true).await;
    for offset in 0..60 {
        assert_eq!(consumer.next().await.unwrap().map(|record| record.offset), Ok(offset));
    }
}

#[test]
fn a_consumer_goes_on_when_its_leader_cannot_read() {
    run(2, &[], fail_a_read);
}

/// Runs one step of a client that knows only this node.
async fn soon<T>(node: u32, what: &str, step: impl AsyncFnOnce(Client) -> T) -> T {
    let done = timeout(Duration::from_millis(1_500), step(client_at(node).await)).await;
    done.unwrap_or_else(|_| panic!("{what} takes too long"))
}

/// A node has an old state, in which it leads `orders`. All kinds of requests begin there.
async fn begin_at(stale: u32) {
    let admin = client_at(other_than(stale)).await.admin();
    admin.create_topic("later").send().await.unwrap();
    let cluster = soon(stale, "status", async |client| client.admin().cluster(Some("later")).await).await;
    assert!(cluster.unwrap().controller > 0);
    let topics = soon(stale, "a list", async |client| client.admin().topics().await).await.unwrap();
    assert!(topics.iter().any(|topic| topic.name == "later"));
    soon(stale, "a new topic", async |client| client.admin().create_topic("last").send().await)
        .await
        .unwrap();
    for topic in ["orders", "later"] {
        soon(stale, "a record", async |client| {
            send(&client.producer(topic).build().await.unwrap(), 0..1).await
        })
        .await;
        let named = async |client: Client| client.producer(topic).name("import").build().await;
        send(&soon(stale, "a named producer", named).await.unwrap(), 1..2).await;
        let end = async |client: Client| client.admin().offsets(topic, 0, Position::End).await;
        // The start of a named producer has an offset too.
        assert_eq!(soon(stale, "an offset", end).await.unwrap().offset, 3);
    }
    for name in ["a", "b", "c"] {
        let transact = async |client: Client| {
            let mut transaction = client.transaction(name).build().await.unwrap();
            transaction.send("later", Record::new("x")).await.unwrap();
            transaction.commit().await
        };
        soon(stale, "a transaction", transact).await.unwrap();
        let read = async |client: Client| {
            let mut member = client.consumer_group(name).topics(["later"]).build().await.unwrap();
            assert_eq!(member.next().await.unwrap().offset, 0);
            member.close().await
        };
        soon(stale, "a member", read).await.unwrap();
    }
    assert_eq!(
        soon(stale, "all groups", async |client| client.admin().groups().await).await.unwrap().len(),
        4
    );
}

/// Begins a cluster whose groups have a topic, and whose transactions have none yet. Returns the leader of
/// `orders`.
async fn begin_with_a_group(machines: &Machines) -> u32 {
    machines.begin_in_sync().await;
    machines.client().await.admin().set_group_offsets("first", [(("orders".into(), 0), 0)]).await.unwrap();
    machines.open().await.leader
}

async fn begin_at_a_node_that_is_cut_off(machines: &Machines) {
    let stale = begin_with_a_group(machines).await;
    machines.cut_off(stale, true);
    sleep(Duration::from_secs(6)).await;
    begin_at(stale).await;
}

#[test]
fn clients_leave_a_first_node_that_is_cut_off() {
    run(6, &["node with an old state passed over"], begin_at_a_node_that_is_cut_off);
}

#[test]
fn clients_leave_a_first_node_whose_disk_hangs() {
    run(4, &["node with an old state passed over"], async |machines| {
        let stale = begin_with_a_group(machines).await;
        machines.hosts[&stale].hang_disk(DiskHang::All);
        // A write begins, and does not end.
        client_at(other_than(stale)).await.admin().create_topic("between").send().await.ok();
        sleep(Duration::from_secs(8)).await;
        begin_at(stale).await;
    });
}

async fn restart_all_under_clients(machines: &Machines) {
    machines.begin_in_sync().await;
    let client = machines.client().await;
    let mut transaction = client.transaction("transfer").build().await.unwrap();
    send(&client.producer("orders").build().await.unwrap(), 0..1).await;
    let join = async |name| client.consumer_group(name).topics(["orders"]).build().await.unwrap();
    let (mut waiting, mut committing) = (join("waiting").await, join("committing").await);
    committing.next().await.unwrap();
    sleep(Duration::from_secs(6)).await;
    machines.kill_all();
    // This member has to ask for its offsets again.
    waiting.rewind();
    let read = spawn(async move { waiting.next().await.map(|record| record.offset) });
    let committed = spawn(async move { committing.commit().await });
    let transacted = spawn(async move {
        transaction.send("orders", Record::new("x")).await?;
        transaction.commit().await
    });
    sleep(Duration::from_secs(25)).await;
    machines.start_all();
    assert_eq!((read.await, committed.await, transacted.await), (Ok(0), Ok(true), Ok(())));
}

#[test]
fn members_and_transactions_wait_for_a_restart_of_all_nodes() {
    run(3, &[], restart_all_under_clients);
}

async fn join_without_a_leader(machines: &Machines) {
    begin_with_a_group(machines).await;
    machines.create_on("single", 3, ("1", "1")).await;
    let client = machines.client().await;
    let producer = client.producer("single").build().await.unwrap();
    for partition in 0..3 {
        producer.send(Record::new("x").partition(partition)).await.unwrap().await.unwrap();
    }
    machines.kill(3);
    sleep(Duration::from_secs(6)).await;
    let mut member = client.consumer_group("billing").topics(["single"]).build().await.unwrap();
    for _ in 0..2 {
        member.next().await.unwrap();
    }
    machines.start(3);
    assert_eq!(member.next().await.unwrap().offset, 0);
}

#[test]
fn a_member_reads_the_partitions_that_have_a_leader() {
    run(2, &[], join_without_a_leader);
}

#[test]
fn a_consumer_from_the_end_skips_nothing_of_a_partition_that_had_no_leader() {
    run(1, &["end of a partition not known"], async |machines| {
        begin_with_a_group(machines).await;
        machines.create_on("single", 3, ("1", "1")).await;
        machines.kill(3);
        sleep(Duration::from_secs(6)).await;
        let client = machines.client().await;
        let member = client.consumer_group("billing").topics(["single"]).from(Position::End);
        assert!(member.build().await.unwrap_err().is_retryable());
        let producer = client.producer("single").build().await.unwrap();
        let mut consumer = client.consumer("single").build().await.unwrap();
        for partition in 0..3 {
            producer.send(Record::new("x").partition(partition)).await.unwrap();
        }
        machines.start(3);
        for _ in 0..3 {
            assert_eq!(consumer.next().await.unwrap().unwrap().offset, 0);
        }
    });
}

async fn refuse_a_new_topic_on_one_disk(machines: &Machines) {
    machines.begin_in_sync().await;
    machines.leave(1, 0);
    client_at(2).await.admin().create_topic("new").partitions(3).send().await.unwrap();
    machines.wait_until("new", |_| true).await;
    for partition in 0..3 {
        let open = Open { topic: "new".into(), partition };
        let refused = connect(1).await.try_ask::<_, Opened>(Kind::Open, 0, &open).await.unwrap_err();
        assert!(refused.retryable, "{refused:?}");
    }
    let producer = client_at(1).await.producer("new").build().await.unwrap();
    let mut deliveries = Vec::new();
    for partition in 0..3 {
        deliveries.push(producer.send(Record::new("x").partition(partition)).await.unwrap());
    }
    sleep(Duration::from_secs(5)).await;
    machines.leave(1, 1 << 30);
    for delivery in deliveries {
        assert_eq!(delivery.await.map(|acked| acked.offset), Ok(0));
    }
}

#[test]
fn a_node_that_cannot_create_a_topic_does_not_deny_it() {
    run(2, &[], refuse_a_new_topic_on_one_disk);
}
