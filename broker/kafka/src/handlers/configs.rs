//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs: the settings of topics and groups. The settings
//! of brokers come from their command lines, so clients can only read them, except for the rates of moves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ringlog_broker_base::config::{ListenerConfig, Mode};
use ringlog_broker_base::limits::{MAX_METADATA_BYTES, MAX_TRANSACTION_MS, OFFSETS_KEPT_MS};
use ringlog_broker_base::metadata::topic::{Alteration, Topic};
use ringlog_broker_base::metadata::topic_config::{
    Described, REPLICAS, SettingChange, describe_settings, is_list, is_own,
};
use ringlog_broker_base::metadata::topic_defaults::default_min_in_sync;
use ringlog_broker_engine::coordinators::groups::classic;
use ringlog_broker_kafka_connection::brokers::own_id;
use ringlog_broker_kafka_connection::client::{Call, Core};
use ringlog_broker_kafka_connection::errors::{
    Refusal, for_missing_topic, invalid, number_and_message, refusal, refused,
};

use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::error::TopicError;
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::{operation, topic_settings, topics};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::messages::describe_configs_request::DescribeConfigsResource;
use ringlog_kafka::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use ringlog_kafka::messages::incremental_alter_configs_request::AlterConfigsResource;
use ringlog_kafka::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use ringlog_kafka::messages::{
    AlterConfigsRequest, AlterConfigsResponse, DescribeConfigsRequest, DescribeConfigsResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, alter_configs_response,
};
use ringlog_kafka::{Code, StrBytes};
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::cluster::state::KAFKA;

use super::{group_configs, move_rates};

/// Kinds of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
/// Where a value comes from.
const OF_TOPIC: i8 = 1;
const OF_BROKER: i8 = 4;
const DEFAULT: i8 = 5;
const OF_GROUP: i8 = 8;
/// What a change does. The last two are for values that are lists.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// Whether a value was set, or is the default. The number of replicas always counts as a default: it is a
/// setting only in Ringlog, and tools should not compare it.
pub fn source(setting: &Described) -> i8 {
    if setting.is_set && setting.key != REPLICAS { OF_TOPIC } else { DEFAULT }
}

/// The value of a setting.
pub fn value_of(setting: &Described) -> Option<StrBytes> {
    Some(StrBytes::from_string(setting.value.clone()))
}

/// A value that a client has sent. Kafka ignores spaces around it, and around the items of a list.
pub fn trimmed(value: &str) -> String {
    value.split(',').map(str::trim).collect::<Vec<_>>().join(",")
}

/// Lists the settings.
pub async fn describe(call: &Call, asked: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let results = asked.resources.iter().map(|resource| {
        let result = DescribeConfigsResult::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
        let allowed = check_describe(call, resource.resource_type, &resource.resource_name);
        match allowed.and_then(|()| settings_of(call, resource)) {
            Ok(settings) => {
                // Ringlog's own topic settings are shown as read-only: MirrorMaker copies changeable settings
                // to other clusters, which may not know them.
                let is_read_only = |setting: &Described| match resource.resource_type {
                    TOPIC => is_own(setting.key),
                    GROUP => !group_configs::is_changeable(setting.key),
                    _ => !move_rates::is_rate(setting.key),
                };
                let settings = settings.iter().map(|setting| {
                    let source = match resource.resource_type {
                        BROKER if move_rates::is_rate(setting.key) => {
                            move_rates::source(&resource.resource_name)
                        }
                        BROKER if setting.is_set => OF_BROKER,
                        GROUP if setting.is_set => OF_GROUP,
                        _ => source(setting),
                    };
                    let described = describe_one(setting, source, asked.include_synonyms);
                    described.with_read_only(is_read_only(setting))
                });
                result.with_configs(settings.collect())
            }
            Err(code) => refused!(result, code),
        }
    });
    DescribeConfigsResponse::default().with_results(results.collect())
}

fn check_describe(call: &Call, resource_type: i8, name: &str) -> Result<(), Code> {
    match resource_type {
        TOPIC => call.check::<to::DescribeTopicConfigs, _>(name).map(drop),
        GROUP => call.check::<to::DescribeGroupConfigs, _>(name).map(drop),
        _ => call.check::<to::DescribeBrokerConfigs, _>(()).map(drop),
    }
}

