//! Draws the plan of a run from its seed. The same seed always gives the same plan.

use std::time::Duration;

use clap::ValueEnum;
use ringlog_client::{Ack, Compression};

use crate::plan::{
    ConsumerPlan, Death, DiskPlan, Incident, KilledStart, LARGEST_VALUE, LifePlan, NetworkPlan, NodePlan,
    Plan, ProducerPlan, ROOMY_JOURNAL_FILE_BYTES, SicknessPlan, Sizes, TopicPlan,
};
use crate::plans::small;
use crate::plans::themes;
use crate::random::Rng;

/// Draws the plan of a seed.
pub fn draw(seed: u64) -> Plan {
    let mut plan = draw_sound(seed);
    let mut on_small_disk = Rng::new(seed ^ 0x5_D15C);
    let is_small = on_small_disk.once_in(8);
    if !is_small {
        themes::set(&mut plan, &mut Rng::new(seed ^ 0xB_0517));
    }
    if plan.disk.full {
        // With a large journal, most records would need no new space on the disk.
        (plan.sizes.journal_file_bytes, plan.sizes.journal_files) = (16 << 10, 2);
    }
    let mut rng = Rng::new(seed ^ 0xDE_5C21);
    if rng.once_in(4) {
        plan.sizes.open_files = Some(rng.any_magnitude(1..30) as usize - 1);
        plan.disk.no_descriptors = rng.once_in(2);
    }
    if is_small {
        small::make(&mut plan, &mut on_small_disk);
        return plan;
    }
    let mut rng = Rng::new(seed ^ 0xDA_3A6E);
    if rng.once_in(6) {
        plan.damage = Some(themes::damage(&mut rng));
        plan.disk = DiskPlan::default();
        plan.lives_mut().for_each(|life| life.killed_starts.clear());
    }
    let mut rng = Rng::new(seed ^ 0x5E_7E4A);
    if rng.once_in(14) {
        let nodes = if rng.once_in(4) { 5 } else { 3 };
        add_nodes(&mut plan, nodes, &mut rng);
    }
    let mut rng = Rng::new(seed ^ 0x1E_7E15);
    if plan.nodes.len() > 1 && rng.once_in(2) {
        plan.lives_mut().for_each(|life| life.is_earlier = rng.once_in(2));
        // Otherwise the cluster could begin with the newest feature level, and refuse the later lives.
        plan.nodes[0].lives[0].is_earlier = true;
    }
    // Kafka clients name topics without their ids, so another topic must not get the same name.
    let mut rng = Rng::new(seed ^ 0x6_4AF6A);
    plan.kafka_clients = !plan.admin && plan.damage.is_none() && rng.once_in(2);
    plan.compaction = plan.damage.is_none() && rng.once_in(3);
    // Kafka clients never pause for long, and this incident takes up to ten minutes.
    plan.kafka_clients &= !plan.incidents.contains(&Incident::SlowDisk);
    // A disk with corruption may lose the records of the services, or the offsets of their group.
    let may_have_services = plan.damage.is_none() && !plan.incidents.contains(&Incident::SlowDisk);
    plan.services = may_have_services && Rng::new(seed ^ 0x5E_271CE).once_in(4);
    // Earlier releases have no ACLs. And a start must be able to write and read the file with a password.
    let has_earlier = plan.lives_mut().any(|life| life.is_earlier);
    let may_have_acls = plan.services && !has_earlier && !plan.disk.full && !plan.disk.no_descriptors;
    plan.acls = may_have_acls && Rng::new(seed ^ 0xAC_15).once_in(2);
    // A flipped bit in a certificate would end the start.
    plan.logins = plan.acls && plan.damage.is_none() && Rng::new(seed ^ 0x7_15).once_in(2);
    // After a jump of the clock, a delayed record may wait for hours. Earlier releases have no queues.
    let may_have_queue = may_have_services && !plan.acls && !plan.clock_jumps && !has_earlier;
    let mut rng = Rng::new(seed ^ 0x9_0E0E);
    plan.queue = (may_have_queue && rng.once_in(3)).then(|| rng.once_in(2));
    let mut rng = Rng::new(seed ^ 0x64_C02E5);
    if plan.nodes.len() == 1 && plan.sizes.open_files.is_none() && rng.once_in(60) {
        plan.lives_mut().for_each(|life| life.shards = *rng.pick(&[life.shards, 16, 16, 64]));
    }
    fit_journals(&mut plan);
    plan
}

