//! Takes samples of the node for the console, and answers the requests of all nodes for them.

use std::array::from_fn;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ringlog_broker_base::limits::{
    HISTORY_EVERY, HISTORY_TIERS, MAX_CONSOLE_CLIENTS, MAX_HISTORY_SLOTS, MAX_NAMED_GROUPS,
};
use ringlog_broker_base::meters::{Traffic, Transferred};
use ringlog_broker_http::figures::{
    BUCKETS, Client, Disk, FiguresRequest, Mirror, Present, Reader, Remote, Topic,
};
use ringlog_reactor::Latencies;
use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_reactor::mailbox::Receiver;
use tokio::time::timeout;

use super::history::{GroupRow, History};
use super::lag::TopicLag;
use super::metrics;
use super::observer::{Observer, Snapshot};
use super::stage::Asked;
use super::top;
use super::trend::Trend;

/// The disk's growth is measured over the last hour, once there are samples of this many minutes.
const LEAST_DISK_MINUTES: usize = 10;

/// The counters of one sample.
#[derive(Default)]
struct Counters {
    busy: Vec<Duration>,
    acks: Latencies,
    syncs: Latencies,
    /// The traffic of each topic, and the second of its last record.
    topics: BTreeMap<String, (Traffic, Option<f64>)>,
    connections: BTreeMap<(usize, SocketAddr), Transferred>,
}

pub struct Recorder {
    began: Instant,
    /// When the newest sample was taken, and its counters unless a core was missing.
    last: (Duration, Option<Counters>),
    trends: BTreeMap<(String, String), Trend>,
    /// The free bytes, once a minute.
    free: VecDeque<(f64, u64)>,
    history: History,
    present: Present,
    clients: Vec<Client>,
}

/// The rate per second in each bucket of a histogram.
fn rates(now: &Latencies, before: &Latencies, seconds: f64) -> Vec<f32> {
    let totals = |all: &Latencies| -> [u64; BUCKETS] {
        let mut totals = all.buckets().map(|(_, total)| total);
        from_fn(|_| totals.next().unwrap_or(all.count()))
    };
    let (now, before) = (totals(now), totals(before));
    let within = |all: &[u64], at: usize| all[at] - at.checked_sub(1).map_or(0, |lower| all[lower]);
    (0..BUCKETS).map(|at| rate(within(&now, at), within(&before, at), seconds)).collect()
}

fn rate(now: u64, before: u64, seconds: f64) -> f32 {
    (now.saturating_sub(before) as f64 / seconds) as f32
}

impl Recorder {
    /// Takes samples and answers requests, until the process ends.
    pub async fn run(observer: &Observer, requests: Receiver<Asked>) {
        let mut recorder = Recorder {
            began: Instant::now(),
            last: (Duration::ZERO, None),
            trends: BTreeMap::new(),
            free: VecDeque::new(),
            history: History::default(),
            present: Present::default(),
            clients: Vec::new(),
        };
        loop {
            // Rates need two samples, so the first ones follow each other quickly.
            let every = if recorder.present.cores.is_empty() { HISTORY_TIERS[0].0 } else { HISTORY_EVERY };
            let asked = timeout(every.saturating_sub(recorder.age()), requests.recv()).await;
            if recorder.age() >= HISTORY_TIERS[0].0 || recorder.last.1.is_none() {
                recorder.sample(&observer.snapshot(false).await);
            }
            match asked {
                Ok(Some((request, sender))) => {
                    if let Some(all) = recorder.answer(&request) {
                        sender.send(all);
                    }
                }
                Ok(None) => return,
                Err(_) => {}
            }
        }
    }

    fn age(&self) -> Duration {
        self.began.elapsed() - self.last.0
    }

    fn answer(&self, request: &str) -> Option<Vec<u8>> {
        match serde_json::from_str(request).ok()? {
            FiguresRequest::Present => serde_json::to_vec(&self.present),
            FiguresRequest::Clients => serde_json::to_vec(&self.clients),
            FiguresRequest::Lines(all, window)
                if all.len() * usize::from(window.slots) <= MAX_HISTORY_SLOTS =>
            {
                let now_ms = self.began.elapsed().as_millis() as u64;
                serde_json::to_vec(&Vec::from_iter(
                    all.iter().map(|one| self.history.line(one, window, now_ms)),
                ))
            }
            FiguresRequest::Lines(..) => return None,
        }
        .ok()
    }