fn settings_of(call: &Call, resource: &DescribeConfigsResource) -> Result<Vec<Described>, Code> {
    let core = &*call.core;
    let mut settings = match resource.resource_type {
        TOPIC => {
            let (table, name) = (core.shard.topics().borrow(), &resource.resource_name);
            topic_settings::describe(&core.shard, table.get(name).ok_or_else(|| for_missing_topic(name))?)
        }
        // Without a number, these are the settings that clients have changed on all brokers.
        BROKER if resource.resource_name.is_empty() => move_rates::describe(&core.shard, ""),
        BROKER if *resource.resource_name == *own_id(&core.shard).to_string() => settings_of_broker(core)
            .into_iter()
            .chain(move_rates::describe(&core.shard, &resource.resource_name))
            .collect(),
        GROUP if !resource.resource_name.is_empty() => {
            group_configs::describe(call, &resource.resource_name)?
        }
        _ => return Err(Code::InvalidRequest),
    };
    if let Some(keys) = resource.configuration_keys.as_ref().filter(|keys| !keys.is_empty()) {
        settings.retain(|setting| keys.iter().any(|key| &**key == setting.key));
    }
    Ok(settings)
}

/// The advertised listeners in Kafka's format. An unnamed one is named after its security protocol.
fn advertised_listeners(shard: &Shard) -> String {
    let describe = |listener: ListenerConfig| {
        let address = shard.node().addresses.of(&listener.key());
        let login = if listener.authentication == Mode::Off { "" } else { "SASL_" };
        let transport = if listener.tls == Mode::Off { "PLAINTEXT" } else { "SSL" };
        let name = listener.name.map_or(format!("{login}{transport}"), |name| name.to_uppercase());
        (listener.protocol == KAFKA && !address.is_empty()).then(|| format!("{name}://{address}"))
    };
    Vec::from_iter(shard.security().node().config.all_listeners().into_iter().filter_map(describe)).join(",")
}

/// The settings that tools look for: whether topics can be created and deleted, and the defaults of new
/// topics.
fn settings_of_broker(core: &Core) -> Vec<Described> {
    let setting = |key, value: String| Described { key, value, is_set: false };
    let of_topics = describe_settings(&BTreeMap::new());
    let default = |topic_key: &str| {
        let found = of_topics.iter().find(|setting| setting.key == topic_key);
        found.expect("a setting of topics").value.clone()
    };
    let replicas = Layout::of(&core.shard).map_or(1, |layout| layout.default_replicas() as u32);
    vec![
        Described { key: "advertised.listeners", value: advertised_listeners(&core.shard), is_set: true },
        setting("auto.create.topics.enable", (core.new_topics > 0).to_string()),
        setting("broker.id", own_id(&core.shard).to_string()),
        setting("compression.type", default("compression.type")),
        setting("default.replication.factor", replicas.to_string()),
        setting("delete.topic.enable", true.to_string()),
        setting("group.max.session.timeout.ms", classic::SESSION.end().as_millis().to_string()),
        setting("group.min.session.timeout.ms", classic::SESSION.start().as_millis().to_string()),
        // Kafka 4 has no such setting. Consoles still choose their requests by it.
        setting("inter.broker.protocol.version", "4.0".to_owned()),
        setting("log.cleanup.policy", default("cleanup.policy")),
        setting("log.message.timestamp.type", default("message.timestamp.type")),
        setting("log.retention.bytes", default("retention.bytes")),
        setting("log.retention.ms", default("retention.ms")),
        setting("log.segment.bytes", default("segment.bytes")),
        setting("message.max.bytes", default("max.message.bytes")),
        setting("min.insync.replicas", default_min_in_sync(replicas).to_string()),
        setting("node.id", own_id(&core.shard).to_string()),
        setting("num.partitions", core.default_partitions().to_string()),
        setting("offset.metadata.max.bytes", MAX_METADATA_BYTES.to_string()),
        setting("offsets.retention.minutes", (OFFSETS_KEPT_MS / 60_000).to_string()),
        setting("offsets.topic.replication.factor", replicas.to_string()),
        setting("transaction.max.timeout.ms", MAX_TRANSACTION_MS.to_string()),
        setting("transaction.state.log.replication.factor", replicas.to_string()),
    ]
}

