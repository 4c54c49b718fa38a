//! Runs a scenario from the first start to the last check: the lives of a broker, and the work of its
//! clients.

use std::rc::Rc;

use ringlog_client::{Ack, Client, Record};
use ringlog_reactor::{marks, spawn, timeout, wall_clock_ms};

use crate::broker::{Broker, Started};
use crate::history::{Event, Outcome, Trust};
use crate::machines::Scenario;
use crate::plan::{Death, KilledStart, LifePlan, TopicPlan};
use crate::random::Rng;
use crate::record::{self, RecordId, Stamp};
use crate::workloads::census::{self, Counted};
use crate::workloads::queues::Crew;
use crate::workloads::services::Services;
use crate::workloads::{
    admin, compaction, connect, connect_as, consumer, dump, kafka, malformed_client, producer, transactions,
    wire,
};
use crate::{check, faults, secured, segments};

impl Scenario {
    /// Runs the scenario of a single broker. Returns false if it ended early.
    pub async fn run(self: Rc<Self>) -> bool {
        let mut rng = Rng::new(self.plan.seed ^ 0x9_1A7);
        self.broker.host().set_clock_rate(self.node_plan().clock_fast_ppm);
        let disk = self.broker.host().disk();
        let _watching = self
            .plan
            .topics
            .iter()
            .any(TopicPlan::retains)
            .then(|| spawn(segments::watch(Rc::clone(&self.context), disk, self.plan.clock_jumps)));
        for (number, life) in self.node_plan().lives.iter().enumerate() {
            if !self.live(number, life, &mut rng).await {
                return false;
            }
        }
        self.final_checks(&mut rng).await
    }

    /// Runs one life of the broker. Returns false if the run cannot continue.
    async fn live(self: &Rc<Self>, number: usize, life: &LifePlan, rng: &mut Rng) -> bool {
        if !self.kill_starts(life).await || !self.bring_up(&self.broker, life.shards).await {
            return false;
        }
        if number == 0 {
            (0..self.clients.len()).for_each(|client| self.boot_client(client));
        } else if life.counted && !self.count(&self.broker, 0).await {
            return false;
        }
        self.context.begin_life();
        let faults = faults::begin(self, rng.split(number as u64));
        // The life ends after its length or after its acknowledgements, whichever is first.
        let _ = timeout(life.length, self.context.acknowledged(life.acks.unwrap_or(u64::MAX))).await;
        if !self.plan.clock_jumps {
            self.context
                .saw(Event::Remaining(segments::remaining(&self.context, &self.broker.host().disk())));
        }
        marks::note(&format!("the end of a life: {:?} after {} polls", life.end, life.end_polls));
        let ended = self.broker.end(life.end_polls, life.end).await;
        drop(faults);
        faults::stop(self);
        faults::rot(self, rng);
        match ended {
            Err(why) if !self.plan.disk.may_prevent_a_stop() => self.refused("stopping the broker", &why),
            _ => self.check(&self.broker).await,
        }
    }

    /// Starts the broker and kills it, as often as the plan says. Returns false if a start failed by itself.
    pub async fn kill_starts(&self, life: &LifePlan) -> bool {
        for killed in &life.killed_starts {
            marks::note(&format!("a start of {} shards, {killed:?}", life.shards));
            if killed.faults {
                faults::begin_on_disk(self);
            }
            let started = self.broker.start_and_kill(life.shards, killed).await;
            faults::stop(self);
            self.context.is_down(false);
            match started {
                Started::Refused(_) if killed.faults && self.plan.disk.may_fail() => {
                    marks::reached("start refused by a failing disk");
                }
                Started::Refused(why) => return self.refused("starting the broker", &why),
                Started::Up | Started::Killed => {}
            }
        }
        true
    }

    /// Checks the data directory after a life. On a reliable disk there must be no corruption, however the
    /// life ended.
    pub async fn check(&self, broker: &Broker) -> bool {
        match broker.check().await {
            Err(why) if self.plan.trust() == Trust::Sound => self.refused("checking the data folder", &why),
            _ => true,
        }
    }

    /// Starts the broker without faults.
    pub async fn bring_up(&self, broker: &Broker, shards: usize) -> bool {
        marks::note(&format!("a start of {shards} shards"));
        match broker.start(shards).await {
            Started::Up => true,
            Started::Refused(why) => self.refused("starting the broker", &why),
            // A panic is reported separately.
            Started::Killed => self.refused("starting the broker", "the process ended"),
        }
    }

    pub fn refused(&self, what: &str, why: &str) -> bool {
        let seen = format!("{what} without faults failed: {why}");
        let damaged = self.plan.damage.is_some();
        self.context.saw(if damaged { Event::Named(seen) } else { Event::Refused(seen) });
        false
    }