    fn sample(&mut self, all: &Snapshot) {
        let (now, (then, before)) = (self.began.elapsed(), std::mem::take(&mut self.last));
        let (at, seconds) = (now.as_secs_f64(), (now - then).as_secs_f64());
        self.present = Present { disk: self.disk(all, at), readers: self.readers(all, at), ..outline(all) };
        let lags = self.present.readers.iter().filter(|one| one.members > 0).filter_map(|one| one.lag);
        self.present.now.lag_seconds = lags.map(|(_, seconds)| seconds as f32).fold(0.0, f32::max);
        let mut counters = (all.is_whole() && all.cluster.is_some()).then(|| counters(all));
        self.clients.clear();
        if let Some((counters, before)) = counters.as_mut().zip(before) {
            self.add_rates(counters, &before, at, seconds);
            self.clients = clients(all, &before, seconds);
            let topics = self.present.topics.iter();
            let topics = topics.map(|(name, one)| (&**name, [one.records_in, one.bytes_in, one.bytes_out]));
            let time = then.as_millis() as u64..now.as_millis() as u64;
            self.history.add(time, &self.present.now, topics, by_group(&self.present.readers).into_iter());
        }
        self.last = (now, counters);
    }

    fn add_rates(&mut self, counters: &mut Counters, before: &Counters, at: f64, seconds: f64) {
        let Present { now, cores, topics, .. } = &mut self.present;
        let busy = counters.busy.iter().zip(&before.busy).map(|(now, before)| now.saturating_sub(*before));
        *cores = busy.map(|busy| (busy.as_secs_f64() / seconds).min(1.0) as f32).collect();
        now.busy = cores.iter().copied().fold(0.0, f32::max);
        now.acks = rates(&counters.acks, &before.acks, seconds);
        now.syncs = rates(&counters.syncs, &before.syncs, seconds);
        for ((name, (traffic, written_at)), topic) in counters.topics.iter_mut().zip(topics.values_mut()) {
            let (earlier, last_write) = before.topics.get(name).copied().unwrap_or_default();
            topic.records_in = rate(traffic.appended_records, earlier.appended_records, seconds);
            topic.bytes_in = rate(traffic.appended_bytes, earlier.appended_bytes, seconds);
            topic.bytes_out = rate(traffic.read_bytes, earlier.read_bytes, seconds);
            *written_at = if topic.records_in > 0.0 { Some(at) } else { last_write.or(*written_at) };
            topic.idle = written_at.map(|written_at| (at - written_at) as f32);
            now.records_in += topic.records_in;
            now.bytes_in += topic.bytes_in;
            now.bytes_out += topic.bytes_out;
        }
    }

    fn disk(&mut self, all: &Snapshot, at: f64) -> Option<Disk> {
        let space = all.space?;
        if self.free.back().is_none_or(|(then, _)| at - then >= 60.0) {
            self.free.drain(..self.free.len().saturating_sub(59));
            self.free.push_back((at, space.free_bytes));
        }
        let first = self.free.front().filter(|_| self.free.len() > LEAST_DISK_MINUTES);
        let growth = first.map(|(then, free)| f64::from(rate(*free, space.free_bytes, at - then)));
        let full_in = growth.filter(|growth| *growth > 0.0).map(|growth| space.free_bytes as f64 / growth);
        Some(Disk { free_bytes: space.free_bytes, total_bytes: space.total_bytes, full_in })
    }

    fn readers(&mut self, all: &Snapshot, at: f64) -> Vec<Reader> {
        let (mut before, mut readers) = (std::mem::take(&mut self.trends), Vec::new());
        let mut add = |mut reader: Reader, lag: Option<TopicLag>| {
            if let Some(lag) = lag {
                let key = (reader.name.clone(), reader.topic.clone());
                let mut trend = before.remove(&key).unwrap_or_else(|| Trend::new(lag, at));
                trend.follow(&mut reader, lag, at);
                self.trends.insert(key, trend);
            }
            readers.push(reader);
        };
        let reader = |name: &str, topic: &str, members| Reader {
            name: name.to_owned(),
            topic: topic.to_owned(),
            members,
            ..Reader::default()
        };
        for (name, group) in all.lags.groups.iter().take(2 * MAX_NAMED_GROUPS) {
            if group.topics.is_empty() && group.members > 0 {
                let (uncommitted, standing) = (group.uncommitted.records, group.uncommitted.standing());
                add(Reader { uncommitted, standing, ..reader(name, "", group.members as u64) }, None);
            }
            for (topic, lag) in group.topics.iter().filter_map(|(id, lag)| Some((all.topic(*id)?, *lag))) {
                add(reader(name, topic, group.members as u64), lag);
            }
        }
        metrics::each_queue(all, |name, topic, sum| {
            let (out, delayed, archiving, lost) = (sum.out, sum.delayed, sum.archiving, sum.lost);
            let queue =
                Reader { is_queue: true, out, delayed, archiving, lost, ..reader(name, topic, sum.workers) };
            add(queue, Some(sum.lag()));
        });
        readers
    }
}

