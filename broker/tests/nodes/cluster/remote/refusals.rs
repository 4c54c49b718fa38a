//! Stores, settings and restores that cannot work.

use super::*;

fn set(url: &str) -> RemoteRequest {
    RemoteRequest::Set(RemoteSpec {
        address: Some(StoreAddress { url: url.into(), ..StoreAddress::default() }),
        ..RemoteSpec::default()
    })
}

#[test]
fn a_store_that_cannot_work_is_refused_with_its_cause() {
    run(1, &[], async |machines| {
        let (site, _other) = (
            Site::bare(machines, SimulatedBucket::create("archive")).await,
            SimulatedBucket::create("other"),
        );
        site.create("orders", 1, TIERED).await;
        site.write("orders", 0..4 * PER_SEGMENT).await;
        sleep(15 * SECOND).await;
        site.bucket.set_behaviour(Behaviour::Down);
        site.refuses(set("sim://archive"), "sim://archive: the simulated store fails").await;
        site.bucket.set_behaviour(Behaviour::Sound);
        assert_eq!((site.read("orders").await.len() as u32, site.bucket.names().len()), (4 * PER_SEGMENT, 0));
        site.refuses(set("archive"), "s3://BUCKET").await;
        assert!(
            site.ask(set("sim://archive")).await.unwrap().notes[0].ends_with("from the disks of: orders")
        );
        site.wait_for_remote("orders", 1).await;
        site.refuses(set("sim://other"), "the cluster uses sim://archive").await;
        site.refuses(
            RemoteRequest::Set(RemoteSpec { keep_ms: Some(1000), ..RemoteSpec::default() }),
            "five times",
        )
        .await;
        site.refuses(RemoteRequest::Unset, "the only copy").await;
        for (settings, words) in [
            (&[("remote.storage.enable", "false")][..], "delete.on.disable"),
            (&[("retention.ms", "500")], "cannot be larger"),
            (&[("cleanup.policy", "compact")], "compaction cannot reach"),
            (&[("remote.restored.from", "1")], "only a restore"),
        ] {
            assert!(site.alter("orders", settings).await.unwrap_err().contains(words), "{words}");
        }
        site.create("table", 1, &[("cleanup.policy", "compact")]).await;
        assert!(
            site.alter("table", &[("cleanup.policy", "delete")])
                .await
                .unwrap_err()
                .contains("would come back")
        );
        site.admin.delete_topic("table").await.unwrap();
        site.create("plain", 1, &[("remote.storage.enable", "false")]).await;
        site.point().await;
        let of = |topic: &str| RestoreSpec { topic: Some(topic.into()), ..RestoreSpec::default() };
        for (spec, words) in [
            (of("orders"), "--as"),
            (of("Order"), "the points have: orders"),
            (of("plain"), "had no copy"),
            (RestoreSpec { at_ms: Some(5), ..of("orders") }, "have expired"),
            (RestoreSpec { new_name: Some("a/b".into()), ..of("orders") }, "a/b"),
            (RestoreSpec { from: address(), ..RestoreSpec::default() }, "only single topics"),
        ] {
            site.refuses(RemoteRequest::Restore(spec), words).await;
        }

        site.alter("orders", &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")])
            .await
            .unwrap();
        assert!(site.admin.offsets("orders", 0, Position::Begin).await.unwrap().offset > 0);
        site.ask(RemoteRequest::Unset).await.unwrap();
        site.ask(set("sim://other")).await.unwrap();
        site.lose(machines).await.refuses(set("sim://archive"), "another cluster uses").await;
    });
}

#[test]
fn an_old_copy_of_a_node_writes_nothing_until_an_operator_says_so() {
    run(2, &[], async |machines| {
        let start = async || {
            machines.start_alone(1);
            drop(connect(1).await);
        };
        start().await;
        let client = client_at(1).await;
        let site = Site { bucket: SimulatedBucket::create("archive"), admin: client.admin(), client };
        site.ask(set("sim://archive")).await.unwrap();
        site.create("orders", 1, TIERED).await;
        site.write("orders", 0..2 * PER_SEGMENT).await;
        site.wait_for_remote("orders", 2 * PER_SEGMENT).await;
        machines.kill(1);
        let copy = machines.hosts[&1].disk().copy();
        start().await;
        site.write("orders", 100..100 + 2 * PER_SEGMENT).await;
        site.wait_for_remote("orders", 4 * PER_SEGMENT).await;
        let lost_ms = site.point().await;
        machines.kill(1);
        machines.hosts[&1].replace_disk(copy);
        let names = site.bucket.names();
        start().await;
        site.write("orders", 200..200 + 2 * PER_SEGMENT).await;
        eventually("a problem", async || {
            site.admin.remote_status().await.unwrap().problems.concat().contains("an old copy")
        })
        .await;
        assert_eq!(site.bucket.names(), names);
        site.restore_as("orders", "newer", Some(lost_ms)).await;
        site.ask(RemoteRequest::Set(RemoteSpec {
            address: address(),
            is_urgent: true,
            ..RemoteSpec::default()
        }))
        .await
        .unwrap();
        site.wait_for_remote("orders", 4 * PER_SEGMENT).await;
        for (topic, from) in [("orders", 200), ("newer", 100)] {
            assert_eq!(
                numbers(&site.read(topic).await),
                Vec::from_iter((0..2 * PER_SEGMENT).chain(from..from + 2 * PER_SEGMENT))
            );
        }
    });
}

#[test]
fn a_restore_waits_for_the_next_regular_point_however_close_the_last_ones_are() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 100).await;
        for _ in 0..6 {
            site.point().await;
        }
        let longer = RemoteSpec { point_ms: Some(200_000), ..RemoteSpec::default() };
        site.ask(RemoteRequest::Set(RemoteSpec { keep_ms: Some(2_000_000), ..longer })).await.unwrap();
        sleep(3 * SECOND).await;
        let restore = RemoteRequest::Restore(RestoreSpec { from: address(), ..RestoreSpec::default() });
        assert!(site.lose(machines).await.ask(restore).await.unwrap().waits.unwrap().1 > 150_000);
    });
}

