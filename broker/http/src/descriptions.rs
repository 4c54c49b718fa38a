//! Topics, groups and the cluster. Each reply has the bytes that its command prints with `--json`.

use axum::http::header;
use axum::response::IntoResponse;
use ringlog_broker_base::limits::HTTP_LEADER_WITHIN;
use ringlog_reactor::escape;
use serde::Serialize;

use crate::call::{Answer, Call};
use crate::describe::{cluster, group, topic};

pub async fn topics(call: Call) -> Answer {
    let internal = call.query.switch("internal")?;
    printed(&topic::list(&call.inner().await?.client.admin(), internal).await?)
}

pub async fn topic(call: Call) -> Answer {
    printed(&topic::describe(&call.inner().await?.client.admin(), call.part("topic")).await?)
}

pub async fn groups(call: Call) -> Answer {
    printed(&group::list(&call.inner().await?.client.admin()).await?)
}

pub async fn group(call: Call) -> Answer {
    printed(
        &group::describe(&call.inner().await?.client.admin(), call.part("group"), HTTP_LEADER_WITHIN).await?,
    )
}

pub async fn cluster(call: Call) -> Answer {
    printed(&cluster::status(&call.inner().await?.client.admin()).await?)
}

fn printed(value: &impl Serialize) -> Answer {
    let text = serde_json::to_string_pretty(value).expect("all keys of maps are text");
    Ok(([(header::CONTENT_TYPE, "application/json")], format!("{}\n", escape::json(&text))).into_response())
}
