//! A mirror whose source needs TLS and authentication, and has ACLs.

use ringlog_client::{MirrorAction, MirrorSpec};
use ringlog_kafka::Code;
use ringlog_kafka::messages::DescribeProducersRequest;
use ringlog_kafka::schedules::{ScheduleRequest, TAG, decode_answers, encode_requests};
use ringlog_reactor::sleep;
use ringlog_security::access::Operation::{Alter, Describe, Read, Write};

use super::*;

const SOURCE: &str = "127.0.0.1:9093";
const PAYMENTS: Resource<'_> = Resource(ResourceKind::Topic, "payments");
const LOOKED_AGAIN: Duration = Duration::from_secs(12);

async fn write_properties(password: &str) {
    let text = format!(
        "security.protocol=SASL_SSL\nssl.ca.location=/keys/clients\nsasl.mechanism=SCRAM-SHA-256\nsasl.username=admin\nsasl.password={password}"
    );
    fs::create_dir_all("/etc/ringlog/mirrors").await.unwrap();
    fs::replace("/etc/ringlog/mirrors/old", text.as_bytes()).await.unwrap();
}

#[test]
fn acls_follow_their_source_and_those_of_this_cluster_stay() {
    run(&[], async |secured| {
        let kafka = Some(KafkaConfig::on(SOURCE.parse().unwrap()));
        let node = SimNode::start_as(
            BrokerConfig { data_dir: "/source".into(), kafka, security: required(), ..config() },
            1,
        )
        .await;
        let source = client_of("admin").connect([node.address.to_string()]).await.unwrap();
        let (source, here) = (source.admin(), secured.admin.admin());
        source.create_topic(PAYMENTS.1).send().await.unwrap();
        let [both, copied] = [Read, Write].map(|operation| Rule::allow("alice", operation, PAYMENTS));
        let all = [
            both.clone(),
            copied.clone(),
            Rule::allow("alice", Alter, CLUSTER),
            Rule::allow("alice", Read, OTHER),
        ];
        source.add_rules(&all).await.unwrap();
        here.add_rules(&all[..1]).await.unwrap();

        let (from, topics) = (vec![SOURCE.to_owned()], PAYMENTS.1.to_owned());
        let spec =
            MirrorSpec { from, topics, properties: "old".into(), copies_acls: true, ..MirrorSpec::default() };
        write_properties("a wrong password").await;
        let refused =
            here.change_mirror("old", MirrorAction::Create(spec.clone())).await.unwrap_err().to_string();
        assert!(refused.contains("login") && !refused.contains("a wrong password"), "{refused}");
        write_properties(PASSWORD).await;
        here.change_mirror("old", MirrorAction::Create(spec)).await.unwrap();
        sleep(LOOKED_AGAIN).await;
        assert_eq!(here.rules().await.unwrap(), [both.clone(), copied]);
        source.remove_rules(&all).await.unwrap();
        sleep(LOOKED_AGAIN).await;
        assert_eq!(here.rules().await.unwrap(), [both]);
    });
}

#[test]
fn scheduled_records_are_only_given_to_a_user_who_may_read_their_topic() {
    run(&[], async |secured| {
        secured.admin.admin().create_topic(PAYMENTS.1).send().await.unwrap();
        let scheduler = secured.admin.producer(PAYMENTS.1).build_scheduler().await.unwrap();
        scheduler
            .send_after(ringlog_client::Record::new("later"), LOOKED_AGAIN)
            .await
            .unwrap()
            .await
            .unwrap();
        let found = kafka("admin").await.ask(12, &crate::kafka::metadata_of([PAYMENTS.1])).await;
        let question =
            ScheduleRequest { partition: (found.topics[0].topic_id, 0), leader_epoch: -1, from: 0 };
        let ask = async |field| {
            let request = DescribeProducersRequest::default().with_unknown_tagged_field(TAG, field);
            let mut reply = kafka("alice").await.ask(0, &request).await;
            decode_answers(reply.unknown_tagged_fields.remove(&TAG).unwrap()).unwrap().remove(0)
        };
        let field = encode_requests([question].into_iter());
        secured.allow(&[(Describe, PAYMENTS), (Write, PAYMENTS)]).await;
        assert_eq!(ask(field.clone()).await, Err(Code::TopicAuthorizationFailed.code()));
        secured.allow(&[(Read, PAYMENTS)]).await;
        assert_eq!(ask(field.slice(1..)).await, Err(Code::InvalidRequest.code()));
        assert_eq!(ask(field).await.unwrap().unwrap().range, (0, 1));
    });
}
