//! A cluster that mirrors a single node. `scripts/interop/applications/from-kafka` has Kafka as the source.

use ringlog_client::{Admin, MirrorAction, MirrorSpec, MirrorState, Position, Record};

use super::followed::Writer;
use super::*;
use crate::kafka::KafkaClient;
use crate::kafka::admin::delete_records;

pub(super) const SOURCE: u32 = LATER;
const NAME: &str = "old";

/// The clients of both sides.
pub(super) struct Sides {
    pub source: Client,
    pub copy: Client,
    admin: Admin,
}

impl Machines {
    pub(super) async fn restart_source(&self) {
        self.kill(SOURCE);
        self.start_alone(SOURCE);
        self.avoid(SOURCE);
        drop(connect(SOURCE).await);
    }
}

pub(super) fn spec() -> MirrorSpec {
    let from = vec![kafka_address(SOURCE).to_string()];
    MirrorSpec { from, topics: "ord.*".into(), groups: ".*".into(), ..MirrorSpec::default() }
}

/// The records of `orders`, by their partitions and offsets.
pub(super) async fn records(client: &Client, committed: bool) -> BTreeMap<(u32, i64), String> {
    let consumer = client.consumer("orders").from(Position::Begin);
    let mut consumer = if committed { consumer.read_committed() } else { consumer }.build().await.unwrap();
    let mut all = BTreeMap::new();
    while let Ok(record) = timeout(Duration::from_secs(2), consumer.next()).await {
        let record = record.unwrap().unwrap();
        all.insert((record.partition, record.offset), value_of(&record));
    }
    all
}

pub(super) async fn write(client: &Client, values: Range<u32>) {
    let producer = client.producer("orders").build().await.unwrap();
    for value in values {
        producer
            .send(Record::new(value.to_string()).partition(value % producer.partitions()))
            .await
            .unwrap()
            .await
            .unwrap();
    }
}

pub(super) async fn alter(client: &Client, settings: &[(&str, &str)]) {
    let changes = settings.iter().map(|(key, value)| (key.to_string(), Some(value.to_string())));
    client.admin().alter_topic("orders", changes).await.unwrap();
}

impl Sides {
    /// Starts both sides. The source has the topic `orders`.
    pub async fn start(machines: &Machines, partitions: u32) -> Sides {
        machines.start_all();
        machines.create("first", 1, "2").await;
        machines.raise_level().await;
        Sides::beside(machines, partitions).await
    }

    /// Starts the source, beside a cluster that runs.
    pub async fn beside(machines: &Machines, partitions: u32) -> Sides {
        machines.restart_source().await;
        let (source, copy) = (client_at(SOURCE).await, machines.client().await);
        source.admin().create_topic("orders").partitions(partitions).send().await.unwrap();
        Sides { source, admin: copy.admin(), copy }
    }

    pub async fn create(&self) {
        self.create_with(&[]).await;
    }

    /// Creates the mirror with these values of `--set`.
    pub async fn create_with(&self, settings: &[(&str, &str)]) {
        let settings =
            Vec::from_iter(settings.iter().map(|(key, value)| (key.to_string(), value.to_string())));
        self.change(MirrorAction::Create(MirrorSpec { settings, ..spec() })).await;
    }

    pub async fn change(&self, action: MirrorAction) {
        self.admin.change_mirror(NAME, action).await.unwrap();
    }

    pub async fn wait_for(&self, is_reached: impl Fn(Option<&MirrorState>) -> bool) {
        loop {
            let mirrors = self.admin.mirrors().await;
            if mirrors.as_ref().is_ok_and(|mirrors| is_reached(mirrors.first())) {
                return;
            }
            sleep(5 * PAUSE).await;
        }
    }

    /// Waits until the copy has what the source has now.
    pub async fn caught_up(&self) {
        sleep(Duration::from_secs(2)).await;
        let is_complete = |mirror: &MirrorState| {
            mirror.topics.first().is_some_and(|topic| {
                topic.lag() == Some(0) && topic.partitions.iter().all(|one| one.lag_ms == 0)
            })
        };
        let complete = self.wait_for(|mirror| mirror.is_some_and(is_complete));
        assert!(timeout(Duration::from_secs(40), complete).await.is_ok(), "{:?}", self.admin.mirrors().await);
    }

    pub async fn ended(&self) {
        let ended = timeout(Duration::from_secs(60), self.wait_for(|mirror| mirror.is_none())).await;
        assert!(ended.is_ok(), "{:?}", self.admin.mirrors().await);
    }

