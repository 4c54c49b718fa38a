//! Creating and deleting topics, also when the client disconnects or a sync fails.

use super::*;

#[test]
fn a_deleted_topic_ends_its_subscriptions_and_its_name_can_be_used_again() {
    for seed in ringlog_depth::sample(0..10) {
        Simulation::new(seed).run(async {
            let node = SimNode::start(2).await;
            let mut client = WireClient::connect(node.address, Some(seed as u32 % 2)).await;
            for _ in 0..2 {
                create_topic(&mut client, 1).await;
                let handle = open(&mut client, 0).await;
                let offset = append(&mut client, handle, batch_of(&["a"])).await;
                assert_eq!(offset, 0, "nothing of the deleted topic is left");
                let all = Subscribe { from: Position::End, credit_bytes: 1 };
                let (header, _): (_, Subscribed) = client.ask(Kind::Subscribe, handle, &all).await;
                delete_topic(&mut client, "orders").await;
                let ended = client.next_frame().await;
                assert_eq!(ended.header.request, header.request);
                assert_eq!(ended.error().error_code(), ErrorCode::UnknownTopic);
                assert_eq!(refusal_of(&mut client, handle, batch_of(&["b"])).await, ErrorCode::UnknownTopic);
            }
            drop(client);
            node.stop().await;
        });
    }
}

#[test]
fn a_client_that_hangs_up_does_not_stop_its_change_of_topics_half_way() {
    for seed in ringlog_depth::sample(0..20) {
        Simulation::new(seed).run(async {
            let node = SimNode::start(2).await;
            let mut patient = node.connect().await;
            let mut hasty = node.connect().await;
            let create = new_topic("orders", 2);
            hasty.tell(Kind::CreateTopic, 0, &create).await;
            sleep(Duration::from_micros(seed * 20)).await;
            hasty.shutdown();
            while topic_count(&mut patient).await == 0 {
                // The request may be sent only just before the client disconnects.
                answer_to(&mut patient, Kind::CreateTopic, 0, &create).await;
            }
            let handle = open(&mut patient, 1).await;
            append(&mut patient, handle, batch_of(&["a"])).await;

            let mut hasty = node.connect().await;
            let delete = DeleteTopic { name: "orders".into() };
            hasty.tell(Kind::DeleteTopic, 0, &delete).await;
            sleep(Duration::from_micros(seed * 20)).await;
            hasty.shutdown();
            answer_to(&mut patient, Kind::DeleteTopic, 0, &delete).await;
            create_topic(&mut patient, 2).await;
            let handle = open(&mut patient, 1).await;
            assert_eq!(append(&mut patient, handle, batch_of(&["b"])).await, 0);
            drop(patient);
            node.stop().await;
        });
    }
}

#[test]
fn a_topic_whose_deletion_is_in_doubt_takes_nothing_more_and_keeps_its_files() {
    for seed in ringlog_depth::sample(0..10) {
        let simulation = Simulation::new(seed);
        let disk = simulation.disk();
        simulation.run(async {
            let (_node, mut client, handle) = start_and_open(2).await;
            append(&mut client, handle, batch_of(&["kept"])).await;
            let watcher = spawn(fail_the_sync_of_a_change(disk.clone()));
            let delete = DeleteTopic { name: "orders".into() };
            let refused = answer_to(&mut client, Kind::DeleteTopic, 0, &delete).await;
            watcher.await;
            assert_eq!(refused.error().error_code(), ErrorCode::StorageFailed);
            assert_eq!(refusal_of(&mut client, handle, batch_of(&["more"])).await, ErrorCode::Quarantined);
            assert_eq!(high_watermark(&mut client, handle, 0).await, 1);
        });
        simulation.crash();
        // The failed sync has lost its data, so the topic is not deleted.
        let ends = Simulation::with_disk(seed + 100, simulation.disk()).run(log_ends(2));
        assert_eq!(ends, Some([1, 0]), "the topic is there, and so is all that was acknowledged");
    }
}

async fn create_named(client: &mut WireClient, name: &str) -> u64 {
    client.ask::<_, CreateTopicReply>(Kind::CreateTopic, 0, &new_topic(name, 2)).await.1.topic.id
}

/// The creation of a topic fails, and then a topic with the same name is created. After a power failure the
/// directory of the first topic may reappear.
fn fail_a_creation(seed: u64) {
    let simulation = Simulation::new(seed);
    let disk = simulation.disk();
    let made = simulation.run(async {
        let node = SimNode::start(1 + seed as usize % 2).await;
        let mut client = node.connect().await;
        let first = create_named(&mut client, "first").await;
        disk.fail_next_sync(5);
        let refused = answer_to(&mut client, Kind::CreateTopic, 0, &new_topic("orders", 2)).await;
        assert_eq!(refused.error().error_code(), ErrorCode::StorageFailed);
        let made = create_named(&mut client, "orders").await;
        assert_eq!(made, first + 2, "the id of the topic that could not be made is not given again");
        let handle = open(&mut client, 0).await;
        append(&mut client, handle, batch_of(&["kept"])).await;
        made
    });
    simulation.crash();
    let again = Simulation::with_disk(seed + 100, simulation.disk());
    again.run(async {
        let node = SimNode::start(2).await;
        assert_eq!(ends_of(node.address).await, Some([1, 0]));
        let mut client = node.connect().await;
        assert!(create_named(&mut client, "later").await > made);
    });
}

#[test]
fn the_id_of_a_topic_that_could_not_be_made_is_used_up() {
    (0..20).for_each(fail_a_creation);
}