/// Kafka's number for the type of a setting.
fn type_of(setting: &Described) -> i8 {
    const BOOLEAN: i8 = 1;
    const STRING: i8 = 2;
    const INT: i8 = 3;
    const LONG: i8 = 5;
    const DOUBLE: i8 = 6;
    const LIST: i8 = 7;
    let is_long = |key: &str| {
        let is_time = key.ends_with(".ms") && !key.starts_with("share.");
        is_time || key.ends_with("retention.bytes") || key == "flush.messages" || move_rates::is_rate(key)
    };
    let is_list = |key| is_list(key) || ["advertised.listeners", "log.cleanup.policy"].contains(&key);
    match (setting.key, &*setting.value) {
        (_, "true" | "false") => BOOLEAN,
        (key, _) if is_list(key) => LIST,
        (key, value) if value.parse::<i64>().is_ok() && is_long(key) => LONG,
        (_, value) if value.parse::<i64>().is_ok() => INT,
        (_, value) if value.parse::<f64>().is_ok() => DOUBLE,
        _ => STRING,
    }
}

fn describe_one(setting: &Described, source: i8, with_synonyms: bool) -> DescribeConfigsResourceResult {
    let name = StrBytes::from_static_str(setting.key);
    let synonym = DescribeConfigsSynonym::default()
        .with_name(name.clone())
        .with_value(value_of(setting))
        .with_source(source);
    DescribeConfigsResourceResult::default()
        .with_name(name)
        .with_value(value_of(setting))
        .with_config_source(source)
        .with_config_type(type_of(setting))
        .with_documentation(None)
        .with_synonyms(if with_synonyms { vec![synonym] } else { Vec::new() })
}

/// Changes settings, on the controller's core.
pub async fn alter(call: &Call, asked: IncrementalAlterConfigsRequest) -> IncrementalAlterConfigsResponse {
    let names = asked.resources.iter().map(|resource| resource.resource_name.clone()).collect();
    let plan = |at: usize| plan_change(call, &asked.resources[at]);
    let done = change_all(call, names, &plan, asked.validate_only).await;
    let responses = asked.resources.into_iter().zip(done).map(|(resource, done)| {
        let (code, message) = number_and_message(done);
        AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name)
            .with_error_code(code)
            .with_error_message(message)
    });
    IncrementalAlterConfigsResponse::default().with_responses(responses.collect())
}

type AllowedTopic = Allowed<to::AlterTopicConfigs, Arc<Topic>>;

/// The resource whose settings change.
enum Target {
    Topic(AllowedTopic),
    Group(String),
    /// The changes have the keys of the cluster's settings.
    Cluster(Allowed<to::AlterBrokerConfigs>),
}

/// What to change. `None`: there is nothing to do.
type Planned = Result<Option<(Target, Vec<SettingChange>)>, Refusal>;

fn plan_change(call: &Call, resource: &AlterConfigsResource) -> Planned {
    let is_possible = |name, operation| operation == DELETE || operation == SET && move_rates::is_rate(name);
    if resource.resource_type == BROKER
        && resource.configs.iter().all(|one| is_possible(&one.name, one.config_operation))
    {
        let allowed = call.check(())?;
        let asked = resource
            .configs
            .iter()
            .map(|one| (&*one.name, one.value.as_deref().filter(|_| one.config_operation == SET)));
        return Ok(move_rates::change(&resource.resource_name, asked)?
            .map(|change| (Target::Cluster(allowed), vec![change])));
    }
    let target = find_target(call, resource.resource_type, &resource.resource_name)?;
    let present = match &target {
        Target::Topic(topic) => describe_settings(&topic.config),
        Target::Group(_) | Target::Cluster(_) => Vec::new(),
    };
    let mut changes: Vec<SettingChange> = Vec::new();
    for config in &resource.configs {
        let value = match (config.config_operation, config.value.as_deref().map(trimmed)) {
            (SET, Some(value)) => Some(value),
            (DELETE, _) => None,
            (APPEND | SUBTRACT, Some(changed)) if is_list(&config.name) => {
                let present = present.iter().find(|setting| setting.key == &*config.name);
                let present = present.map_or(String::new(), |setting| trimmed(&setting.value));
                let kept = present
                    .split(',')
                    .filter(|one| !one.is_empty() && !changed.split(',').any(|other| other == *one));
                let added = changed.split(',').filter(|_| config.config_operation == APPEND);
                Some(kept.chain(added).collect::<Vec<_>>().join(","))
            }
            _ => {
                let message =
                    format!("`{}` is not a list, so its value can only be set or deleted", &*config.name);
                return Err(Refusal::new(Code::InvalidConfig, message));
            }
        };
        changes.push((config.name.to_string(), value));
    }
    Ok(Some((target, changes)))
}