/// Draws a plan whose only fault is this incident, on a cluster with one topic.
pub fn draw_bare(seed: u64, incident: Incident) -> Plan {
    let (mut plan, mut rng) = (draw_sound(seed), Rng::new(seed ^ 0xBA_4E));
    add_nodes(&mut plan, if rng.once_in(4) { 5 } else { 3 }, &mut rng);
    for node in &mut plan.nodes {
        (node.lives, node.loses_disk) = (Vec::new(), false);
    }
    plan.topics.truncate(1);
    plan.producers.truncate(1);
    (plan.operator, plan.malformed_clients, plan.clock_jumps) = (false, false, false);
    (plan.disk, plan.incidents) = (DiskPlan::default(), vec![incident]);
    fit_journals(&mut plan);
    plan
}

/// Sets the journal size for `FullJournals`, in which brokers must start without the help of an operator.
fn fit_journals(plan: &mut Plan) {
    if plan.incidents.contains(&Incident::FullJournals) {
        (plan.sizes.journal_file_bytes, plan.sizes.journal_files) = (ROOMY_JOURNAL_FILE_BYTES, 2);
    }
}

/// Makes the broker a cluster, whose brokers begin and end their lives independently of each other. The run
/// has less work, so that it takes little longer than a run with one broker.
fn add_nodes(plan: &mut Plan, nodes: usize, rng: &mut Rng) {
    plan.clients = 1;
    plan.producers.truncate(2);
    plan.consumers.truncate(1);
    for producer in &mut plan.producers {
        producer.records = producer.records.min(60);
    }
    // Pauses give a leader that does not notice that another one was elected.
    plan.pauses = rng.once_in(3);
    plan.network.cuts |= rng.once_in(3);
    for topic in &mut plan.topics {
        (topic.retention_bytes, topic.retention_ms) = (None, None);
    }
    // These clients use a single broker.
    (plan.wire_clients, plan.admin) = (false, false);
    plan.damage = None;
    plan.nodes = (0..nodes).map(|_| node_of_cluster(rng)).collect();
    plan.operator = rng.once_in(2);
    plan.disk = if rng.once_in(2) { disk(rng) } else { DiskPlan::default() };
    // An operator may leave a topic only one replica, and a failing disk may lose another one.
    if !plan.operator && !plan.disk.may_fail() && rng.once_in(2) {
        plan.nodes[rng.within(0..nodes as u64) as usize].loses_disk = true;
        // Records that are only in the memory of the other brokers are lost if those are killed then.
        plan.topics.iter_mut().for_each(|topic| topic.volatile = false);
    }
    plan.names = rng.once_in(2);
    // Some plans have no incident, because an incident takes as long as all lives together.
    if !rng.once_in(4) {
        plan.incidents = vec![*rng.pick(Incident::value_variants())];
    }
    if rng.once_in(2) {
        plan.sickness = SicknessPlan {
            hung_disk: rng.once_in(2),
            slow_disk: rng.once_in(3),
            bottlenecks: rng.once_in(2),
            starved: rng.once_in(3),
        };
    }
}

fn node_of_cluster(rng: &mut Rng) -> NodePlan {
    let lives = (0..rng.within(1..4)).map(|_| life_in_cluster(rng)).collect();
    NodePlan { lives, clock_fast_ppm: rng.within(0..401) as i64 - 200, loses_disk: false }
}

fn life_in_cluster(rng: &mut Rng) -> LifePlan {
    LifePlan { length: Duration::from_millis(rng.within(500..15_000)), ..life(rng) }
}