    pub async fn stopped_because(&self, words: &str) {
        let stopped = self.wait_for(|mirror| mirror.unwrap().topics[0].partitions[0].is_stopped);
        timeout(Duration::from_secs(60), stopped).await.expect("it stops");
        let trouble =
            self.admin.mirrors().await.unwrap().remove(0).topics.remove(0).partitions.remove(0).trouble;
        assert!(trouble.contains(words), "{trouble}");
    }

    /// Waits for a problem of the mirror that has these words.
    pub async fn has_problem(&self, words: &str) {
        let has_it = |mirror: &MirrorState| mirror.problems.iter().any(|problem| problem.contains(words));
        let found =
            timeout(Duration::from_secs(30), self.wait_for(|mirror| mirror.is_some_and(has_it))).await;
        assert!(found.is_ok(), "{:?}", self.admin.mirrors().await);
    }

    /// Returns the number of committed records.
    pub async fn assert_same(&self) -> usize {
        assert_eq!(records(&self.source, false).await, records(&self.copy, false).await);
        let committed = records(&self.copy, true).await;
        assert_eq!(records(&self.source, true).await, committed);
        committed.len()
    }

    async fn set_offset(&self, offset: i64) {
        self.source.admin().set_group_offsets("billing", [(("orders".to_owned(), 0), offset)]).await.unwrap();
    }

    async fn offset(&self) -> Option<i64> {
        self.admin.group("billing").await.ok()?.offsets.into_values().next()
    }
}

async fn copy_through_failures(machines: &Machines) {
    let sides = Sides::start(machines, 2).await;
    // Each start gives the source a higher epoch.
    for round in 0..4 {
        machines.restart_source().await;
        write(&sides.source, 5 * round..5 * round + 5).await;
    }
    let mut transaction = sides.source.transaction("both").build().await.unwrap();
    for commits in [true, false, true] {
        transaction
            .send("orders", Record::new(commits.to_string()).partition(0))
            .await
            .unwrap()
            .await
            .unwrap();
        if commits { transaction.commit().await.unwrap() } else { transaction.abort().await.unwrap() }
    }
    sides.create().await;
    sides.caught_up().await;
    let mut open = machines.open().await;
    assert_eq!(open.refusal("mine").await, ErrorCode::InvalidConfig);
    machines.restart(open.leader);
    sides.source.admin().add_partitions("orders", 3).await.unwrap();
    sides
        .source
        .admin()
        .alter_topic("orders", [("retention.ms".to_owned(), Some("-1".to_owned()))])
        .await
        .unwrap();
    write(&client_at(SOURCE).await, 20..30).await;
    sides.wait_for(|mirror| mirror.unwrap().topics[0].partitions.len() == 3).await;
    sides.caught_up().await;
    assert_eq!(sides.assert_same().await, 32);
    assert!(
        sides
            .admin
            .topic("orders")
            .await
            .unwrap()
            .config
            .contains(&("retention.ms".to_owned(), "-1".to_owned()))
    );
}

#[test]
fn a_mirror_has_the_batches_of_its_source_and_refuses_producers() {
    run(3, &[], copy_through_failures);
}

/// The source starts with an old disk, and has other records at the last offsets of the copy.
async fn lose_records_at_the_source(machines: &Machines) {
    let sides = Sides::start(machines, 1).await;
    write(&sides.source, 0..5).await;
    let old = machines.hosts[&SOURCE].disk().copy();
    write(&sides.source, 5..10).await;
    sides.create().await;
    sides.caught_up().await;
    let copied = records(&sides.copy, false).await;
    sides.change(MirrorAction::Pause).await;
    machines.kill(SOURCE);
    machines.hosts[&SOURCE].replace_disk(old);
    machines.restart_source().await;
    write(&client_at(SOURCE).await, 100..110).await;
    sides.change(MirrorAction::Resume).await;
    sides.stopped_because("other records at offset 9").await;

    sides.source.admin().delete_topic("orders").await.unwrap();
    sides.source.admin().create_topic("orders").config("retention.ms", "1").send().await.unwrap();
    write(&client_at(SOURCE).await, 200..220).await;
    sides.set_offset(3).await;
    sides.change(MirrorAction::Resume).await;
    sides.stopped_because("created again").await;
    sleep(Duration::from_secs(10)).await;
    assert_eq!(sides.offset().await, None, "it is an offset in another topic");
    assert_eq!((copied.len(), records(&sides.copy, false).await), (10, copied));

    sides.source.admin().alter_topic("orders", [("retention.ms".to_owned(), None)]).await.unwrap();
    sides.admin.delete_topic("orders").await.unwrap();
    sides.caught_up().await;
    sides.assert_same().await;
}

