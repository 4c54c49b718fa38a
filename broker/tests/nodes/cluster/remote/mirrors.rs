//! Mirrors in a cluster that has an object store.

use ringlog_client::MirrorAction;

use super::super::mirrors::Sides;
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
