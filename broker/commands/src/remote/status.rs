//! `ringlog remote status`: the newest restore point, and what is copied.

use std::io::Write;

use ringlog_client::{Admin, RemoteStatus, RemoteTopic, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::units::{grouped, period, size};
use ringlog_reactor::{say, wall_clock_ms};
use serde_json::{Value, json};

use super::requests::time;
use crate::failure::Failure;
use crate::output::{Output, counted};

/// Prints the state. Fails if there is a problem.
pub fn show(admin: &Admin, json: bool) -> Result<(), Failure> {
    let (status, mut output) = (block_on(admin.remote_status())?, Output::open()?);
    let problems = status.problems_at(wall_clock_ms());
    if json {
        output.write_json(&as_json(&status, &problems))?;
    } else if status.spec.address.is_none() && status.restore.is_none() {
        say!("the cluster has no object store, and so no restore points; see `ringlog remote set --help`");
    } else {
        output.print(|out| head(&status).iter().try_for_each(|line| writeln!(out, "{}", one_line(line))))?;
        if !status.topics.is_empty() {
            output.write_table(
                ["TOPIC", "COPY", "IN SEGMENTS", "NOT YET", "ONLY THERE"],
                status.topics.iter().map(row),
            )?;
        }
        output.print(|out| {
            problems.iter().try_for_each(|message| writeln!(out, "problem: {}", one_line(message)))
        })?;
    }
    if problems.is_empty() { Ok(()) } else { Err(Failure::Told(1)) }
}

fn head(status: &RemoteStatus) -> Vec<String> {
    let (spec, mut lines) = (&status.spec, Vec::new());
    let of_ms = |ms: Option<u64>| period(ms.unwrap_or(0));
    let with_age = |ms: i64| format!("{} ({} s ago)", time(ms), (wall_clock_ms() - ms).max(0) / 1000);
    if let Some(address) = &spec.address {
        let endpoint =
            if address.endpoint.is_empty() { String::new() } else { format!(" at {}", address.endpoint) };
        lines.push(format!("store          {}{endpoint}", address.url));
        lines.push(match status.point_ms {
            _ if status.is_read_only => {
                "mode           read-only: this cluster writes nothing there".to_owned()
            }
            Some(ms) => format!("newest point   {}", with_age(ms)),
            None => "newest point   none yet".to_owned(),
        });
        let exact = status.exact_point_ms.filter(|_| status.exact_point_ms != status.point_ms);
        lines.extend(exact.map(|ms| format!("newest exact   {}", with_age(ms))));
        lines.extend((!status.is_read_only).then(|| {
            format!("points         every {}, kept for {}", of_ms(spec.point_ms), of_ms(spec.keep_ms))
        }));
    }
    for (name, rate) in [("copy rate ", spec.copy_rate), ("fetch rate", spec.fetch_rate)] {
        lines.extend(
            rate.filter(|rate| *rate > 0)
                .map(|rate| format!("{name}     {} a second on each broker", size(rate))),
        );
    }
    lines.extend(status.restore.as_ref().map(|restore| {
        let (partitions, topics) =
            (counted(restore.partitions as usize, "partition"), counted(restore.topics as usize, "topic"));
        format!("restore        from {}: {partitions} of {topics} left", time(restore.point_ms))
    }));
    lines
}

fn row(topic: &RemoteTopic) -> [String; 5] {
    let figure = |text: String| if topic.is_copied { text } else { "-".to_owned() };
    let only_there = format!("{} offsets", grouped(topic.remote_only));
    [
        topic.name.clone(),
        topic.word().to_owned(),
        figure(size(topic.remote_bytes)),
        figure(size(topic.waiting_bytes)),
        figure(only_there),
    ]
}

fn as_json(status: &RemoteStatus, problems: &[String]) -> Value {
    let topic = |topic: &RemoteTopic| {
        json!({
            "name": topic.name,
            "copy": topic.word(),
            "remote_bytes": topic.remote_bytes,
            "waiting_bytes": topic.waiting_bytes,
            "remote_only_offsets": topic.remote_only,
            "upload_due_ms": topic.due_ms,
            "unknown_partitions": topic.unknown_partitions,
        })
    };
    let (spec, address) = (&status.spec, status.spec.address.as_ref());
    json!({
        "url": address.map(|address| &address.url),
        "endpoint": address.map(|address| &address.endpoint).filter(|text| !text.is_empty()),
        "region": address.map(|address| &address.region).filter(|text| !text.is_empty()),
        "read_only": status.is_read_only,
        "point_every_ms": spec.point_ms,
        "keep_ms": spec.keep_ms,
        "copy_rate": spec.copy_rate,
        "fetch_rate": spec.fetch_rate,
        "newest_point_ms": status.point_ms,
        "newest_exact_point_ms": status.exact_point_ms,
        "restore": status.restore.as_ref().map(|one| json!({"point_ms": one.point_ms, "topics": one.topics, "partitions": one.partitions})),
        "problems": problems,
        "topics": Vec::from_iter(status.topics.iter().map(topic)),
    })
}
