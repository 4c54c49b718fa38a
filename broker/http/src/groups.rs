//! The committed offsets of a consumer group.

use axum::body::Body;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::call::{Answer, Call};
use crate::describe::problem::Problem;
use crate::reply::reply;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Offsets {
    offsets: Vec<Offset>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Offset {
    topic: String,
    partition: u32,
    offset: i64,
}

pub async fn offsets(call: Call) -> Answer {
    let group = call.inner().await?.client.admin().group(call.part("group")).await?;
    let offsets =
        group.offsets.into_iter().map(|((topic, partition), offset)| Offset { topic, partition, offset });
    Ok(reply(StatusCode::OK, &json!(Offsets { offsets: offsets.collect() })))
}

pub async fn set_offsets(mut call: Call, body: Body) -> Answer {
    let body = crate::describe::json::without_mark(call.receive(body).await?).map_err(Problem::invalid)?;
    let Offsets { offsets } = serde_json::from_slice(&body).map_err(|error| {
        Problem::invalid(format!(
            r#"{error}; expected {{"offsets":[{{"topic":"orders","partition":0,"offset":17}}]}}"#
        ))
    })?;
    if offsets.is_empty() || offsets.iter().any(|one| one.offset < 0) {
        return Err(Problem::invalid("expected at least one offset, and none below 0"));
    }
    let offsets = offsets.into_iter().map(|one| ((one.topic, one.partition), one.offset));
    call.inner().await?.client.admin().set_group_offsets(call.part("group"), offsets).await?;
    Ok(reply(StatusCode::OK, &json!({ "ok": true })))
}
