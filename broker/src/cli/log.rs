//! Writes log lines to standard error through a queue, so that logging never blocks a thread
//! (`ringlog_reactor::stdio`).

use std::io::{self, Write};
use std::{env, fmt};

use ringlog_broker_commands::output::is_coloured;
use ringlog_reactor::{escape, stdio};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

/// Filters know this module as a part of the binary. One for the library must not hide its lines.
const LOG_TARGET: &str = "ringlog::cli::log";

/// The environment variable with the log filter, in the syntax of `tracing`.
const VARIABLE: &str = "RINGLOG_LOG";
/// Modules that have moved between the crates of the broker: the earlier path, and today's.
const MOVED_AGAIN: &[(&str, &str)] = &[
    ("ringlog_broker_cluster::control", "ringlog_broker_control"),
    ("ringlog_broker_engine::mirrors", "ringlog_broker_offsite::mirrors"),
    ("ringlog_broker_engine::remote", "ringlog_broker_offsite::remote"),
    ("ringlog_broker_native::connection", "ringlog_broker_native_connection::connection"),
    ("ringlog_broker_amqp", "ringlog_broker_gateway::amqp"),
    ("ringlog_broker_mqtt", "ringlog_broker_gateway::mqtt"),
    ("ringlog_broker_stomp", "ringlog_broker_gateway::stomp"),
    ("ringlog_broker_kafka::connection", "ringlog_broker_kafka_connection::connection"),
    ("ringlog_broker_kafka::handlers::metadata", "ringlog_broker_kafka_connection::handlers::metadata"),
];
/// Modules that have a new name in the same parent, after those moves.
const RENAMED: &[(&str, &str)] = &[
    ("ringlog_broker_gateway::mqtt::chores", "ringlog_broker_gateway::mqtt::maintenance"),
    ("ringlog_broker_offsite::mirrors::overseer", "ringlog_broker_offsite::mirrors::supervisor"),
    ("ringlog_broker_offsite::remote::overseer", "ringlog_broker_offsite::remote::supervisor"),
];

/// Starts logging. Without [`VARIABLE`], `serve` logs what it does, and other subcommands log only problems.
pub fn to_stderr(serves: bool) {
    // The subcommands report failed records and lost connections in their own words.
    let problems = "warn,ringlog_client::failures=off,ringlog_client::connection=off";
    // Inner clients report failures in their replies, and the registry expects some: it loses races.
    // The library for the object store would log each retry of an outage.
    let default = if serves { "info,ringlog_client=off,object_store=warn" } else { problems };
    let wanted = env::var_os(VARIABLE).filter(|wanted| !wanted.is_empty());
    let filter = wanted
        .as_ref()
        .map(|wanted| EnvFilter::builder().parse(with_todays_modules(&wanted.to_string_lossy())));
    let (filter, refused) = match filter {
        Some(Ok(filter)) => (filter, None),
        Some(Err(error)) => (EnvFilter::new(default), Some(error)),
        None => (EnvFilter::new(default), None),
    };
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .fmt_fields(EscapedFields)
        .with_writer(|| LogLine)
        .with_ansi(is_coloured(&io::stderr()))
        .log_internal_errors(false)
        .init();
    if let Some(error) = refused {
        let level = if serves { "info" } else { "warn" };
        tracing::warn!(target: LOG_TARGET, "{VARIABLE} is not a valid log filter ({error}); using `{level}`");
    }
}

/// Translates a filter that names modules by their paths in earlier versions.
fn with_todays_modules(filter: &str) -> String {
    let moved = [
        ("base::", "config health limits metadata meters net security"),
        ("cluster::", "control replica"),
        ("engine::", "coordinators ops shard"),
        ("", "admin kafka native node"),
    ];
    let modules =
        moved.iter().flat_map(|(package, modules)| modules.split(' ').map(move |module| (package, module)));
    let in_crates = modules.fold(filter.to_owned(), |filter, (package, module)| {
        filter.replace(&format!("ringlog_broker::{module}"), &format!("ringlog_broker_{package}{module}"))
    });
    let changes = MOVED_AGAIN.iter().chain(RENAMED);
    let renamed = changes.fold(in_crates.clone(), |filter, (earlier, today)| filter.replace(earlier, today));
    // Of two directives for one target the later one counts, so these come first.
    let mut directives = for_moved_parts(&in_crates);
    directives.push(renamed);
    directives.join(",")
}

/// Repeats each directive for the modules that were moved out of its target, such as a crate that was split.
fn for_moved_parts(filter: &str) -> Vec<String> {
    let mut added = Vec::new();
    for directive in filter.split(',') {
        let (target, rest) = directive.split_at(directive.find(['=', '[']).unwrap_or(directive.len()));
        for (earlier, today) in MOVED_AGAIN {
            if earlier != &target && earlier.starts_with(target) && !today.starts_with(target) {
                added.push(format!("{today}{rest}"));
            }
        }
    }
    added
}

/// Formats the message and the fields of an event, which may have text of clients, as a part of one line.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape::one_line(&text))
    }
}

/// Receives each formatted line as a whole.
struct LogLine;

impl Write for LogLine {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        stdio::log_line(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    /// The source of a module, if there is one.
    fn source_of(module: &str) -> Option<String> {
        let (name, path) = module.split_once("::").unwrap_or((module, ""));
        let folder = name.strip_prefix("ringlog_").unwrap_or("broker").replace('_', "/");
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let module = root.join(folder).join("src").join(path.replace("::", "/"));
        let top = if name == "ringlog" { "main.rs" } else { "lib.rs" };
        let files = [module.with_extension("rs"), module.join("mod.rs"), module.join(top)];
        files.iter().find_map(|file| fs::read_to_string(file).ok())
    }

    #[test]
    fn each_log_target_of_an_earlier_version_names_a_module_that_logs() {
        for earlier in include_str!("../../../compat/log-targets-25f6fb48.txt").lines() {
            let filter = with_todays_modules(earlier);
            let today = filter.rsplit(',').next().unwrap();
            let logs = source_of(today).is_some_and(|source| source.contains("tracing::"));
            assert!(logs, "{earlier} has moved or has a new name: add it to MOVED_AGAIN or RENAMED");
        }
    }

    #[test]
    fn a_filter_for_an_earlier_version_names_the_same_code() {
        let earlier =
            "ringlog_broker::replica::feed=debug,ringlog_broker::kafka=off,ringlog_broker::node=warn";
        let today =
            "ringlog_broker_cluster::replica::feed=debug,ringlog_broker_kafka=off,ringlog_broker_node=warn";
        assert_eq!(with_todays_modules(earlier), today);
        assert_eq!(
            with_todays_modules("ringlog_broker::control::quorum=debug,ringlog_broker_mqtt=off"),
            "ringlog_broker_control::quorum=debug,ringlog_broker_gateway::mqtt=off"
        );
    }

    #[test]
    fn a_filter_for_a_crate_also_covers_the_modules_that_have_left_it() {
        assert_eq!(
            with_todays_modules("warn,ringlog_broker_cluster::control=off,ringlog_broker_cluster=info"),
            "ringlog_broker_control=info,warn,ringlog_broker_control=off,ringlog_broker_cluster=info"
        );
        assert_eq!(
            with_todays_modules("ringlog_broker_engine"),
            "ringlog_broker_offsite::mirrors,ringlog_broker_offsite::remote,ringlog_broker_engine"
        );
        assert_eq!(with_todays_modules("info,ringlog_broker=debug"), "info,ringlog_broker=debug");
    }
}
