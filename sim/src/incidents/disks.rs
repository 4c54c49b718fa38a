//! Brokers start with the number or the disk of another one, or with an old copy of their own disk. The
//! cluster must refuse these starts, each time, and they must not disturb the others. A broker with an empty
//! disk, or with a copy that cannot be recognized, gets what it lacks from the others.

use std::rc::Rc;
use std::time::Duration;

use ringlog_broker::config::{Begin, ClusterConfig};
use ringlog_reactor::{marks, sleep, spawn};
use ringlog_reactor_sim::SimDisk;

use crate::broker::{Broker, Started};
use crate::machines::Scenario;
use crate::members::{Members, all_started, end, start, start_all};
use crate::plan::Death;
use crate::random::Rng;
use crate::workloads::connect;
use crate::workloads::pulse::Pulse;

/// A start that must be refused has failed within this time.
const REFUSED_WITHIN: Duration = Duration::from_secs(60);

/// A new machine is started with the number of a broker that runs, and with an empty disk or a copy of that
/// broker's. Some of its starts are ended early. If that broker leads the metadata quorum, no other broker
/// refuses the new machine, which then waits.
pub async fn number_twice(members: &mut Members, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose(rng);
    let wrong = members.add_double(node.node, rng);
    if rng.once_in(2) {
        marks::reached("copy of a running broker's disk");
        wrong.broker.host().replace_disk(node.broker.host().disk().copy());
    }
    let pulse = Pulse::begin(&node.context).await?;
    pulse.expect_all_to_run();
    // A fence names the number of a start. So the new machine needs as many starts as the broker has had.
    for _ in 0..rng.within(1..12) {
        let early = Duration::from_millis(rng.any_magnitude(1..15_000));
        refuse(&wrong.broker, "", early, rng).await?;
        marks::reached("number of a running broker refused");
        sleep(Duration::from_millis(rng.any_magnitude(1..5_000))).await;
    }
    pulse.end().await
}

/// Two brokers get each other's disk, and later their own again.
pub async fn swapped(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (one, others) = members.choose(rng);
    let pair = [one, Rc::clone(rng.pick(&others))];
    for node in &pair {
        end(node, rng).await?;
    }
    swap(&pair);
    for _ in 0..rng.within(1..4) {
        for node in &pair {
            refuse(&node.broker, "belongs to node", REFUSED_WITHIN, rng).await?;
        }
    }
    marks::reached("disk of another broker refused");
    swap(&pair);
    all_started(start_all(&pair, rng)).await
}

fn swap([one, other]: &[Rc<Scenario>; 2]) {
    let (one, other) = (one.broker.host(), other.broker.host());
    let disk = one.disk();
    one.replace_disk(other.disk());
    other.replace_disk(disk);
}

/// A broker gets an old copy of its disk, which lacks acknowledged records. In the end it gets its last disk
/// again, or an empty one.
pub async fn old(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, others) = members.choose(rng);
    let host = node.broker.host();
    end(&node, rng).await?;
    let old = host.disk().copy();
    start(&node, rng).await?;
    members.healed().await?;
    if rng.once_in(2) {
        return old_without_newest(&node, &others, old, rng).await;
    }
    let pulse = Pulse::begin(&node.context).await?;
    sleep(Duration::from_millis(rng.any_magnitude(1..5_000))).await;
    end(&node, rng).await?;
    let last = host.disk();
    host.replace_disk(old);
    refuse_old(&node.broker, rng).await?;
    host.replace_disk(if rng.once_in(2) { last } else { SimDisk::new(rng.next()) });
    start(&node, rng).await?;
    pulse.end().await
}

/// A broker gets an old copy of its disk while the brokers with the newest records do not run. The others
/// know only that there was a later start of this disk.
async fn old_without_newest(
    node: &Rc<Scenario>,
    others: &[Rc<Scenario>],
    old: SimDisk,
    rng: &mut Rng,
) -> Result<(), String> {
    let (without, newest) = others.split_at(others.len() / 2);
    for nodes in [without, newest, std::slice::from_ref(node)] {
        for node in nodes {
            end(node, rng).await?;
        }
        sleep(Duration::from_millis(rng.any_magnitude(1..5_000))).await;
    }
    let host = node.broker.host();
    let last = host.disk();
    host.replace_disk(old);
    let mut starts = start_all(without, rng);
    let refused = {
        let (node, mut rng) = (Rc::clone(node), rng.split(2));
        spawn(async move { refuse_old(&node.broker, &mut rng).await })
    };
    sleep(Duration::from_millis(rng.any_magnitude(1_000..20_000))).await;
    marks::reached("old copy of a disk without the newest records");
    starts.extend(start_all(newest, rng));
    refused.await?;
    host.replace_disk(last);
    start(node, rng).await?;
    all_started(starts).await
}