fn draw_sound(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x51A1_51A1);
    let lives = rng.within(2..6);
    let large = rng.once_in(3);
    let faults_of_disk = rng.once_in(3);
    let faults_of_network = rng.once_in(2);
    Plan {
        seed,
        sizes: sizes(&mut rng),
        topics: (0..rng.within(1..4)).map(|_| topic(&mut rng)).collect(),
        nodes: vec![NodePlan {
            lives: (0..lives).map(|_| life(&mut rng)).collect(),
            clock_fast_ppm: 0,
            loses_disk: false,
        }],
        names: false,
        incidents: Vec::new(),
        producers: (0..rng.within(1..6)).map(|_| producer(&mut rng, large)).collect(),
        consumers: (0..rng.within(1..4)).map(|_| consumer(&mut rng)).collect(),
        admin: rng.once_in(2),
        topic_changes: 1,
        operator: false,
        malformed_clients: rng.once_in(4),
        wire_clients: rng.once_in(2),
        kafka_clients: false,
        compaction: false,
        services: false,
        queue: None,
        acls: false,
        logins: false,
        clients: rng.within(1..3) as usize,
        kill_clients: rng.once_in(6),
        network: if faults_of_network { network(&mut rng) } else { NetworkPlan::default() },
        disk: if faults_of_disk { disk(&mut rng) } else { DiskPlan::default() },
        sickness: SicknessPlan::default(),
        damage: None,
        pauses: rng.once_in(6),
        clock_jumps: rng.once_in(6),
    }
}

fn sizes(rng: &mut Rng) -> Sizes {
    Sizes {
        journal_file_bytes: *rng.pick(&[16, 32, 64, 128, 512]) << 10,
        journal_files: rng.within(2..5) as u32,
        tail_bytes: *rng.pick(&[2, 2, 4]) << 20,
        direct_write_bytes: *rng.pick(&[2 << 10, 8 << 10, 32 << 10, 256 << 10]),
        open_files: None,
    }
}

fn topic(rng: &mut Rng) -> TopicPlan {
    TopicPlan {
        partitions: rng.within(1..5) as u32,
        volatile: rng.once_in(4),
        segment_bytes: *rng.pick(&[16, 16, 32, 64, 256]) << 10,
        brokers_time: rng.once_in(4),
        retention_bytes: rng.once_in(5).then(|| *rng.pick(&[16, 64, 128]) << 10),
        retention_ms: rng.once_in(5).then(|| rng.any_magnitude(500..60_000)),
    }
}

fn life(rng: &mut Rng) -> LifePlan {
    let killed = if rng.once_in(3) { rng.within(1..4) } else { 0 };
    let length = match rng.once_in(8) {
        // Long enough for retention, keep-alives and idle checkpoints.
        true => Duration::from_secs(rng.within(31..75)),
        false => Duration::from_micros(rng.any_magnitude(1_000..3_000_000)),
    };
    LifePlan {
        shards: rng.within(1..5) as usize,
        is_earlier: false,
        counted: rng.within(0..3) > 0,
        killed_starts: (0..killed).map(|_| killed_start(rng)).collect(),
        length,
        acks: None,
        end: death(rng, 4),
        end_polls: rng.any_magnitude(1..5_000),
    }
}

fn killed_start(rng: &mut Rng) -> KilledStart {
    let anywhere = rng.once_in(3);
    KilledStart {
        changes: (!anywhere).then(|| rng.any_magnitude(1..60)),
        polls: rng.any_magnitude(if anywhere { 5..3_000 } else { 1..30 }),
        death: death(rng, 0),
        faults: rng.once_in(2),
    }
}

/// Draws how a life ends: a normal stop in one of `stops` cases, and never if `stops` is 0.
fn death(rng: &mut Rng, stops: u64) -> Death {
    if stops > 0 && rng.once_in(stops) {
        return Death::Stop;
    }
    if rng.once_in(3) { Death::Kill } else { Death::PowerOff }
}

