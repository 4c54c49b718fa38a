//! Changes of settings, and their validations.

use ringlog_client::ChangeCluster;
use ringlog_kafka::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ringlog_kafka::messages::create_topics_request::CreatableTopic;
use ringlog_kafka::messages::{AlterConfigsRequest, CreateTopicsRequest};
use ringlog_kafka::reply::text;
use ringlog_protocol::messages::AlterTopic;

use super::*;
use crate::kafka::KafkaClient;

type Setting = (&'static str, &'static str);

const OFF: Setting = ("remote.storage.enable", "false");
const ACCEPT: Setting = ("remote.log.delete.on.disable", "true");

fn owned(settings: &[Setting]) -> Vec<(String, String)> {
    settings.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
}

async fn validate(site: &Site, topic: &str, settings: &[Setting]) -> Result<Vec<String>, String> {
    let changes = owned(settings).into_iter().map(|(key, value)| (key, Some(value)));
    site.admin.validator().alter_topic(topic, changes).await.map_err(|error| error.to_string())
}

/// The validation and the change are refused with the same message, which has these words.
async fn assert_refused(site: &Site, topic: &str, settings: &[Setting], words: &str) {
    let refusal = validate(site, topic, settings).await.expect_err(words);
    assert!(refusal.contains(words), "{settings:?}: {refusal}");
    assert_eq!(site.alter(topic, settings).await, Err(refusal));
}

/// Replaces all settings of `orders` with Kafka's request. Returns the message of a refusal.
async fn replace(settings: &[Setting], only_validates: bool) -> String {
    let config = |(key, value): &Setting| {
        AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)))
    };
    let resource = AlterConfigsResource::default().with_resource_type(2).with_resource_name(text("orders"));
    let resource = resource.with_configs(settings.iter().map(config).collect());
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    let mut client = KafkaClient::connect_to(kafka_address(1)).await.unwrap();
    let reply = client.ask(2, &request.with_validate_only(only_validates)).await;
    reply.responses[0].error_message.as_deref().unwrap_or_default().to_owned()
}

#[test]
fn only_the_request_itself_gives_up_the_only_copy() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 5).await;
        site.create("orders", 1, &[TIERED, &[ACCEPT, ("replication.factor", "2")]].concat()).await;
        site.write("orders", 0..3 * PER_SEGMENT).await;
        site.wait_for_remote("orders", 3 * PER_SEGMENT).await;
        let loss = "drops 48 records that only the object store has";
        assert_refused(&site, "orders", &[OFF], loss).await;
        assert_refused(&site, "orders", &[ACCEPT, OFF, (ACCEPT.0, "false")], loss).await;
        assert_refused(&site, "orders", &[("cleanup.policy", "compact")], loss).await;
        for only_validates in [true, false] {
            assert!(replace(&[OFF], only_validates).await.contains(loss));
        }
        assert_eq!(replace(&[OFF, ACCEPT], true).await, "");

        // The topic's stored number of replicas stays 2, and the cluster accepts 3.
        let grow = ChangeCluster::Reassign { topic: "orders".into(), partition: 0, nodes: vec![1, 2, 3] };
        site.admin.change_cluster(grow).await.unwrap();
        sleep(10 * SECOND).await;
        assert_refused(&site, "orders", &[OFF, ("replication.factor", "3")], loss).await;

        assert!(validate(&site, "orders", &[OFF, ACCEPT]).await.unwrap()[0].contains(loss));
        assert_eq!(numbers(&site.read("orders").await), Vec::from_iter(0..48));
        site.alter("orders", &[OFF, ACCEPT]).await.unwrap();
        assert!(site.read("orders").await.is_empty());
    });
}

