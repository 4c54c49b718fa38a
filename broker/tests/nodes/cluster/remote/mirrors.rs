//! Mirrors in a cluster that has an object store.

use ringlog_client::MirrorAction;

use super::super::failback::{cut, failback_from, failed_back, part};
use super::super::mirrors::{SOURCE, Sides, alter};
use super::*;

async fn write(client: &Client, numbers: Range<u32>) {
    let producer = client.producer("orders").build().await.unwrap();
    for number in numbers {
        producer.send(record(number)).await.unwrap().await.unwrap();
    }
}

#[test]
fn a_mirror_with_local_retention_goes_on_after_a_restart_and_is_promoted() {
    run(2, &[], async |machines| {
        let site = Site::start(machines, 20).await;
        let sides = Sides::beside(machines, 1).await;
        write(&sides.source, 0..60).await;
        sides.create_with(TIERED).await;
        site.wait_for_remote("orders", 2 * PER_SEGMENT).await;
        machines.kill_all();
        machines.start_all();
        write(&sides.source, 60..70).await;
        sides.caught_up().await;
        sides.change(MirrorAction::Promote).await;
        sides.ended().await;
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(0..70));
    });
}

#[test]
fn a_copy_in_the_store_is_not_compacted_with_its_source_and_says_so() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 20).await;
        let sides = Sides::beside(machines, 1).await;
        let setting = async |topic, key: &str| {
            let config = site.admin.topic(topic).await.unwrap().config;
            config.into_iter().find(|(known, _)| known == key).map(|(_, value)| value)
        };
        let admin = sides.source.admin();
        admin.create_topic("orders-by-key").config("cleanup.policy", "compact").send().await.unwrap();
        write(&sides.source, 0..60).await;
        sides.create_with(&TIERED[..2]).await;
        site.wait_for_remote("orders", 2 * PER_SEGMENT).await;
        assert_eq!(setting("orders-by-key", "cleanup.policy").await.as_deref(), Some("compact"));

        alter(&sides.source, &[("cleanup.policy", "compact")]).await;
        sides.has_problem("topic `orders` does not follow `cleanup.policy=compact`").await;
        sleep(SECOND).await;
        assert_eq!(setting("orders", "cleanup.policy").await, None);
        assert_eq!(
            setting("orders", "retention.ms").await.as_deref(),
            Some("-1"),
            "the source keeps all keys"
        );
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(0..60));

        let off = [("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")];
        site.alter("orders", &off).await.unwrap();
        sides.wait_for(|mirror| mirror.unwrap().problems.is_empty()).await;
        sleep(SECOND).await;
        assert_eq!(setting("orders", "cleanup.policy").await.as_deref(), Some("compact"));
    });
}

#[test]
fn a_failback_moves_records_of_the_store_into_a_side_file_and_changes_no_restore_point() {
    // The rest reaches into the segments that only the store has, or is only in journals.
    for (common, rest) in [(20, 60), (40, 3)] {
        run(2, &["log cut for a failback"], async |machines| {
            let site = Site::start(machines, 100).await;
            let sides = Sides::beside(machines, 1).await;
            write(&sides.source, 0..common).await;
            sides.create_with(TIERED).await;
            part(&sides).await;
            write(&site.client, 100..100 + rest).await;
            site.wait_for_remote("orders", common + rest - 2 * PER_SEGMENT).await;
            let before = site.point().await;
            write(&sides.source, 200..270).await;
            alter(&sides.source, &[("retention.ms", "-1")]).await;
            sides.change(MirrorAction::Create(failback_from(SOURCE))).await;
            assert_eq!(failed_back(&site.client).await, [cut(common.into(), rest)]);
            sides.caught_up().await;
            site.wait_for_remote("orders", common + 2 * PER_SEGMENT).await;
            let after = site.point().await;
            site.restore_as("orders", "before", Some(before)).await;
            site.restore_as("orders", "after", Some(after)).await;
            let new = Vec::from_iter((0..common).chain(200..270));
            assert_eq!(numbers(&site.read("orders").await), new);
            assert_eq!(numbers(&site.read("after").await), new);
            assert_eq!(
                numbers(&site.read("before").await),
                Vec::from_iter((0..common).chain(100..100 + rest))
            );
            assert_eq!(machines.kept_aside(2).await, Vec::from_iter((common..common + rest).map(i64::from)));
        });
    }
}

#[test]
fn a_promotion_and_a_failback_end_with_a_restore_point() {
    run(3, &["log cut for a failback"], async |machines| {
        let site = Site::start(machines, 3000).await;
        let sides = Sides::beside(machines, 1).await;
        let newest = async |name: &str| {
            sleep(Duration::from_secs(20)).await;
            site.restore_as("orders", name, None).await;
            numbers(&site.read(name).await)
        };
        site.point().await;
        write(&sides.source, 0..20).await;
        sides.create_with(TIERED).await;
        part(&sides).await;
        assert_eq!(newest("promoted").await, Vec::from_iter(0..20));
        write(&site.client, 100..103).await;
        alter(&sides.source, &[("retention.ms", "-1")]).await;
        site.point().await;
        sides.change(MirrorAction::Create(failback_from(SOURCE))).await;
        assert_eq!(failed_back(&site.client).await, [cut(20, 3)]);
        assert_eq!(newest("returned").await, Vec::from_iter(0..20));
    });
}