#[test]
fn a_cluster_at_an_earlier_level_has_no_store() {
    run(1, &[], async |machines| {
        machines.begin_earlier().await;
        machines.restart_with(1, None);
        drop(connect(1).await);
        let refusal = client_at(1).await.admin().remote(set("sim://archive")).await.unwrap_err().to_string();
        assert!(refusal.contains("an object store needs"), "{refusal}");
    });
}

#[test]
fn a_topic_of_one_point_is_found_and_an_old_exact_point_is_taken_only_on_demand() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("alone", 1, &[("replication.factor", "1")]).await;
        for number in 0..50 {
            match number {
                10 => site.create("short", 1, &[]).await,
                11 => site.admin.delete_topic("short").await.unwrap(),
                _ => {}
            }
            site.point().await;
            sleep(PAUSE).await;
        }
        site.restore(RestoreSpec { topic: Some("short".into()), ..RestoreSpec::default() }).await;
        site.create("others", 1, &[]).await;
        machines.kill(site.leader("alone").await);
        site.write("others", 0..3).await;
        let is_partial =
            async || site.ask(RemoteRequest::MakePoint).await.is_ok_and(|made| !made.points[0].is_exact);
        eventually("a partial point", is_partial).await;
        machines.start_alone(LATER);
        drop(connect(LATER).await);
        let drill = RestoreSpec { from: address(), is_drill: true, ..RestoreSpec::default() };
        let refusal = client_at(LATER).await.admin().remote(RemoteRequest::Restore(drill)).await.unwrap_err();
        assert!(refusal.to_string().contains("--partial` has 3 topics with 3 records"), "{refusal}");
    });
}