fn producer(rng: &mut Rng, large: bool) -> ProducerPlan {
    let largest = if large { 100 << 10 } else { 4 << 10 };
    let value_bytes = match large && rng.once_in(6) {
        true => rng.within(LARGEST_VALUE / 2..LARGEST_VALUE + 1),
        false => rng.any_magnitude(21..largest),
    };
    ProducerPlan {
        ack: *rng.pick(&[Ack::Disk, Ack::Disk, Ack::Disk, Ack::Memory, Ack::None]),
        linger: Duration::from_micros(*rng.pick(&[0, 0, 500, 5_000])),
        batch_bytes: *rng.pick(&[200, 2 << 10, 16 << 10, 64 << 10]),
        compression: *rng.pick(&[
            Compression::None,
            Compression::None,
            Compression::Lz4,
            Compression::Zstd,
            Compression::Snappy,
            Compression::Gzip,
        ]),
        in_flight: *rng.pick(&[1, 2, 5, 5]),
        buffer_bytes: *rng.pick(&[1 << 10, 64 << 10, 32 << 20]),
        // Limits the bytes of a run.
        records: rng.any_magnitude(10..400).min((2 << 20) / value_bytes).max(3),
        least_bytes: 0,
        value_bytes,
        pause: Duration::from_micros(*rng.pick(&[0, 100, 2_000, 50_000])),
        burst: rng.any_magnitude(1..50),
    }
}

fn consumer(rng: &mut Rng) -> ConsumerPlan {
    ConsumerPlan {
        prefetch_bytes: *rng.pick(&[1, 16 << 10, 1 << 20]),
        pause: Duration::from_micros(*rng.pick(&[0, 0, 100, 5_000])),
        records: rng.any_magnitude(5..500),
    }
}

fn network(rng: &mut Rng) -> NetworkPlan {
    let delay = rng.once_in(2).then(|| {
        let least = Duration::from_micros(rng.any_magnitude(20..5_000));
        (least, Duration::from_micros(rng.any_magnitude(20..50_000)))
    });
    NetworkPlan {
        delay,
        reset_one_in: if rng.once_in(2) { rng.any_magnitude(50..2_000) } else { 0 },
        cuts: rng.once_in(2),
        half_closes: rng.once_in(4),
    }
}

fn disk(rng: &mut Rng) -> DiskPlan {
    let now_and_then = |rng: &mut Rng| {
        if rng.once_in(3) { rng.any_magnitude(50..2_000) } else { 0 }
    };
    DiskPlan {
        read_error: now_and_then(rng),
        write_error: now_and_then(rng),
        sync_error: now_and_then(rng),
        stall: now_and_then(rng),
        stall_for: Duration::from_micros(rng.any_magnitude(1_000..3_000_000)),
        short_write: now_and_then(rng),
        short_read: now_and_then(rng),
        full: rng.once_in(2),
        no_descriptors: false,
        capacity_bytes: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_gives_the_same_plan_and_another_seed_another() {
        assert_eq!(draw(5).to_string(), draw(5).to_string());
        assert_ne!(draw(5).to_string(), draw(6).to_string());
    }

    #[test]
    fn every_fault_is_on_in_some_of_fifty_seeds_and_off_in_some() {
        let plans: Vec<Plan> = (1..51).map(draw).collect();
        let both = |is_on: fn(&Plan) -> bool| plans.iter().any(is_on) && !plans.iter().all(is_on);
        assert!(both(|plan| plan.network.reset_one_in > 0));
        assert!((1..201).map(draw).any(|plan| plan.is_mixed()));
        assert!(both(|plan| plan.network.cuts));
        assert!(both(|plan| plan.disk.full));
        assert!(both(|plan| plan.disk.sync_error > 0));
        assert!(both(|plan| plan.pauses) && both(|plan| plan.clock_jumps) && both(|plan| plan.kill_clients));
        assert!(both(|plan| plan.nodes[0].lives.iter().any(|life| !life.killed_starts.is_empty())));
    }

    #[test]
    fn some_runs_have_three_or_five_brokers() {
        let count = |nodes| (1..1001).map(draw).filter(|plan| plan.nodes.len() == nodes).count();
        let (one, three, five) = (count(1), count(3), count(5));
        assert!(three > 20 && five > 5 && one + three + five == 1000, "{one} {three} {five}");
    }
}
