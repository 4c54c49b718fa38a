//! A broker sends heartbeats, but cannot do its work: its disk hangs, is slow or has lost the data directory,
//! its records do not reach the others, or it gets little CPU time. Clients must soon continue with the other
//! brokers, and a broker that can work must keep its partitions.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{ClusterNode, Record};
use ringlog_reactor::{marks, sleep, timeout};
use ringlog_reactor_sim::{Bottleneck, DiskHang};

use crate::broker::DATA_DIR;
use crate::machines::Scenario;
use crate::members::{Members, all_started, start, start_all};
use crate::plan::Death;
use crate::random::Rng;
use crate::sickness::{LARGEST_PACKET, some_bottleneck};
use crate::workloads::connect;
use crate::workloads::leaders::Leaders;
use crate::workloads::pulse::{Demand, Pulse};

/// What clients demand while one broker is sick. Each record needs large packets.
const SICK: Demand = Demand { within: Duration::from_secs(5), value_bytes: 2 * LARGEST_PACKET };
/// The limit for a slow link is higher, because a leader whose followers still make progress stays leader for
/// longer.
const SLOW_LINK: Demand = Demand { within: Duration::from_secs(15), ..SICK };
/// What clients demand while brokers are slow, and no other broker could do better.
const SLOW: Demand = Demand { within: Duration::from_secs(30), value_bytes: 0 };
/// The pause before an incident, because the time limits hold for one fault at a time. A leader does not hand
/// over to a broker that has returned within this time.
const SETTLED_AFTER: Duration = Duration::from_secs(5);
/// Within this time, the cluster knows that a broker has lost its data directory, or lacks a replica.
const NOTICED_WITHIN: Duration = Duration::from_secs(10);

/// The operations of one disk hang, for up to minutes. An operator may restart the broker meanwhile.
pub async fn hung_disk(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose_often_controller(rng).await;
    let pulse = begin(&node, SICK, rng).await?;
    let host = node.broker.host();
    host.hang_disk(*rng.pick(&[DiskHang::All, DiskHang::Writes]));
    marks::reached("disk hung for long");
    sleep(Duration::from_millis(rng.any_magnitude(4_000..200_000))).await;
    let mut starts = Vec::new();
    if rng.once_in(4) {
        node.broker.end(0, Death::Kill).await?;
        starts = start_all(std::slice::from_ref(&node), rng);
        sleep(Duration::from_millis(rng.any_magnitude(1_000..20_000))).await;
    }
    host.release_disk();
    all_started(starts).await?;
    members.healed().await?;
    pulse.end().await
}

/// Each commit of one broker, or of all, takes a second, for up to ten minutes. A partition may get another
/// leader, but only once.
pub async fn slow_disk(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose_often_controller(rng).await;
    let slow = if rng.once_in(4) { members.all().to_vec() } else { vec![Rc::clone(&node)] };
    let before = Leaders::when_balanced(&node.context).await?;
    let pulse = begin(&node, SLOW, rng).await?;
    slow.iter().for_each(|node| node.broker.host().slow_disk(Duration::from_secs(1)));
    marks::reached("disk slow for long");
    let seconds = if rng.once_in(10) { 600 } else { rng.within(70..130) };
    sleep(Duration::from_secs(seconds)).await;
    before.changed_at_most(&node.context, |_| 1).await?;
    slow.iter().for_each(|node| node.broker.host().slow_disk(Duration::ZERO));
    pulse.end().await
}

/// Links between a broker and others lose large packets or are slow, in one direction. Heartbeats pass.
pub async fn bottleneck(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, mut others) = members.choose_often_controller(rng).await;
    if rng.once_in(4) {
        others.truncate(1);
    }
    let bottleneck = some_bottleneck(rng);
    let (network, here, is_inward) = (node.world.network(), node.broker.host().ip(), rng.once_in(4));
    let set = |bottleneck| {
        for there in others.iter().map(|other| other.broker.host().ip()) {
            let (from, to) = if is_inward { (there, here) } else { (here, there) };
            network.set_bottleneck(from, to, bottleneck);
        }
    };
    let is_slow = matches!(bottleneck, Bottleneck::BytesPerSecond(_));
    let pulse = begin(&node, if is_slow { SLOW_LINK } else { SICK }, rng).await?;
    set(Some(bottleneck));
    marks::reached("link with a bottleneck for long");
    // The longest time includes two attempts to give partitions back to their preferred leaders.
    sleep(Duration::from_millis(rng.any_magnitude(6_000..80_000))).await;
    set(None);
    pulse.end().await
}

