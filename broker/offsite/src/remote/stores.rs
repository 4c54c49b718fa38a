//! Sets, changes and unsets the object store of a cluster.
//!
//! Invariants:
//! - An address has one cluster that writes. Another one takes it over only on an operator's request: see
//!   `takeover.rs`.
//! - A cluster keeps its store while the store has records that no disk has.
//!
//! Tested by `a_store_that_cannot_work_is_refused_with_its_cause`.

use ringlog_broker_base::metadata::remote_config::{PAUSE, check_limits, is_copied, is_restorable, says};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::partition_config;
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{RemoteReply, RemoteSpec, StoreAddress};
use ringlog_reactor::units::period;
use ringlog_reactor::wall_clock_ms;
use ringlog_remote::address::Address;
use ringlog_remote::bucket::Error;
use ringlog_remote::homes;
use ringlog_remote::lineage::{Home, Lineage};
use ringlog_remote::objects::Objects;

use super::entries::{
    DEFAULT_KEEP_MS, DEFAULT_POINT_MS, Definition, Entry, LastPoint, Mode, Restore, replace,
};
use super::messages::{about, counted, failed, refused};
use super::registry::{Remote, all_topics};
use super::requests::{Reply, Request, ask, nodes, reports};
use super::takeover::{about_newest_point, wait_for_silence};

const LEAST_POINT_MS: u64 = 1_000;
/// The most restore points that are kept. The limit exists because the collector reads each of them.
const MOST_KEPT_POINTS: u64 = 50_000;

/// Checks an address of a request.
pub fn address_of(
    shard: &Shard,
    StoreAddress { url, endpoint, region }: &StoreAddress,
) -> Result<Address, TopicError> {
    let address = Address::new(url, endpoint, region).map_err(refused)?;
    let data = std::path::absolute(&shard.security().node().config.broker.data_dir).unwrap_or_default();
    if address.directory().is_some_and(|path| path.starts_with(&data)) {
        Err(refused(format!("{address} is in the data directory, and would be lost with it")))
    } else {
        Ok(address)
    }
}

/// A definition with the default settings, for a store that is only read.
pub fn read_only(shard: &Shard, address: Address, adopted: Vec<u64>) -> Definition {
    let cluster = shard.node().cluster.clone();
    let mode = Mode::ReadOnly;
    Definition {
        address,
        mode,
        cluster,
        home: 0,
        adopted,
        since_ms: 0,
        point_ms: DEFAULT_POINT_MS,
        keep_ms: DEFAULT_KEEP_MS,
        rates: [0; 2],
        is_unchecked: false,
        drilled: None,
    }
}

/// Gives the cluster a new home that all its nodes find, and ends the others.
pub async fn move_in(
    shard: &Shard,
    objects: &Objects,
    lineage: &Lineage,
    mut definition: Definition,
) -> Result<Definition, TopicError> {
    (definition.adopted, definition.drilled) = (lineage.ids(), None);
    homes::try_out(objects).await.map_err(failed(objects))?;
    let home =
        homes::create(objects, &shard.node().cluster, &definition.adopted).await.map_err(failed(objects))?;
    check_nodes(shard, objects.address(), home).await?;
    // A home that has a successor keeps it, because that gives the order of the homes.
    for earlier in
        lineage.0.iter().filter(|earlier| earlier.successor.and_then(|id| lineage.home(id)).is_none())
    {
        homes::end(objects, earlier.id, home).await.map_err(failed(objects))?;
    }
    (definition.home, definition.mode, definition.since_ms) = (home, Mode::Active, wall_clock_ms());
    definition.cluster.clone_from(&shard.node().cluster);
    Ok(definition)
}

/// Checks that all nodes that run find a home.
pub async fn check_nodes(shard: &Shard, address: &Address, home: u64) -> Result<(), TopicError> {
    for (node, replies) in ask(shard, &nodes(shard), Request::Find(address.clone(), home)).await {
        if let Some(Reply::Failed(why)) = replies.first() {
            return Err(refused(format!("node {node} cannot use the store: {why}")));
        }
    }
    Ok(())
}

