//! The queues of a mirror's source continue on the cluster that mirrors it.

use ringlog_client::{MirrorAction, Position};

use super::mirrors::{SOURCE, Sides, write};
use super::*;

const SENDERS: &str = "senders";
/// The time for two rounds of a mirror.
const LOOKED_AGAIN: Duration = Duration::from_secs(12);

/// Takes all jobs, and acknowledges those that `is_done` names. Returns their sorted values.
pub(super) async fn take_jobs(client: &Client, topic: &str, is_done: impl Fn(u32) -> bool) -> Vec<u32> {
    let mut queue = client.queue(topic, SENDERS).prefetch(100).build().await.unwrap();
    let (mut seen, mut kept) = (Vec::new(), Vec::new());
    while let Ok(job) = timeout(Duration::from_secs(2), queue.next()).await {
        let job = job.unwrap();
        seen.push(value_of(&job).trim_end().parse().unwrap());
        if is_done(seen[seen.len() - 1]) { job.ack().await.unwrap() } else { kept.push(job) }
    }
    queue.stop();
    kept.into_iter().for_each(|job| job.give_back());
    queue.close().await.unwrap();
    seen.sort_unstable();
    seen
}

async fn set(client: &Client, key: &str, value: &str) {
    client.admin().alter_queue(SENDERS, [(key.to_owned(), Some(value.to_owned()))]).await.unwrap();
}

async fn has_setting(client: &Client, key: &str, value: &str) -> bool {
    client.admin().queue_settings(SENDERS).await.unwrap().contains(&(key.to_owned(), value.to_owned()))
}

async fn starts_later(sides: &Sides) -> Vec<i64> {
    sleep(LOOKED_AGAIN).await;
    sides.copy.admin().queue(SENDERS).await.unwrap().iter().map(|one| one.start).collect()
}

#[test]
fn a_queue_goes_on_after_a_lost_source_and_skips_no_job() {
    run(2, &[], async |machines| {
        let sides = Sides::start(machines, 2).await;
        set(&sides.source, "share.delivery.count.limit", "9").await;
        let held = [("retention.queues".to_owned(), Some(SENDERS.to_owned()))];
        sides.source.admin().alter_topic("orders", held).await.unwrap();
        write(&sides.source, 0..20).await;
        take_jobs(&sides.source, "orders", |job| job < 10 && job != 6).await;
        sides.create().await;
        assert_eq!(starts_later(&sides).await, [3, 5]);
        machines.kill(SOURCE);
        sides.change(MirrorAction::PromoteNow).await;
        sides.ended().await;
        write(&sides.copy, 20..22).await;
        assert_eq!(
            take_jobs(&sides.copy, "orders", |_| true).await,
            Vec::from_iter([6, 8].into_iter().chain(10..22))
        );
        assert!(has_setting(&sides.copy, "share.delivery.count.limit", "9").await);
        let config = sides.copy.admin().topic("orders").await.unwrap().config;
        assert!(config.contains(&("retention.queues".to_owned(), SENDERS.to_owned())));
    });
}

#[test]
fn a_queue_does_not_start_after_the_end_of_a_copy_that_has_stopped() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        write(&sides.source, 0..5).await;
        sides.create().await;
        sides.caught_up().await;
        sides.change(MirrorAction::Pause).await;
        sleep(Duration::from_secs(1)).await;
        write(&sides.source, 5..10).await;
        take_jobs(&sides.source, "orders", |_| true).await;
        let mut kafka = crate::kafka::KafkaClient::connect_to(kafka_address(SOURCE)).await.unwrap();
        crate::kafka::admin::delete_records(&mut kafka, "orders", &[8]).await;
        sides.change(MirrorAction::Resume).await;
        assert_eq!(starts_later(&sides).await, [5]);
        sides.change(MirrorAction::PromoteNow).await;
        sides.ended().await;
        write(&sides.copy, 10..12).await;
        assert_eq!(take_jobs(&sides.copy, "orders", |_| true).await, [10, 11]);
    });
}

async fn move_the_workers_first(machines: &Machines) {
    let sides = Sides::start(machines, 1).await;
    write(&sides.source, 0..10).await;
    take_jobs(&sides.source, "orders", |job| job < 3).await;
    sides.create().await;
    assert_eq!(starts_later(&sides).await, [3]);
    assert_eq!(take_jobs(&sides.copy, "orders", |job| job < 6).await, Vec::from_iter(3..10));
    set(&sides.copy, "order", "key").await;
    machines.kill_all();
    machines.start_all();
    assert_eq!(starts_later(&sides).await, [6], "its workers have moved");
    assert!(has_setting(&sides.copy, "order", "key").await);

    take_jobs(&sides.source, "orders", |job| job < 8).await;
    assert_eq!(starts_later(&sides).await, [8], "it goes on at the source");
    sides.change(MirrorAction::Pause).await;
    sides.source.admin().redrive(SENDERS, "orders", &[(0, 7)]).await.unwrap();
    machines.kill_all();
    machines.start_all();
    sleep(LOOKED_AGAIN).await;
    sides.change(MirrorAction::Promote).await;
    sides.ended().await;
    assert_eq!(take_jobs(&sides.copy, "orders", |_| true).await, [7, 8, 9]);
}

#[test]
fn a_queue_that_has_moved_is_left_alone_unless_the_source_has_other_jobs() {
    run(2, &[], move_the_workers_first);
}

#[test]
fn a_promotion_waits_for_the_workers_of_the_source_and_no_job_expires_here_before() {
    run(2, &[], async |machines| {
        let sides = Sides::start(machines, 1).await;
        set(&sides.source, "record.ttl.ms", "1s").await;
        let mut queue = sides.source.queue("orders", SENDERS).prefetch(100).build().await.unwrap();
        sides.copy.admin().create_topic("other").send().await.unwrap();
        sides.copy.admin().create_queue(SENDERS, "other", Position::End).await.unwrap();
        write(&sides.source, 0..60).await;
        let mut jobs = Vec::new();
        while jobs.len() < 60 {
            jobs.push(queue.next().await.unwrap());
        }
        sides.create().await;
        assert_eq!(starts_later(&sides).await, [0, 0]);
        assert!(has_setting(&sides.copy, "record.ttl.ms", "1s").await);
        assert_eq!(sides.copy.admin().queue(SENDERS).await.unwrap()[0].dead, 0);
        sides.source.admin().alter_queue(SENDERS, [("record.ttl.ms".to_owned(), None)]).await.unwrap();
        sides.change(MirrorAction::Promote).await;
        for job in jobs.drain(..58) {
            job.ack().await.unwrap();
            sleep(3 * PAUSE).await;
        }
        sides.wait_for(|mirror| mirror.expect("it waits").waits_for.contains("stop its workers")).await;
        sides.ended().await;
        assert_eq!(take_jobs(&sides.copy, "orders", |_| true).await, [58, 59]);
    });
}