/// One broker runs only in short slices, or all do at the same times, as on one overloaded machine. A broker
/// must not mistake its own pauses for the silence of other brokers. So only a broker that is paused while
/// the others run may lose its partitions.
pub async fn starved(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose_often_controller(rng).await;
    let is_alone = rng.once_in(2);
    let starved = if is_alone { vec![Rc::clone(&node)] } else { members.all().to_vec() };
    let before = Leaders::when_balanced(&node.context).await?;
    let pulse = begin(&node, SLOW, rng).await?;
    marks::reached("broker starved for long");
    for _ in 0..rng.within(2..8) {
        let slice = Duration::from_millis(rng.any_magnitude(50..1_000));
        // Most pauses are near the time after which a broker is fenced, or the quorum elects.
        let usual = if is_alone { 1_000..2_000 } else { 2_000..4_000 };
        let pause = if rng.once_in(3) { rng.within(200..4_000) } else { rng.within(usual) };
        let pause = Duration::from_millis(pause);
        starved.iter().for_each(|node| node.broker.host().starve(slice, pause));
        sleep((slice + pause) * rng.within(1..4) as u32).await;
    }
    starved.iter().for_each(|node| node.broker.host().stop_starving());
    pulse.end().await?;
    let may_change = |leader| if is_alone && leader == node.node + 1 { i32::MAX } else { 0 };
    before.changed_at_most(&node.context, may_change).await
}

/// The data directory of a running broker is removed. Its open files still take writes, which no later start
/// finds. So it must stop serving. After its next start, it gets everything from the others.
pub async fn removed_directory(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, others) = members.choose_often_controller(rng).await;
    let admin = connect(&[others[0].broker.address()]).await.admin();
    // With records, the next checkpoint fails soon. An idle broker must check that its directory exists.
    let pulse = if rng.once_in(2) { Some(begin(&node, SICK, rng).await?) } else { None };
    sleep(SETTLED_AFTER).await;
    assert!(node.broker.host().disk().remove_all(DATA_DIR), "a running broker has a data directory");
    marks::reached("data directory removed");
    let is_fenced = |known: &ClusterNode| known.node == node.node + 1 && !known.is_running;
    let noticed = async {
        while !admin.cluster(None).await.is_ok_and(|cluster| cluster.nodes.iter().any(is_fenced)) {
            sleep(Duration::from_millis(200)).await;
        }
    };
    if timeout(NOTICED_WITHIN, noticed).await.is_err() {
        return Err(format!("broker {} has no data directory, and counts as running", node.node + 1));
    }
    sleep(Duration::from_millis(rng.any_magnitude(1..30_000))).await;
    node.broker.end(rng.any_magnitude(1..2_000), *rng.pick(&[Death::Kill, Death::PowerOff])).await?;
    start(&node, rng).await?;
    match pulse {
        Some(pulse) => pulse.end().await,
        None => Ok(()),
    }
}

/// A broker cannot create files, while a topic is created that has a partition for each broker. The others
/// must lead them all. The topic is not in the history, so it is deleted again.
pub async fn no_inodes(members: &Members, rng: &mut Rng) -> Result<(), String> {
    const TOPIC: &str = "without-inodes";
    let (node, others) = members.choose_often_controller(rng).await;
    let client = connect(&[others[0].broker.address()]).await;
    let partitions = members.all().len() as u32;
    node.broker.host().disk().set_no_inodes(true);
    marks::reached("topic made without inodes");
    let create = client.admin().create_topic(TOPIC).partitions(partitions);
    create.send().await.map_err(|error| format!("a topic cannot be created: {error}"))?;
    let producer = client.producer(TOPIC).delivery_timeout(NOTICED_WITHIN).build().await;
    let producer = producer.map_err(|error| format!("a new topic cannot be opened: {error}"))?;
    for partition in 0..partitions {
        let record = Record::new("value").partition(partition);
        let delivery = producer.send(record).await.map_err(|error| error.to_string())?;
        delivery
            .await
            .map_err(|error| format!("partition {partition} of a new topic takes nothing: {error}"))?;
    }
    node.broker.host().disk().set_no_inodes(false);
    members.healed().await?;
    client.admin().delete_topic(TOPIC).await.map_err(|error| error.to_string())
}

/// Starts a `Pulse` client, and waits a little, so that its records may be in any state when the fault
/// begins.
async fn begin(node: &Scenario, demand: Demand, rng: &mut Rng) -> Result<Pulse, String> {
    sleep(SETTLED_AFTER).await;
    let pulse = Pulse::demanding(&node.context, demand).await?;
    sleep(Duration::from_micros(rng.any_magnitude(1..1_000_000))).await;
    Ok(pulse)
}
