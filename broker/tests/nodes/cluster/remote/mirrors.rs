//! Mirrors in a cluster that has an object store.

use ringlog_client::MirrorAction;

use super::super::mirrors::{Sides, alter};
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
