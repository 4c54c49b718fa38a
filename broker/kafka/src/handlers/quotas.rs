//! DescribeClientQuotas and AlterClientQuotas. They run on the controller's core.

use std::collections::BTreeMap;

use ringlog_broker_engine::ops::access_changes::{check_change, quotas};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{Refusal, invalid, number_and_message, refusal, refused};
use ringlog_kafka::messages::describe_client_quotas_request::ComponentData;
use ringlog_kafka::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use ringlog_kafka::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse, alter_client_quotas_request as wanted,
    alter_client_quotas_response as altered,
};
use ringlog_kafka::reply::text;
use ringlog_security::access::{Change, Entity, Key, Name, Rate};

const USER: &str = "user";
const CLIENT: &str = "client-id";
/// How a filter compares a name. Any other number matches every entity of that kind.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;

/// The kinds that an entity has, with their names. `None` is the default.
fn parts(entity: &Entity) -> Vec<(&str, Option<&str>)> {
    let parts =
        [(USER, &entity.user), (CLIENT, &entity.client)].into_iter().filter_map(|(kind, name)| match name {
            Name::Is(name) => Some((kind, Some(name.as_str()))),
            Name::Default => Some((kind, None)),
            Name::Any => None,
        });
    parts.collect()
}

/// Lists the quotas that match a filter.
pub async fn describe(call: &Call, asked: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
    let response = DescribeClientQuotasResponse::default();
    let allowed = match call.check(()) {
        Ok(allowed) => allowed,
        Err(denied) => return refused!(response.with_entries(None), denied),
    };
    let (all, mut found) = (quotas(call.shard(), allowed).await, BTreeMap::<_, Vec<_>>::new());
    // Kafka's tools refuse to change or delete a quota whose name they do not know.
    for ((entity, rate), limit) in all.0.iter().filter(|((_, rate), _)| *rate != Rate::Requests) {
        let parts = parts(entity);
        let has = |filter: &ComponentData| match filter.match_type {
            EXACT => parts.contains(&(&filter.entity_type, filter._match.as_deref())),
            DEFAULT => parts.contains(&(&filter.entity_type, None)),
            _ => parts.iter().any(|(kind, _)| *kind == &*filter.entity_type),
        };
        if asked.components.iter().all(has) && (!asked.strict || asked.components.len() == parts.len()) {
            let value = ValueData::default().with_key(rate.to_string().into()).with_value(*limit);
            found.entry(parts).or_default().push(value);
        }
    }
    let entries = found.into_iter().map(|(parts, values)| {
        let entity = parts.into_iter().map(|(kind, name)| {
            EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text))
        });
        EntryData::default().with_entity(entity.collect()).with_values(values)
    });
    response.with_entries(Some(entries.collect()))
}

fn plan(call: &Call, entry: &wanted::EntryData) -> Result<Vec<Change>, Refusal> {
    call.check::<to::ChangeQuotas, _>(())?;
    let mut entity = Entity { user: Name::Any, client: Name::Any };
    for part in &entry.entity {
        let name = part.entity_name.as_ref().map_or(Name::Default, |name| Name::Is(name.to_string()));
        match &*part.entity_type {
            USER => entity.user = name,
            CLIENT => entity.client = name,
            _ => {
                return Err(invalid(
                    "a quota is for a user or a client id; for addresses see --max-connections-per-address",
                ));
            }
        }
    }
    let changes = entry.ops.iter().map(|one| {
        let key = Key::Quota(entity.clone(), one.key.parse().map_err(|why: String| invalid(&why))?);
        let change = if one.remove { key.remove() } else { key.put(&one.value) };
        check_change(call.shard(), &call.caller, &change).map(|_| change).map_err(|error| refusal(&error))
    });
    changes.collect()
}

/// Sets and removes quotas: for each entity all, or none.
pub async fn alter(call: &Call, asked: AlterClientQuotasRequest) -> AlterClientQuotasResponse {
    let planned: Vec<_> = asked.entries.iter().map(|entry| plan(call, entry)).collect();
    let changes = planned.iter().flatten().flatten().filter(|_| !asked.validate_only);
    let done = call.change_access(changes.cloned()).await;
    let entries = asked.entries.into_iter().zip(planned).map(|(entry, planned)| {
        let entity = entry.entity.into_iter().map(|part| {
            altered::EntityData::default()
                .with_entity_type(part.entity_type)
                .with_entity_name(part.entity_name)
        });
        let (code, message) = number_and_message(planned.and(done.clone()));
        let result = altered::EntryData::default().with_entity(entity.collect());
        result.with_error_code(code).with_error_message(message)
    });
    AlterClientQuotasResponse::default().with_entries(entries.collect())
}
