//! Runs a cluster: its brokers begin and end their lives independently of each other, while the same clients
//! use all of them. Then there are single incidents. After that, without faults, every record must be
//! readable, and every replica in sync.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::UpgradeAction;
use ringlog_reactor::{Task, marks, now, sleep, spawn, timeout};
use ringlog_reactor_sim::SimDisk;
use ringlog_replication::levels;

use crate::machines::Scenario;
use crate::members::{Members, end, start};
use crate::random::Rng;
use crate::workloads::{census, connect, operator};
use crate::{faults, incidents};

/// The longest time between two parts of the clients' work.
const WORK_EVERY: Duration = Duration::from_secs(3);
/// How long a broker is down between two lives, at most.
const DOWN_FOR: Duration = Duration::from_secs(10);

/// After the last broker was upgraded, the feature level of the cluster can rise within this time.
const RAISED_WITHIN: Duration = Duration::from_secs(60);
/// How long raising the feature level takes without faults.
const RISES_FOR: Duration = Duration::from_secs(4);

/// Runs the cluster. Returns false if it ended early.
pub async fn run(nodes: &[Rc<Scenario>]) -> bool {
    let first = &nodes[0];
    let mut rng = Rng::new(first.plan.seed ^ 0xC1_0573);
    let lives: Vec<Task<bool>> =
        (0..).zip(nodes).map(|(number, node)| spawn(live(Rc::clone(node), rng.split(number)))).collect();
    (0..first.clients.len()).for_each(|client| first.boot_client(client));
    let working = spawn(work(Rc::clone(first), rng.split(99)));
    let operating = first.plan.operator.then(|| spawn(operate(Rc::clone(first), rng.split(98))));
    let mut is_good = true;
    for life in lives {
        is_good &= life.await;
    }
    drop((working, operating));
    if !is_good {
        return false;
    }
    let mut members = Members::new(nodes);
    let ended = async {
        restore(first).await?;
        raise_level(first, &members).await?;
        incidents::run(&mut members, &mut rng).await?;
        members.healed().await
    };
    if let Err(why) = ended.await {
        return first.refused("after the lives of the brokers, the cluster", &why);
    }
    if !final_checks(&members, &mut rng).await {
        return false;
    }
    let last = incidents::run_last(&members, &mut rng).await;
    last.map_or_else(|why| first.refused("after the final checks, the cluster", &why), |()| true)
}

/// Lets the clients begin new work again and again, so that requests are always in flight when a broker
/// fails.
async fn work(node: Rc<Scenario>, mut rng: Rng) {
    loop {
        sleep(Duration::from_micros(rng.any_magnitude(1_000..WORK_EVERY.as_micros() as u64))).await;
        node.context.begin_life();
    }
}

async fn operate(node: Rc<Scenario>, rng: Rng) {
    let client = connect(&node.context.addresses()).await;
    operator::run(&node.context, &client, node.plan.nodes.len() as u32, rng).await;
}

/// Runs the lives of one broker. Its last life does not end.
async fn live(node: Rc<Scenario>, mut rng: Rng) -> bool {
    node.broker.host().set_clock_rate(node.node_plan().clock_fast_ppm);
    for (number, life) in node.node_plan().lives.iter().enumerate() {
        node.broker.host().set_release(life.is_earlier.then_some(levels::FIRST));
        if !node.kill_starts(life).await || !node.bring_up(&node.broker, life.shards).await {
            return false;
        }
        let faults = faults::begin(&node, rng.split(1));
        sleep(life.length).await;
        marks::note(&format!("the end of a life: {:?} after {} polls", life.end, life.end_polls));
        let ended = node.broker.end(life.end_polls, life.end).await;
        drop(faults);
        faults::stop(&node);
        if let Err(why) = ended
            && !node.plan.disk.may_prevent_a_stop()
        {
            return node.refused("stopping the broker", &why);
        }
        if !node.check(&node.broker).await {
            return false;
        }
        if number == 0 && node.node_plan().loses_disk {
            marks::reached("disk lost");
            node.broker.host().replace_disk(SimDisk::new(rng.next()));
        }
        sleep(Duration::from_micros(rng.any_magnitude(1..DOWN_FOR.as_micros() as u64))).await;
    }
    node.broker.host().set_release(None);
    node.bring_up(&node.broker, rng.within(1..5) as usize).await
}

/// Undoes what the operator has done while brokers failed.
async fn restore(node: &Scenario) -> Result<(), String> {
    if !node.plan.operator {
        return Ok(());
    }
    let client = connect(&node.context.addresses()).await;
    let is_restored = operator::finish(&node.context, &client.admin(), node.plan.nodes.len() as u32).await;
    if is_restored { Ok(()) } else { Err("the cluster does not make the operator's last changes".to_owned()) }
}

/// Completes the upgrade of the cluster, so that the incidents and the checks use the new feature level. In
/// half of the runs, a broker ends while the feature level rises.
async fn raise_level(node: &Scenario, members: &Members) -> Result<(), String> {
    if !node.plan.is_mixed() {
        return Ok(());
    }
    let client = connect(&node.context.addresses()).await;
    let mut rng = Rng::new(node.plan.seed ^ 0x2_15E5);
    if rng.once_in(2) {
        members.healed().await?;
        let patience = Duration::from_micros(rng.within(0..RISES_FOR.as_micros() as u64));
        let _ = timeout(patience, client.admin().upgrade(UpgradeAction::Now)).await;
        let (one, _) = members.choose(&mut rng);
        end(&one, &mut rng).await?;
        start(&one, &mut rng).await?;
    }
    let until = now() + RAISED_WITHIN;
    while let Err(error) = client.admin().upgrade(UpgradeAction::Now).await {
        if now() > until {
            return Err(format!("its level does not rise: {error}"));
        }
        sleep(Duration::from_millis(100)).await;
    }
    marks::reached("cluster upgraded");
    Ok(())
}

async fn final_checks(members: &Members, rng: &mut Rng) -> bool {
    marks::note("the final checks, without faults");
    let (away, others) = members.choose(rng);
    let (node, context) = (&others[0], &others[0].context);
    context.finish();
    if context.in_time("ending all workloads", context.workloads_ended()).await.is_none() {
        return false;
    }
    // A broker may learn of a new topic a little later than the broker that created it.
    census::settle().await;
    if !node.probe().await {
        return false;
    }
    census::settle().await;
    if !node.count(&node.broker, 0).await {
        return false;
    }
    // Without one of the brokers, other replicas lead. They must have the same records.
    if let Err(why) = end(&away, rng).await {
        return away.refused("stopping the broker", &why);
    }
    marks::reached("records counted without one broker");
    if !node.count(&node.broker, 0).await || !node.read_own_topics().await {
        return false;
    }
    let whole = async {
        start(&away, rng).await?;
        members.healed().await
    };
    whole.await.map_or_else(|why| node.refused("starting the last broker", &why), |()| true)
}