    /// Takes a census, without faults.
    pub async fn count(&self, broker: &Broker, copy: u32) -> bool {
        // A copy is not one of the brokers that the clients know.
        let addresses = if copy == 0 { self.context.addresses() } else { vec![broker.address()] };
        let Some(client) = self.context.in_time("connecting", connect(&addresses)).await else {
            return false;
        };
        match census::take(&self.context, &client, &broker.host().disk(), copy).await {
            // The run ends at the first violation, so that its last events show the cause.
            Counted::All => !check::is_broken(&self.context.history().borrow()),
            Counted::Not(why) => self.refused("reading all records", why),
        }
    }

    /// Records all batches as they are stored on a copy of the disk.
    async fn dump(&self, broker: &Broker, copy: u32) -> bool {
        match self.context.in_time("dumping a copy", dump::take(&self.context, broker.address(), copy)).await
        {
            Some(Ok(())) => true,
            Some(Err(error)) => self.refused("dumping a copy", &error.to_string()),
            None => false,
        }
    }

    /// Starts a client's machine with its part of the workloads.
    pub fn boot_client(&self, number: usize) {
        let (context, plan) = (Rc::clone(&self.context), Rc::clone(&self.plan));
        let mut rng = Rng::new(plan.seed ^ ringlog_reactor::random_u64());
        let (machines, machine) = (self.clients.len(), number);
        self.clients[number].start(move || async move {
            let builder = if plan.logins { secured::admin() } else { Client::builder() };
            let client = connect_as(builder, &context.addresses()).await;
            let mine = |index: usize| index % machines == number;
            let consumers = plan.consumers.iter().enumerate().filter(|(index, _)| mine(*index));
            for (_, one) in consumers {
                let rng = rng.split(1);
                spawn(consumer::run(context.clone(), one.clone(), rng, client.clone())).detach();
            }
            for (_, one) in plan.producers.iter().enumerate().filter(|(index, _)| mine(*index)) {
                let rng = rng.split(2);
                spawn(producer::run(context.clone(), one.clone(), rng, client.clone(), machine)).detach();
            }
            if plan.wire_clients {
                let visits = wire::run(context.clone(), plan.sizes.direct_write_bytes, rng.split(5), machine);
                spawn(visits).detach();
            }
            if plan.kafka_clients {
                spawn(kafka::producer::run(context.clone(), rng.split(6), machine)).detach();
                for member in 7..9 {
                    spawn(kafka::member::run(context.clone(), rng.split(member), machine)).detach();
                    let rng = rng.split(member + 10);
                    spawn(kafka::classic_member::run(context.clone(), rng)).detach();
                }
                let (home, writer) = (context.clone(), client.clone());
                spawn(transactions::write(home, rng.split(9), machine, writer)).detach();
                let (home, copier) = (context.clone(), client.clone());
                spawn(transactions::copy(home, rng.split(10), machine, copier)).detach();
                spawn(kafka::reader::run(context.clone(), rng.split(13))).detach();
                let (home, rng, reader) = (context.clone(), rng.split(12), client.clone());
                spawn(kafka::transactions::run(home, rng, machine, reader)).detach();
                for topic in transactions::TOPICS.iter().filter(|_| number == 0) {
                    spawn(transactions::read(context.clone(), client.clone(), topic)).detach();
                }
            }
            if plan.compaction {
                let (home, writer) = (context.clone(), client.clone());
                let deletes = !plan.clock_jumps;
                spawn(compaction::write(home, rng.split(11), machine, writer, deletes)).detach();
                if number == 0 {
                    spawn(compaction::read(context.clone(), client.clone())).detach();
                }
            }
            if plan.services {
                let services = Services {
                    context: context.clone(),
                    client: client.clone(),
                    machine,
                    has_acls: plan.acls,
                };
                spawn(services.run(plan.logins, rng.split(14))).detach();
            }
            if let Some(has_order) = plan.queue {
                let crew = Crew { context: context.clone(), client: client.clone(), machine, has_order };
                spawn(crew.run(rng.split(15))).detach();
            }
            if plan.malformed_clients {
                spawn(malformed_client::run(context.clone(), rng.split(3))).detach();
            }
            if number == 0 {
                spawn(admin::run(context.clone(), plan.clone(), rng.split(4), client)).detach();
            }
            std::future::pending().await
        });
    }

    /// The end of a run, without faults: every request gets a reply, all acknowledged records are readable,
    /// and a second recovery changes nothing.
    async fn final_checks(&self, rng: &mut Rng) -> bool {
        marks::note("the final checks, without faults");
        self.context.finish();
        let shards = rng.within(1..5) as usize;
        if !self.bring_up(&self.broker, shards).await {
            return false;
        }
        if self.context.in_time("ending all workloads", self.context.workloads_ended()).await.is_none() {
            return false;
        }
        if !self.probe().await {
            return false;
        }
        census::settle().await;
        if !self.count(&self.broker, 0).await {
            return false;
        }
        let death = *rng.pick(&[Death::Kill, Death::PowerOff, Death::Stop]);
        if let Err(why) = self.broker.end(rng.any_magnitude(1..2_000), death).await {
            return self.refused("stopping the broker", &why);
        }
        self.check(&self.broker).await && self.recover_copies(death, rng).await
    }

