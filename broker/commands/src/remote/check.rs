//! `ringlog remote check`: follows a check that the broker makes.

use std::io::Write;
use std::thread::sleep;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use ringlog_client::{Admin, RemoteCheck, RemoteRequest, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::units::size;
use serde_json::json;

use super::requests::time;
use crate::failure::Failure;
use crate::output::{Output, counted};

const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Checks the newest point. Fails if something is missing or corrupt.
pub fn run(admin: &Admin, reads: bool, json: bool) -> Result<(), Failure> {
    let (found, mut output) = (wait(admin, reads)?, Output::open()?);
    if json {
        output.write_json(&json!({
            "point_ms": found.point_ms,
            "partitions": found.partitions,
            "objects": found.objects,
            "bytes": found.bytes,
            "fault_count": found.fault_count,
            "faults": found.faults,
            "unknown_objects": found.unknown,
        }))?;
    } else {
        output.print(|out| {
            lines(&found, reads).iter().try_for_each(|line| writeln!(out, "{}", one_line(line)))
        })?;
    }
    if found.fault_count == 0 { Ok(()) } else { Err(Failure::Told(1)) }
}

/// Begins a check, and returns its result.
pub fn wait(admin: &Admin, reads: bool) -> Result<RemoteCheck, Failure> {
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} partitions, {msg}").expect("a template");
    let (bar, mut request) = (ProgressBar::new(0).with_style(style), RemoteRequest::BeginCheck(reads));
    loop {
        let found = block_on(admin.remote(request))?.check;
        let found =
            found.ok_or_else(|| Failure::said("the broker has stopped during the check; run it again"))?;
        bar.set_length(found.partitions);
        bar.set_position(found.checked);
        bar.set_message(size(found.bytes));
        if found.is_over {
            bar.finish_and_clear();
            let failure = Failure::said(format!("the check has not ended: {}", found.failure));
            return if found.failure.is_empty() { Ok(found) } else { Err(failure) };
        }
        request = RemoteRequest::DescribeCheck;
        sleep(LOOK_EVERY);
    }
}

/// The result as human-readable lines.
pub fn lines(found: &RemoteCheck, reads: bool) -> Vec<String> {
    let mut lines = Vec::from_iter(
        found.unknown.iter().map(|name| format!("not from Ringlog, and never deleted: {name}")),
    );
    lines.extend(found.faults.iter().map(|fault| format!("fault: {fault}")));
    let (partitions, objects) =
        (counted(found.partitions as usize, "partition"), counted(found.objects as usize, "object"));
    let verdict = match found.fault_count {
        0 if reads => "all records were read, and are whole".to_owned(),
        0 => "nothing is missing; `ringlog remote check --read` also compares the checksums".to_owned(),
        count => format!(
            "{}; see \"Missing or damaged objects\" in docs/remote.md",
            counted(count as usize, "fault")
        ),
    };
    lines.push(format!(
        "the point of {} has {partitions} in {objects} with {}: {verdict}",
        time(found.point_ms),
        size(found.bytes)
    ));
    lines
}