fn find_target(call: &Call, resource_type: i8, name: &str) -> Result<Target, Refusal> {
    match resource_type {
        TOPIC => {
            let name = call.check(name)?;
            let topic = call.shard().topics().borrow().get(*name).cloned();
            Ok(Target::Topic(name.with(topic.ok_or(Code::UnknownTopicOrPartition)?)))
        }
        GROUP => Ok(Target::Group(call.check::<to::AlterGroupConfigs, _>(name)?.to_string())),
        _ => {
            call.check::<to::AlterBrokerConfigs, _>(())?;
            Err(invalid(
                "only the settings of topics and groups can be changed; a broker has them from its command line",
            ))
        }
    }
}

/// Changes topics, all at the same time, and groups. If a request has a topic twice, the second change is
/// planned after the first one is made. `plan` gets an index into `names`.
async fn change_all(
    call: &Call,
    names: Vec<StrBytes>,
    plan: &dyn Fn(usize) -> Planned,
    only_check: bool,
) -> Vec<Result<(), Refusal>> {
    let mut results = Vec::with_capacity(names.len());
    while results.len() < names.len() {
        let mut seen = BTreeSet::new();
        let different = (results.len()..names.len()).take_while(|at| seen.insert(&names[*at]));
        let planned: Vec<Planned> = different.map(plan).collect();
        let wanted = planned.iter().flatten().flatten().filter_map(|(target, changes)| match target {
            Target::Topic(topic) => {
                Some(topic.with(Alteration { name: topic.name.clone(), changes: changes.clone() }))
            }
            Target::Group(_) | Target::Cluster(_) => None,
        });
        let wanted = Vec::from_iter(wanted);
        let made: Vec<Result<(), TopicError>> = if only_check {
            let mut validated = Vec::new();
            for one in &wanted {
                validated.push(topics::validate_alteration(call.shard(), one).await.map(drop));
            }
            validated
        } else {
            topics::alter_all(call.shard(), &call.caller, wanted).await
        };
        let mut made = made.into_iter();
        for planned in planned {
            results.push(match planned {
                Ok(Some((Target::Topic(_), _))) => {
                    made.next().expect("each change has a result").map_err(|error| refusal(&error))
                }
                Ok(Some((Target::Group(group), changes))) => {
                    group_configs::change(call, &group, changes, only_check).await
                }
                Ok(Some((Target::Cluster(_), changes))) if only_check => {
                    operation::check_settings(call.shard(), changes).map_err(|error| refusal(&error))
                }
                Ok(Some((Target::Cluster(allowed), changes))) => {
                    operation::change_settings(call.shard(), &call.caller, allowed, changes)
                        .await
                        .map_err(|error| refusal(&error))
                }
                nothing => nothing.map(drop),
            });
        }
    }
    results
}

/// Replaces all settings, on the controller's core. Those that the request does not name get their
/// defaults.
pub async fn replace(call: &Call, asked: AlterConfigsRequest) -> AlterConfigsResponse {
    let names = asked.resources.iter().map(|resource| resource.resource_name.clone()).collect();
    let plan = |at: usize| {
        let resource = &asked.resources[at];
        let target = find_target(call, resource.resource_type, &resource.resource_name)?;
        let set = resource.configs.iter();
        let set = set.map(|config| (config.name.to_string(), config.value.as_deref().map(trimmed)));
        let changes = match &target {
            Target::Topic(topic) => {
                // Kafka's clients do not know our own settings, so they cannot name them.
                let unset = topic.config.keys().filter(|key| !is_own(key)).map(|key| (key.clone(), None));
                Vec::from_iter(unset.chain(set).collect_cold::<BTreeMap<_, _>>())
            }
            Target::Group(group) => group_configs::replacing(call, group, set),
            Target::Cluster(_) => unreachable!("`find_target` refuses brokers"),
        };
        Ok(Some((target, changes)))
    };
    let done = change_all(call, names, &plan, asked.validate_only).await;
    let responses = asked.resources.into_iter().zip(done).map(|(resource, done)| {
        let (code, message) = number_and_message(done);
        alter_configs_response::AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name)
            .with_error_code(code)
            .with_error_message(message)
    });
    AlterConfigsResponse::default().with_responses(responses.collect())
}