#[test]
fn a_copy_is_switched_off_freely_if_that_is_known_to_drop_nothing() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 5).await;
        site.create("backup", 1, &[]).await;
        site.create("accepted", 1, &[TIERED, &[ACCEPT]].concat()).await;
        site.create("tiered", 1, TIERED).await;
        site.create("table", 1, &[("cleanup.policy", "compact")]).await;
        site.create("lonely", 1, &[ACCEPT, ("replication.factor", "1")]).await;
        site.write("backup", 0..5).await;
        site.point().await;
        assert!(validate(&site, "backup", &[OFF]).await.unwrap()[0].contains("drops 0 records"));
        site.alter("backup", &[OFF]).await.unwrap();
        assert_eq!(numbers(&site.read("backup").await), [0, 1, 2, 3, 4]);
        site.alter("accepted", &[OFF]).await.unwrap();
        assert_refused(&site, "tiered", &[OFF], "local retention removes").await;
        assert_refused(&site, "table", &[("cleanup.policy", "delete")], "drops 0 records").await;

        machines.kill(site.leader("lonely").await);
        sleep(10 * SECOND).await;
        site.admin.topics().await.unwrap();
        assert_refused(&site, "lonely", &[OFF], "an unknown number of records").await;
        site.alter("lonely", &[OFF, ACCEPT]).await.unwrap();
    });
}

#[test]
fn a_validation_is_refused_like_its_change_and_changes_nothing() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 5).await;
        site.create("orders", 1, &[]).await;
        let (before, validator) = (site.admin.topics().await.unwrap(), site.admin.validator());
        for (setting, words) in [
            (("local.retention.ms", "999999999999"), "cannot be larger"),
            (("min.insync.racks", "2"), "start them with --rack"),
            (("mirror.name", "m"), "only a mirror"),
            (("queue.name", "q"), "only the broker"),
            (("remote.earlier.ids", "7"), "only a restore"),
            (("confluent.value.schema.validation", "true"), "needs a registry"),
            (("segment.ms", "0"), "a number from 1"),
        ] {
            assert_refused(&site, "orders", &[setting], words).await;
            assert!(replace(&[setting], true).await.contains(words), "{words}");
            let refusal = validator.create_topic("new", 1, owned(&[setting])).await.unwrap_err();
            assert!(refusal.to_string().contains(words), "{refusal}");
            let created = site.admin.create_topic("new").config(setting.0, setting.1).send().await;
            assert_eq!(created.unwrap_err(), refusal);
        }
        assert!(validator.create_topic("orders", 1, []).await.unwrap_err().to_string().contains("exists"));
        assert!(validator.add_partitions("orders", 1).await.unwrap_err().to_string().contains("only grow"));
        assert!(validator.delete_topic("new").await.unwrap_err().to_string().contains("no topic"));

        let config = vec![("segment.ms".to_owned(), Some("0".to_owned()))];
        let both = AlterTopic { partitions: 2, name: "orders".into(), config };
        connect(1).await.try_ask::<_, ()>(Kind::AlterTopic, 0, &both).await.unwrap_err();

        let complete = owned(&[("min.insync.replicas", "2"), ("replication.factor", "3")]);
        assert_eq!(validator.create_topic("new", 1, []).await.unwrap(), complete);
        assert_eq!(validate(&site, "orders", &[("retention.ms", "5")]).await, Ok(Vec::new()));
        validator.add_partitions("orders", 2).await.unwrap();
        validator.delete_topic("orders").await.unwrap();

        let new = CreatableTopic::default().with_name(text("new").into());
        let new = new.with_num_partitions(1).with_replication_factor(-1);
        let request = CreateTopicsRequest::default().with_topics(vec![new]).with_validate_only(true);
        let mut client = KafkaClient::connect_to(kafka_address(1)).await.unwrap();
        let planned = client.ask(5, &request).await.topics.remove(0);
        let copy = planned.configs.iter().flatten().find(|one| &*one.name == OFF.0).unwrap();
        assert_eq!((planned.replication_factor, copy.value.as_deref()), (3, Some("true")));
        assert_eq!(site.admin.topics().await.unwrap(), before);
    });
}