#[test]
fn a_mirror_stops_when_its_source_differs_and_deletes_nothing() {
    run(2, &["copy of a partition stopped"], lose_records_at_the_source);
    #[cfg(feature = "mutants")]
    assert!(finds("mirror-skips-compare", lose_records_at_the_source));
}

#[test]
fn a_mirror_begins_where_its_source_does_and_skips_nothing_later() {
    run(2, &["offsets without records filled"], async |machines| {
        let sides = Sides::start(machines, 2).await;
        let mut kafka = KafkaClient::connect_to(kafka_address(SOURCE)).await.unwrap();
        write(&sides.source, 0..20).await;
        delete_records(&mut kafka, "orders", &[4, 10]).await;
        sides.create().await;
        sides.caught_up().await;
        assert_eq!(sides.assert_same().await, 6);
        for (partition, start) in [(0, 4), (1, 10)] {
            let found = sides.admin.offsets("orders", partition, Position::Begin).await.unwrap();
            assert_eq!((found.start_offset, found.high_watermark), (start, 10));
        }
        sides.change(MirrorAction::Pause).await;
        sleep(Duration::from_secs(1)).await;
        write(&sides.source, 20..40).await;
        delete_records(&mut kafka, "orders", &[15, 10]).await;
        sides.change(MirrorAction::Resume).await;
        sides.stopped_because("removed the offsets 10 to 14").await;
    });
}

#[test]
fn a_copy_begins_inside_of_its_first_batch_also_if_its_leader_fails_at_once() {
    run(3, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        sides
            .source
            .admin()
            .alter_topic("orders", [("retention.ms".to_owned(), Some("-1".to_owned()))])
            .await
            .unwrap();
        let mut kafka = KafkaClient::connect_to(kafka_address(SOURCE)).await.unwrap();
        for _ in 0..3 {
            kafka.produce_one(0, batch_of(&["a", "b", "c"])).await;
        }
        delete_records(&mut kafka, "orders", &[5]).await;
        sides.create().await;
        let end =
            async || sides.admin.offsets("orders", 0, Position::End).await.map(|found| found.high_watermark);
        while end().await != Ok(9) {
            sleep(PAUSE / 10).await;
        }
        machines.kill_all();
        machines.start_all();
        sides.caught_up().await;
        assert_eq!(sides.assert_same().await, 4);
    });
}

async fn lose_the_source(machines: &Machines) {
    let sides = Sides::start(machines, 1).await;
    write(&sides.source, 0..10).await;
    let mut transaction = sides.source.transaction("open").build().await.unwrap();
    transaction.send("orders", Record::new("undecided")).await.unwrap().await.unwrap();
    // As if its consumers had read records that are not copied yet.
    sides.set_offset(50).await;
    sides.create().await;
    while sides.offset().await.is_none_or(|offset| offset < 11) {
        sleep(5 * PAUSE).await;
    }
    machines.kill(SOURCE);
    sides.change(MirrorAction::PromoteNow).await;
    sides.ended().await;
    assert_eq!(sides.offset().await, Some(11));
    write(&sides.copy, 10..12).await;
    assert!(records(&sides.copy, true).await.into_values().eq((0..12).map(|value| value.to_string())));
}

#[test]
fn a_promotion_stores_the_offsets_at_which_it_has_ended_the_copy() {
    run(2, &[], async |machines| {
        lose_the_source(machines).await;
        machines.kill_all();
        machines.start_all();
        machines.wait_until_sound("orders").await;
        let [event] = &machines.client().await.admin().mirror_history().await.unwrap()[..] else { panic!() };
        // Offset 11 is the marker that aborts the open transaction.
        assert_eq!(
            (&*event.name, &*event.topics[0].name, event.topics[0].partitions[0].end),
            (NAME, "orders", 11)
        );
    });
}

#[test]
fn a_group_goes_on_after_a_lost_source_and_skips_no_record() {
    run(2, &[], lose_the_source);
}

