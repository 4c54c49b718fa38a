//! Only the broker writes to the logs of its coordinators. What a client writes there would count as the
//! state of groups and transactions at the next start.

use ringlog_kafka::messages::TopicName;
use ringlog_kafka::{Code, StrBytes};
use ringlog_protocol::messages::{GroupAction, GroupOffset, GroupReply, GroupRequest, Join, Resume, Resumed};

use super::kafka::{KafkaClient, produce, start_node};
use super::*;

const TOPIC: &str = "__consumer_offsets";

#[test]
fn clients_of_no_protocol_write_to_the_log_of_a_coordinator() {
    Simulation::new(1).run(async {
        let node = start_node(2).await;
        let mut client = node.connect().await;
        // The first request about a group creates the topic.
        let group = GroupRequest { group: "g".into(), action: GroupAction::Describe };
        assert!(client.try_ask::<_, GroupReply>(Kind::Group, 0, &group).await.is_err());
        for partition in 0..2 {
            let (header, _): (_, Opened) =
                client.ask(Kind::Open, 0, &Open { topic: TOPIC.into(), partition }).await;
            let produced = client.try_send_batch(header.handle, batch_of(&["a"])).await.map(drop);
            let resume = Resume { name: "import".into() };
            let resumed = client.try_ask::<_, Resumed>(Kind::Resume, header.handle, &resume).await.map(drop);
            let join = Join { transaction: "t".into(), producer: 1, epoch: 0 };
            let joined = client.try_ask::<_, ()>(Kind::Join, header.handle, &join).await.map(drop);
            for answer in [produced, resumed, joined] {
                assert_eq!(answer.unwrap_err().error_code(), ErrorCode::InvalidTopicName);
            }
        }

        let mut client = KafkaClient::connect().await;
        let mut request = produce(-1, &[(0, batch_of(&["a"])), (1, batch_of(&["a"]))]);
        request.topic_data[0].name = TopicName(StrBytes::from_static_str(TOPIC));
        for answer in &client.ask(9, &request).await.responses[0].partition_responses {
            assert_eq!(answer.error_code, Code::InvalidTopicException.code());
        }
    });
}

#[test]
fn a_group_whose_name_does_not_fit_into_the_log_is_refused() {
    Simulation::new(1).run(async {
        let node = SimNode::start(1).await;
        let mut client = node.connect().await;
        create_topic(&mut client, 1).await;
        // The second commit to a coordinator could be served in place.
        for (bytes, fits) in [(32_767, true), (32_767, true), (32_768, false), (32_768, false)] {
            let offsets = vec![GroupOffset { topic: "orders".into(), partition: 0, offset: 1 }];
            let action = GroupAction::Commit { member: String::new(), epoch: -1, offsets };
            let commit = GroupRequest { group: "g".repeat(bytes), action };
            let committed = client.try_ask::<_, GroupReply>(Kind::Group, 0, &commit).await;
            assert_eq!(committed.is_ok(), fits, "{bytes}");
        }
    });
}