/// Sets the store, or changes its settings.
pub async fn set(remote: &Remote, spec: RemoteSpec) -> Result<RemoteReply, TopicError> {
    let shard = &remote.shard;
    let seen = Definition::of(shard)?;
    // A new home removes this entry, so it must be readable.
    LastPoint::shared(shard)?;
    let known = seen.as_ref().filter(|known| known.mode != Mode::Off);
    if Restore::of(shard)?.is_some() {
        return Err(refused("a restore goes on; wait for it, or end it with `ringlog restore --cancel`"));
    }
    let given = spec.address.as_ref().map(|address| address_of(shard, address)).transpose()?;
    let address = given.or(known.map(|known| known.address.clone()));
    let address =
        address.ok_or_else(|| refused("name the store, as in `ringlog remote set s3://BUCKET/PREFIX`"))?;
    let objects = remote.open(&address);
    let before = known.cloned().unwrap_or_else(|| read_only(shard, address.clone(), Vec::new()));
    let mut next = with_settings(Definition { address, ..before }, &spec)?;
    let has_moved = known.is_some_and(|known| !known.address.is_same_place(&next.address));
    next.is_unchecked |= has_moved;
    let mut changes = Vec::new();
    let mut given_up = None;
    // Other settings can be changed during an outage.
    if spec.address.is_some() && !is_own(shard, &objects, known).await? {
        let lineage = Lineage::read(&objects).await.map_err(failed(&objects))?;
        if known.is_none() && has_stranger(shard, seen.as_ref(), &lineage) {
            return Err(refused(format!(
                "another cluster uses {0}; choose another prefix, or bring that cluster back with `ringlog restore --from {0}`",
                next.address.url
            )));
        }
        if known.is_some()
            && !spec.is_urgent
            && let Some(waits) = wait_for_silence(remote, &objects, &lineage).await?
        {
            return Ok(RemoteReply { waits: Some(waits), ..RemoteReply::default() });
        }
        if known.is_some() {
            given_up = about_newest_point(&objects, &lineage, next.keep_ms).await;
        }
        next = move_in(shard, &objects, &lineage, next).await?;
        changes.push(LastPoint::change(None));
    }
    changes.push(Definition::change(Some(&next)));
    replace(shard, seen.as_ref(), changes).await?;
    let mut notes = if known.is_none() { notes(shard) } else { Vec::new() };
    notes.extend(given_up);
    notes.extend(known.filter(|_| has_moved).map(|known| {
        format!(
            "the new address lacks what was uploaded after your copy; copy those objects from {} now. `ringlog remote status` has a problem while some are missing",
            known.address
        )
    }));
    if known.is_none_or(|known| known.home != next.home) {
        let topics = all_topics(shard);
        let paused = topics.iter().filter(|topic| says(&topic.config, PAUSE, true)).map(|topic| &topic.name);
        notes.extend(about(
            paused,
            "while their uploads are paused, new restore points lack the newest records of",
        ));
    }
    Ok(RemoteReply { notes, ..RemoteReply::default() })
}

fn with_settings(mut next: Definition, spec: &RemoteSpec) -> Result<Definition, TopicError> {
    (next.point_ms, next.keep_ms) =
        (spec.point_ms.unwrap_or(next.point_ms), spec.keep_ms.unwrap_or(next.keep_ms));
    next.rates = [spec.copy_rate.unwrap_or(next.rates[0]), spec.fetch_rate.unwrap_or(next.rates[1])];
    let [every, kept] = [next.point_ms, next.keep_ms].map(period);
    match next.keep_ms / next.point_ms.max(1) {
        _ if next.point_ms < LEAST_POINT_MS => Err(refused("restore points are at least a second apart")),
        _ if next.keep_ms > i64::MAX as u64 / 1_000_000 => {
            Err(refused(format!("restore points cannot be kept for {kept}")))
        }
        ..5 => Err(refused(format!(
            "with a point every {every}, they must be kept at least five times as long, and not {kept}"
        ))),
        count @ MOST_KEPT_POINTS.. => Err(refused(format!(
            "a point every {every} for {kept} would be {count} points, and fewer than {MOST_KEPT_POINTS} are possible; raise --point-every, or lower --keep"
        ))),
        _ => Ok(next),
    }
}