    /// Sends one record to every partition, which must succeed. Also reads all topics with their own checks.
    pub async fn probe(&self) -> bool {
        let Some(client) = self.context.in_time("connecting", connect(&self.context.addresses())).await
        else {
            return false;
        };
        let Some(topics) = admin::list(&self.context, &client, 0).await else {
            return self.refused("listing the topics", "there was no reply");
        };
        for topic in topics {
            let building = client.producer(&topic.name).build();
            let Some(Ok(producer)) = self.context.in_time("building a producer", building).await else {
                return self.refused("building a producer", &topic.name);
            };
            let id = self.context.next_producer(usize::MAX);
            for (sequence, partition) in (0..).zip(&topic.partitions) {
                let record = RecordId { producer: id, sequence };
                let stamp = Stamp { topic: self.context.place(topic.id, 0).topic, record };
                let time_ms = wall_clock_ms();
                self.context.saw(Event::Sent { stamp, ack: Ack::Disk, time_ms });
                let sending = async {
                    let value = Record::new(record::encode(stamp, 100))
                        .partition(partition.partition)
                        .timestamp_ms(time_ms);
                    let delivery = producer.send(value).await.map_err(|error| error.to_string())?;
                    delivery.await.map_err(|error| error.to_string())
                };
                match self.context.in_time("a record after the faults", sending).await {
                    Some(Ok(acked)) => {
                        let place = self.context.place(topic.id, acked.partition);
                        let outcome = Outcome::Acked(place, Some(acked.offset));
                        self.context.saw(Event::Resolved(record, outcome));
                    }
                    Some(Err(why)) if self.plan.damage.is_some() => {
                        self.context.saw(Event::Resolved(record, Outcome::Unknown(why)));
                    }
                    Some(Err(why)) => return self.refused("a record after the faults", &why),
                    None => return false,
                }
            }
        }
        self.read_own_topics().await
    }

    /// Reads the topics that have their own checks. Also writes some more records to each, which must
    /// succeed.
    pub async fn read_own_topics(&self) -> bool {
        let Some(client) = self.context.in_time("connecting", connect(&self.context.addresses())).await
        else {
            return false;
        };
        let read_all = async {
            if self.plan.kafka_clients {
                transactions::read_all(&self.context, &client).await?;
            }
            if self.plan.compaction {
                compaction::read_all(&self.context, &client).await?;
            }
            if self.plan.kafka_clients {
                kafka::reader::read_all(&self.context, self.plan.compaction).await;
                kafka::transactions::wait_for_offsets(&self.context).await;
                let groups = [kafka::member::GROUP, kafka::classic_member::GROUP];
                kafka::group::wait_until_empty(&self.context, groups).await;
            }
            if let Some(has_order) = self.plan.queue {
                let crew = Crew {
                    context: self.context.clone(),
                    client: client.clone(),
                    machine: usize::MAX,
                    has_order,
                };
                crew.finish(Rng::new(ringlog_reactor::random_u64())).await?;
            }
            if self.plan.services {
                let services = Services {
                    context: self.context.clone(),
                    client,
                    machine: usize::MAX,
                    has_acls: self.plan.acls,
                };
                services.process_all(Rng::new(ringlog_reactor::random_u64())).await?;
            }
            Ok::<_, String>(())
        };
        read_all.await.map_or_else(|why| self.refused("reading everything", &why), |()| true)
    }

    /// Recovers two copies of the disk. The recovery of the second copy is killed at some await, and then
    /// repeated. `ended` is how the broker has ended.
    async fn recover_copies(&self, ended: Death, rng: &mut Rng) -> bool {
        marks::note("recovering copies of the disk");
        for copy in [1, 2] {
            let disk = self.broker.host().disk().copy();
            let name = format!("copy-{copy}");
            let host = self.world.host(&name, self.address(10 + copy as u8), disk);
            let broker = Broker::new(host, Rc::clone(&self.context), self.plan.sizes, None);
            if copy == 2 {
                let (shards, polls) = (rng.within(1..5) as usize, rng.any_magnitude(50..5_000));
                let death = *rng.pick(&[Death::Kill, Death::PowerOff]);
                // A power failure would lose what a killed broker has not synced, and only on this copy.
                let death = if ended == Death::Kill { Death::Kill } else { death };
                let killed = KilledStart { changes: None, polls, death, faults: false };
                if let Started::Refused(why) = broker.start_and_kill(shards, &killed).await {
                    return self.refused("recovering a copy", &why);
                }
            }
            if !self.bring_up(&broker, rng.within(1..5) as usize).await || !self.count(&broker, copy).await {
                return false;
            }
            if self.plan.damage.is_none() && !self.dump(&broker, copy).await {
                return false;
            }
            broker.host().kill();
        }
        true
    }
}