async fn refuse_old(broker: &Broker, rng: &mut Rng) -> Result<(), String> {
    for _ in 0..rng.within(1..5) {
        refuse(broker, "old copy", REFUSED_WITHIN, rng).await?;
        marks::reached("old copy of a disk refused");
        sleep(Duration::from_millis(rng.any_magnitude(1..2_000))).await;
    }
    Ok(())
}

/// A broker gets an empty disk. Later its last disk comes back, in another machine.
pub async fn late(members: &mut Members, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose(rng);
    let pulse = Pulse::begin(&node.context).await?;
    end(&node, rng).await?;
    let last = node.broker.host().disk();
    node.broker.host().replace_disk(SimDisk::new(rng.next()));
    start(&node, rng).await?;
    members.healed().await?;
    pulse.expect_all_to_run();
    let late = members.add_double(node.node, rng);
    late.broker.host().replace_disk(last);
    for _ in 0..rng.within(1..4) {
        refuse(&late.broker, "", REFUSED_WITHIN, rng).await?;
    }
    marks::reached("replaced disk refused");
    pulse.end().await
}

/// A broker gets a copy of its disk that was taken while it ran, so no start is missing in it. The other
/// brokers keep all records meanwhile.
pub async fn running_copy(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose_often_controller(rng).await;
    let pulse = Pulse::begin(&node.context).await?;
    let copy = copy_while_running(&node, rng).await;
    sleep(Duration::from_millis(rng.any_magnitude(1..10_000))).await;
    end(&node, rng).await?;
    node.broker.host().replace_disk(copy);
    marks::reached("copy of a running broker's disk restored");
    start(&node, rng).await?;
    members.healed().await?;
    pulse.end().await
}

/// A copy of the files of a running broker, or a snapshot of its block device.
pub async fn copy_while_running(node: &Scenario, rng: &mut Rng) -> SimDisk {
    sleep(Duration::from_micros(rng.any_magnitude(1..2_000_000))).await;
    let copy = node.broker.host().disk().copy();
    if rng.once_in(2) {
        copy.crash();
    }
    copy
}

/// The first broker gets an empty disk, and starts with a node list that names only itself, like the founder
/// of a cluster. The other brokers connect to it, so it must join them, and not found a second cluster.
pub async fn emptied_founder(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let node = &members.all()[0];
    let pulse = Pulse::begin(&node.context).await?;
    end(node, rng).await?;
    sleep(Duration::from_millis(rng.any_magnitude(1..30_000))).await;
    node.broker.host().replace_disk(SimDisk::new(rng.next()));
    let listen = node.broker.peer_address();
    node.broker.set_cluster(ClusterConfig { node: 1, begin: Begin::With(vec![listen.clone()]), listen });
    start(node, rng).await?;
    marks::reached("founder of a cluster with an empty disk");
    let cluster = connect(&[node.broker.address()]).await.admin().cluster(None).await;
    if cluster.is_ok_and(|cluster| cluster.nodes.len() == 1) {
        return Err("a broker with an empty disk has founded a second cluster".to_owned());
    }
    members.healed().await?;
    pulse.end().await
}

/// Starts a broker that must be refused for this reason. After `patience`, the start is ended.
async fn refuse(broker: &Broker, reason: &str, patience: Duration, rng: &mut Rng) -> Result<(), String> {
    let death = *rng.pick(&[Death::Stop, Death::Kill, Death::PowerOff]);
    match broker.start_within(rng.within(1..5) as usize, patience, death).await {
        Started::Refused(why) if why.contains(reason) => Ok(()),
        Started::Killed if patience < REFUSED_WITHIN => Ok(()),
        other => Err(format!("a wrong start ended so: {other:?}")),
    }
}