/// Whether the cluster can continue in its home at this address, which may be a copy of the store.
async fn is_own(shard: &Shard, objects: &Objects, known: Option<&Definition>) -> Result<bool, TopicError> {
    let Some(known) = known else { return Ok(false) };
    let advice = format!("the cluster uses {}; `ringlog remote unset` gives that up", known.address);
    let found = homes::find(objects, known.known_home()).await;
    let is_named = found.map_err(|error| refused(format!("{error}; {advice}")))?;
    if !is_named && known.mode == Mode::Active {
        homes::put_name(objects, known.home, &known.cluster).await.map_err(failed(objects))?;
    }
    if known.mode != Mode::Active || known.cluster != shard.node().cluster {
        return Ok(false);
    }
    match homes::check_own(objects, known.home, || LastPoint::announced(shard)).await {
        Err(Error::Taken(_) | Error::Replaced) => Ok(false),
        checked => {
            checked.map_err(failed(objects))?;
            homes::try_out(objects).await.map_err(failed(objects))?;
            check_nodes(shard, objects.address(), known.home).await.map(|()| true)
        }
    }
}

/// Whether one of these homes is from another cluster, and this one has not taken it over.
fn has_stranger(shard: &Shard, stored: Option<&Definition>, lineage: &Lineage) -> bool {
    let adopted =
        stored.filter(|earlier| earlier.home != 0).map(|earlier| earlier.homes()).unwrap_or_default();
    let is_own =
        |home: &Home| adopted.contains(&home.id) || home.cluster.as_ref() == Some(&shard.node().cluster);
    lineage.0.iter().any(|home| !is_own(home) && (home.cluster.is_some() || !home.points.is_empty()))
}

/// Notes about the topics whose settings take effect with the store.
fn notes(shard: &Shard) -> Vec<String> {
    let topics = all_topics(shard);
    let those = |message: &str, is_meant: &dyn Fn(&Topic) -> bool| {
        about(
            topics
                .iter()
                .filter(|topic| is_restorable(&topic.name) && is_meant(topic))
                .map(|topic| &topic.name),
            message,
        )
    };
    let limits = |topic: &Topic| {
        let config =
            partition_config(&topic.config).ok().filter(|_| is_copied(&topic.name, &topic.config))?;
        config.local_retention_ms.or(config.local_retention_bytes).map(|_| check_limits(&config).is_ok())
    };
    let notes = [
        those("not copied, because of remote.storage.enable=false", &|topic| {
            !is_copied(&topic.name, &topic.config)
        }),
        those("local retention now removes uploaded segments from the disks of", &|topic| {
            limits(topic) == Some(true)
        }),
        those("local retention is above the total one, or has no effect with compaction, in", &|topic| {
            limits(topic) == Some(false)
        }),
    ];
    notes.into_iter().flatten().collect()
}

/// Ends the use of the store.
pub async fn unset(shard: &Shard) -> Result<(), TopicError> {
    let Some(known) = Definition::in_use(shard)? else { return Ok(()) };
    if Restore::of(shard)?.is_some() {
        return Err(refused("a restore goes on; wait for it, or end it with `ringlog restore --cancel`"));
    }
    let reports = reports(shard).await;
    let needs_store = |topic: &&std::sync::Arc<Topic>| {
        let own = || reports.iter().filter_map(|(_, report)| report.topics.get(&topic.id));
        let has_limit = partition_config(&topic.config)
            .is_ok_and(|config| config.local_retention_ms.or(config.local_retention_bytes).is_some());
        let is_unknown =
            known.mode == Mode::Active && own().map(|one| one.partitions).sum::<u32>() < topic.partitions;
        is_copied(&topic.name, &topic.config)
            && (has_limit || is_unknown || own().any(|one| one.remote_only > 0))
    };
    let count: u64 =
        reports.iter().flat_map(|(_, report)| report.topics.values()).map(|one| one.remote_only).sum();
    let message = format!(
        "the store has the only copy of {} or more, and local retention may add to them. They are lost if you delete these topics, or set remote.storage.enable=false and remote.log.delete.on.disable=true",
        counted(count, "record")
    );
    match about(all_topics(shard).iter().filter(needs_store).map(|topic| &topic.name), &message) {
        Some(why) => Err(refused(why)),
        None => {
            replace(
                shard,
                Some(&known),
                vec![Definition::change(Some(&Definition { mode: Mode::Off, ..known.clone() }))],
            )
            .await
        }
    }
}