/// The figures that need no earlier sample.
fn outline(all: &Snapshot) -> Present {
    let secrets = all.stage.security().map(|security| security.secrets());
    let certificates = secrets.iter().flat_map(|secrets| secrets.expirations());
    let stored = |(name, sum): (&str, metrics::TopicSum)| {
        (name.to_owned(), Topic { stored_bytes: sum.bytes, ..Topic::default() })
    };
    let cluster = all.cluster.as_deref().filter(|cluster| cluster.has_leader);
    let quarantined = all.cores().flat_map(|(_, core)| &core.logs.quarantined_topics);
    Present {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        uptime: all.stage.times().0.elapsed().unwrap_or_default().as_secs_f64(),
        alarms: top::alarms_of_cores(all),
        quarantined: quarantined.filter_map(|id| Some(all.topic(*id)?.to_owned())).collect_cold(),
        certificates: certificates
            .map(|(file, valid)| (file.display().to_string(), *valid.start(), *valid.end()))
            .collect(),
        without_leader: cluster.map_or(0, |cluster| cluster.without_leader),
        under_min_insync: cluster.map_or(0, |cluster| cluster.under_min_insync),
        under_replicated: cluster.map_or(0, |cluster| cluster.under_replicated),
        moves: cluster.map(|cluster| cluster.moves.clone()),
        crowded: cluster.map_or(0, |cluster| cluster.crowded),
        mirrors: mirrors(all),
        remote: metrics::remote::problems(all)
            .map(|problems| Remote { problems, point_age: metrics::remote::point_age(all, true) }),
        topics: metrics::topics(all).map(stored).collect_cold(),
        ..Present::default()
    }
}

fn mirrors(all: &Snapshot) -> BTreeMap<String, Mirror> {
    let with_problems =
        |(name, problems): (&String, usize)| (name.clone(), Mirror { problems, ..Mirror::default() });
    let mut mirrors: BTreeMap<_, _> =
        metrics::mirror_problems(all).into_iter().map(with_problems).collect_cold();
    for ((name, _), lag) in metrics::mirror_lags(all) {
        let mirror = mirrors.entry(name.to_owned()).or_default();
        (mirror.stopped, mirror.lag_seconds) =
            (mirror.stopped + lag.stopped, mirror.lag_seconds.max(lag.seconds));
    }
    mirrors
}

fn counters(all: &Snapshot) -> Counters {
    let topics =
        metrics::topics(all).map(|(name, sum)| (name.to_owned(), (sum.traffic, None))).collect_cold();
    let mut counters = Counters { topics, ..Counters::default() };
    for (number, core) in all.cores() {
        counters.busy.push(core.activity.busy);
        core.acks.iter().for_each(|acks| counters.acks += acks);
        counters.syncs += &core.commits;
        counters.connections.extend(core.clients.iter().map(|one| ((number, one.address), one.transferred)));
    }
    counters
}

/// The busiest clients.
fn clients(all: &Snapshot, before: &Counters, seconds: f64) -> Vec<Client> {
    let mut sums = BTreeMap::<_, (u64, f32, f32)>::new();
    for (number, core) in all.cores() {
        for one in &core.clients {
            let earlier = before.connections.get(&(number, one.address)).copied().unwrap_or_default();
            let key = (&one.caller.client, &one.caller.principal.user, one.address.ip(), one.listener.name());
            let (connections, bytes_in, bytes_out) = sums.entry(key).or_default();
            *connections += 1;
            *bytes_in += rate(one.transferred.received, earlier.received, seconds);
            *bytes_out += rate(one.transferred.sent, earlier.sent, seconds);
        }
    }
    let mut sums = Vec::from_iter(sums);
    sums.sort_cold_by(|(_, one), (_, other)| (other.1 + other.2).total_cmp(&(one.1 + one.2)));
    let busiest = sums.into_iter().take(MAX_CONSOLE_CLIENTS);
    Vec::from_iter(busiest.map(|((id, user, host, listener), (connections, bytes_in, bytes_out))| Client {
        id: id.clone(),
        user: user.clone(),
        host: host.to_string(),
        listener: listener.to_owned(),
        connections,
        bytes_in,
        bytes_out,
    }))
}

fn by_group(readers: &[Reader]) -> BTreeMap<&str, GroupRow> {
    let mut rows = BTreeMap::<_, GroupRow>::new();
    for reader in readers {
        let [records, seconds, out, delayed] = rows.entry(&*reader.name).or_default();
        *records += reader.lag.map_or(f32::NAN, |(records, _)| records as f32);
        *seconds = seconds.max(reader.lag.map_or(0.0, |(_, seconds)| seconds as f32));
        *out += reader.out as f32;
        *delayed += reader.delayed as f32;
    }
    rows
}