async fn promote_while_the_source_is_used(machines: &Machines) {
    let sides = Sides::start(machines, 1).await;
    sides.create().await;
    let producer = sides.source.producer("orders").build().await.unwrap();
    let writer = Writer::start(producer, Duration::from_secs(2), |number| Record::new(number.to_string()));
    sides.change(MirrorAction::Promote).await;
    sleep(Duration::from_secs(20)).await;
    let waits =
        |words| move |mirror: Option<&MirrorState>| mirror.expect("it waits").waits_for.contains(words);
    sides.wait_for(waits("stop its producers")).await;
    let mut count = writer.end().await.0 as i64;
    for offset in 0..30 {
        sides.set_offset(offset % count).await;
        sleep(3 * PAUSE).await;
    }
    sides.wait_for(waits("stop its consumers")).await;
    count -= 1;
    sides.set_offset(count).await;
    machines.restart(machines.voters().await[0]);
    sides.ended().await;
    assert_eq!((sides.assert_same().await as i64 - 1, sides.offset().await), (count, Some(count)));
    write(&sides.copy, 0..1).await;
}

#[test]
fn a_promotion_waits_for_the_source_and_a_group_goes_on_where_it_was() {
    run(3, &[], promote_while_the_source_is_used);
    #[cfg(feature = "mutants")]
    assert!(finds("promote-does-not-wait", promote_while_the_source_is_used));
}

#[test]
fn a_group_that_has_moved_keeps_its_offsets_and_one_at_the_source_holds_the_promotion_up() {
    run(2, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        let set_here = async |offset| {
            sides.admin.set_group_offsets("billing", [(("orders".to_owned(), 0), offset)]).await.unwrap()
        };
        let offset_later = async || {
            sleep(Duration::from_secs(12)).await;
            sides.offset().await
        };
        write(&sides.source, 0..10).await;
        sides.set_offset(7).await;
        sides.create().await;
        assert_eq!(offset_later().await, Some(7));
        set_here(1).await;
        sides.set_offset(8).await;
        assert_eq!(offset_later().await, Some(8), "it goes on at the source");
        set_here(2).await;

        let mut member =
            sides.source.consumer_group("billing").topics(["orders"]).manual_commits().build().await.unwrap();
        member.next().await.unwrap();
        sides.change(MirrorAction::Promote).await;
        sides.wait_for(|mirror| mirror.expect("it waits").waits_for.contains("still has members")).await;
        assert_eq!(sides.offset().await, Some(2), "it reads again here");
    });
}

#[test]
fn a_mirror_that_cannot_work_is_refused_with_its_cause() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        let from = |address: SocketAddr| MirrorSpec { from: vec![address.to_string()], ..spec() };
        sides.admin.create_topic("orders").send().await.unwrap();
        write(&sides.copy, 0..1).await;
        for (spec, words) in [
            (from(kafka_address(2)), "is this cluster"),
            (from(client_address(SOURCE)), "the source cannot be mirrored"),
            (MirrorSpec { topics: "*".into(), ..spec() }, "not a regular expression"),
            (MirrorSpec { properties: "none".into(), ..spec() }, "/etc/ringlog/mirrors/none"),
            (spec(), "has records"),
        ] {
            let refused =
                sides.admin.change_mirror(NAME, MirrorAction::Create(spec)).await.unwrap_err().to_string();
            assert!(refused.contains(words), "{refused}");
        }
        sides.admin.delete_topic("orders").await.unwrap();
        sides.create().await;
        sides.caught_up().await;
        let taken_out = sides.admin.alter_topic("orders", [("mirror.name".to_owned(), None)]).await;
        assert!(taken_out.unwrap_err().to_string().contains("mirror"));
        let back =
            sides.source.admin().change_mirror("back", MirrorAction::Create(from(kafka_address(1)))).await;
        assert!(back.unwrap_err().to_string().contains("a mirror of this cluster"));
    });
}

#[test]
fn the_offset_of_a_quiet_group_is_copied_again_after_it_was_deleted_here() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        write(&sides.source, 0..9).await;
        sides.set_offset(4).await;
        sides.create().await;
        sleep(Duration::from_secs(12)).await;
        sides.admin.delete_group("billing").await.unwrap();
        sleep(Duration::from_secs(12)).await;
        assert_eq!(sides.offset().await, Some(4));
    });
}

#[test]
fn a_repartition_topic_is_purged_with_its_source_also_during_a_pause() {
    const TOPIC: &str = "orders-by-user-repartition";
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        sides.source.admin().create_topic(TOPIC).config("retention.ms", "-1").send().await.unwrap();
        let mut kafka = KafkaClient::connect_to(kafka_address(SOURCE)).await.unwrap();
        let mut transaction = sides.source.transaction("task").build().await.unwrap();
        let range = async || {
            sleep(Duration::from_secs(5)).await;
            let found = sides.admin.offsets(TOPIC, 0, Position::Begin).await.unwrap();
            (found.start_offset, found.high_watermark)
        };
        for _ in 0..3 {
            transaction.send(TOPIC, Record::new("done")).await.unwrap().await.unwrap();
        }
        transaction.commit().await.unwrap();
        transaction.send(TOPIC, Record::new("open")).await.unwrap().await.unwrap();
        sides.create().await;
        assert_eq!(range().await, (0, 5));
        delete_records(&mut kafka, TOPIC, &[2]).await;
        assert_eq!(range().await, (2, 5));

        sides.change(MirrorAction::Pause).await;
        sleep(Duration::from_secs(1)).await;
        transaction.commit().await.unwrap();
        let producer = sides.source.producer(TOPIC).build().await.unwrap();
        for _ in 0..4 {
            producer.send(Record::new("later")).await.unwrap().await.unwrap();
        }
        delete_records(&mut kafka, TOPIC, &[8]).await;
        sides.change(MirrorAction::Promote).await;
        sides.ended().await;
        assert_eq!(range().await, (8, 10));
    });
}

#[test]
fn a_mirror_of_no_topic_is_not_promoted_and_a_new_one_with_a_topic_is() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        sides.change(MirrorAction::Create(MirrorSpec { topics: "order".into(), ..spec() })).await;
        let refused = sides.admin.change_mirror(NAME, MirrorAction::Promote).await.unwrap_err().to_string();
        assert!(refused.contains("has copied no topic for `order`"), "{refused}");
        sides.change(MirrorAction::PromoteNow).await;
        sides.ended().await;
        write(&sides.source, 0..3).await;
        sides.create().await;
        sides.change(MirrorAction::Promote).await;
        sides.ended().await;
        assert_eq!(sides.assert_same().await, 3);
    });
}

#[test]
fn a_copy_without_a_record_stops_too_if_its_source_has_removed_records() {
    for is_paused in [true, false] {
        run(1, &[], async |machines| {
            let sides = Sides::start(machines, 1).await;
            let mut kafka = KafkaClient::connect_to(kafka_address(SOURCE)).await.unwrap();
            sides.create().await;
            sides.caught_up().await;
            if is_paused {
                sides.change(MirrorAction::Pause).await;
            } else {
                sleep(Duration::from_secs(2)).await;
            }
            machines.kill_all();
            write(&sides.source, 0..10).await;
            delete_records(&mut kafka, "orders", &[7]).await;
            machines.start_all();
            machines.wait_until_sound("orders").await;
            if is_paused {
                sides.change(MirrorAction::Resume).await;
            }
            sides.stopped_because("removed the offsets 0 to 6").await;
        });
    }
}

/// Writes 2 MiB with the key `other`. That is enough to leave the journal, and to be compacted.
async fn write_other_keys(sides: &Sides) {
    let producer = sides.source.producer("orders").build().await.unwrap();
    for number in 0..64 {
        producer.send(Record::new(format!("{number:<32768}")).key("other")).await.unwrap().await.unwrap();
    }
}

/// The source compacts a tombstone away during a pause.
pub(super) async fn miss_a_tombstone(machines: &Machines) -> Sides {
    let sides = Sides::start(machines, 1).await;
    let compacted = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "10000"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("segment.bytes", "262144"),
    ];
    alter(&sides.source, &compacted).await;
    let producer = sides.source.producer("orders").build().await.unwrap();
    producer.send(Record::new("deleted").key("key")).await.unwrap().await.unwrap();
    write_other_keys(&sides).await;
    sleep(Duration::from_secs(40)).await;
    sides.create().await;
    sides.caught_up().await;
    assert_eq!(sides.admin.mirrors().await.unwrap()[0].problems, [""; 0], "old gaps hide no tombstone");
    sides.change(MirrorAction::Pause).await;
    sleep(Duration::from_secs(1)).await;
    producer.send(Record::tombstone("key")).await.unwrap().await.unwrap();
    for _ in 0..2 {
        write_other_keys(&sides).await;
        sleep(Duration::from_secs(30)).await;
    }
    sides.change(MirrorAction::Resume).await;
    sides.has_problem("topic `orders` may have keys that the source has deleted").await;
    sides
}

#[test]
fn a_compacted_copy_that_may_have_missed_a_tombstone_says_so_also_after_a_restart() {
    run(1, &["partition compacted"], async |machines| {
        let sides = miss_a_tombstone(machines).await;
        sides.caught_up().await;
        machines.kill_all();
        machines.start_all();
        sides.has_problem("may have keys that the source has deleted").await;
    });
}
