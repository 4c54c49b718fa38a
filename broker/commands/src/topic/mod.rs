//! `ringlog topic`: create, list, describe, change and delete topics.

mod description;
pub mod settings;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use ringlog_broker_base::config::data_folder;
use ringlog_broker_base::metadata::topic_config::REPLICAS;
use ringlog_broker_http::describe::has_code;
use ringlog_broker_http::describe::topic::{self, TopicLine};
use ringlog_client::{Admin, AdminError, ErrorCode, block_on};
use ringlog_protocol::limits::MAX_PARTITIONS_PER_TOPIC;
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::internal;
use crate::misspelled::{self, MayLackTopic};
use crate::output::{Output, counted};

/// Create, list, describe, change and delete topics
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog topic create orders --partitions 8
  ringlog topic list --json
  ringlog topic describe orders
  ringlog topic alter orders --set retention.ms=1d
  ringlog topic delete orders")]
pub struct TopicArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    broker: BrokerAddress,
}

#[derive(Subcommand)]
enum Action {
    /// Create a topic
    #[command(after_help = "\
Example:
  ringlog topic create orders --partitions 8 --set retention.ms=1d
  ringlog topic create orders --replicas 3 --set min.insync.replicas=2

Settings:
  retention.ms         how long a record is kept, such as 7d; -1: for ever (default: 7d)
  retention.bytes      a segment is removed when the newer ones have this many bytes; -1: no limit
                       (default)
  segment.bytes        size of a segment file, 16k to 2g (default: 1g)
  max.message.bytes    the largest record batch, after compression, 1k to 8m (default: 1m)
  ack                  disk or memory: a record can be read after it is there (default: disk)
  min.insync.replicas  in a cluster, a record is acknowledged only if so many replicas are in sync,
                       1 to 5 (default: more than half of the replicas)
  cleanup.policy       delete: old records are removed (default); compact: the newest record of each
                       key stays

docs/topics.md has all of them.")]
    Create {
        /// 1 to 249 letters, digits, `.`, `_` and `-`
        name: String,
        /// Number of partitions; records keep their order within a partition
        #[arg(long, value_name = "N", default_value_t = 1, allow_negative_numbers = true, value_parser = parse_partitions)]
        partitions: u32,
        /// On how many nodes of a cluster each partition is [default: 3, or all nodes if there are fewer]
        #[arg(long, value_name = "N")]
        replicas: Option<u32>,
        /// A setting of the topic; may be given more than once
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
        set: Vec<(String, String)>,
        /// Succeed if the topic exists already; it stays as it is
        #[arg(long)]
        if_not_exists: bool,
        /// Leave out settings of compaction and settings without effect whose values are out of range
        #[arg(long)]
        skip_out_of_range: bool,
        /// Print the new topic as JSON
        #[arg(long)]
        json: bool,
    },
    /// List the topics
    #[command(alias = "ls")]
    #[command(after_help = "\
Example:
  ringlog topic list")]
    List {
        /// Also list the topics of the broker itself, such as __consumer_offsets
        #[arg(long)]
        internal: bool,
        /// Print JSON: an array of topics
        #[arg(long)]
        json: bool,
    },
    /// Show a topic's settings, and the replicas, offsets and sizes of its partitions
    #[command(alias = "show")]
    #[command(after_help = "\
SIZE is that of the leader's log. LAG is how many records the slowest replica lacks.

Example:
  ringlog topic describe orders --json")]
    Describe {
        /// The topic
        name: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Change settings of a topic, or add partitions to it
    #[command(after_help = "\
The settings are those of `ringlog topic create`, except for `ack`. To change the number of replicas, see `ringlog \
cluster reassign`.

Partitions can only be added. Records with a key may then go to another partition than before.

Examples:
  ringlog topic alter orders --partitions 12
  ringlog topic alter orders --set retention.ms=1d --set retention.bytes=10g
  ringlog topic alter orders --unset retention.bytes")]
    Alter {
        /// The topic
        name: String,
        /// How many partitions the topic is to have
        #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = parse_partitions)]
        partitions: Option<u32>,
        /// A new value; may be given more than once
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
        set: Vec<(String, String)>,
        /// A setting that gets its default again; may be given more than once
        #[arg(long, value_name = "KEY")]
        unset: Vec<String>,
        /// Change a topic of the broker itself, such as __consumer_offsets
        #[arg(long)]
        internal: bool,
    },
    /// Delete a topic and all its records
    #[command(alias = "rm")]
    #[command(after_help = "\
Examples:
  ringlog topic delete orders
  ringlog topic delete orders --data ringlog-data    # without a broker, for example on a full disk")]
    Delete {
        /// The topic
        name: String,
        /// The data directory of a broker that is not running
        #[arg(long, value_name = "DIR")]
        data: Option<PathBuf>,
        /// Succeed if there is no such topic
        #[arg(long, conflicts_with = "data")]
        if_exists: bool,
        /// Delete a topic of the broker itself, such as __consumer_offsets
        #[arg(long)]
        internal: bool,
    },
}

/// Parses a number of partitions. The broker checks its range.
fn parse_partitions(text: &str) -> Result<u32, String> {
    text.trim().parse().map_err(|_| format!("expected a number from 1 to {MAX_PARTITIONS_PER_TOPIC}"))
}

pub(crate) fn parse_setting(text: &str) -> Result<(String, String), String> {
    match text.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
        Some((key, value)) if !key.is_empty() => {
            Ok((key.to_owned(), ringlog_broker_http::describe::setting_values::plain(key, value)))
        }
        _ => Err("expected key=value".to_owned()),
    }
}

/// Runs the chosen action. `delete_offline` deletes a topic in a data directory that no broker uses.
pub fn run(args: &TopicArgs, delete_offline: fn(&Path, &str) -> Result<(), Failure>) -> Result<(), Failure> {
    match &args.action {
        Action::Alter { partitions: None, set, unset, .. } if set.is_empty() && unset.is_empty() => {
            return Err(Failure::refused(
                "say what to change: --set KEY=VALUE, --unset KEY or --partitions N",
            ));
        }
        Action::Alter { name, internal, .. } | Action::Delete { name, internal, .. } => {
            internal::check(name, *internal)?;
        }
        _ => {}
    }
    if let Action::Delete { name, data: Some(data), .. } = &args.action {
        let data = data_folder(data.clone()).map_err(Failure::refused)?;
        delete_offline(&data, name)?;
        say!("deleted {name}");
        return Ok(());
    }
    let client = args.broker.connect()?;
    let admin = client.admin();
    match &args.action {
        Action::Create { name, partitions, replicas, set, if_not_exists, skip_out_of_range, json } => {
            let replicas = replicas.map(|count| (REPLICAS.to_owned(), count.to_string()));
            let set = set.iter().filter(|setting| !skip_out_of_range || settings::is_in_range(setting));
            let settings: Vec<_> = set.cloned().chain(replicas).collect();
            create(&admin, name, *partitions, &settings, *if_not_exists, *json)
        }
        Action::List { internal, json } => list(&admin, *internal, *json),
        Action::Describe { name, json } => description::show(&admin, name, *json),
        Action::Alter { name, partitions, set, unset, .. } => {
            let failed = |error| misspelled::about(&admin, name, error);
            let new = set.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
            let config: Vec<_> = new.chain(unset.iter().map(|key| (key.clone(), None))).collect();
            if !config.is_empty() {
                // Afterwards the dropped records cannot be counted. The change itself reports a refusal.
                let warnings = settings::warnings_of_broker(&admin, name, &config);
                block_on(admin.alter_topic(name, config))
                    .map_err(|error| refusal(&admin, name, set, error))?;
                warnings.iter().for_each(|warning| say!("ringlog: warning: {}", one_line(warning)));
                settings::warn_without_effect(&admin, name, set);
            }
            // Partitions are added last, because they cannot be removed again if a setting is refused.
            if let Some(partitions) = partitions {
                block_on(admin.add_partitions(name, *partitions)).map_err(failed)?;
                settings::warn_about_key_order(&admin, name);
            }
            say!("changed {name}");
            Ok(())
        }
        Action::Delete { name, if_exists, .. } => {
            match block_on(admin.delete_topic(name)) {
                Ok(()) => say!("deleted {name}"),
                Err(error) if *if_exists && error.lacks_topic() => say!("there is no topic {name}"),
                Err(error) => return Err(misspelled::about_deletion(&admin, name, error)),
            }
            Ok(())
        }
    }
}

/// The failure of a request with these settings.
fn refusal(admin: &Admin, name: &str, settings: &[(String, String)], error: AdminError) -> Failure {
    match has_code(&error, ErrorCode::InvalidConfig) {
        true => Failure::said(format!("{error}{}", settings::advice_on_units(settings))),
        false => misspelled::about(admin, name, error),
    }
}

fn create(
    admin: &Admin,
    name: &str,
    partitions: u32,
    settings: &[(String, String)],
    if_not_exists: bool,
    json: bool,
) -> Result<(), Failure> {
    let mut request = admin.create_topic(name).partitions(partitions);
    for (key, value) in settings {
        request = request.config(key, value);
    }
    let output = json.then(Output::open).transpose()?;
    let topic = match block_on(request.send()) {
        Err(error) if if_not_exists && has_code(&error, ErrorCode::TopicExists) => {
            let topic = block_on(admin.topic(name))?;
            say!("{name} exists already, with {}", counted(topic.partitions.len(), "partition"));
            return output.map_or(Ok(()), |mut output| output.write_json(&TopicLine::of(&topic)));
        }
        created => created.map_err(|error| refusal(admin, name, settings, error))?,
    };
    settings::warn_without_effect(admin, name, settings);
    if let Some(mut output) = output {
        return output.write_json(&TopicLine::of(&topic));
    }
    let replicas = topic.config.iter().find(|(key, _)| key == REPLICAS);
    let replicas = replicas.map_or(String::new(), |(_, count)| format!(" and replicas on {count} nodes"));
    say!("created {} with {}{replicas}", topic.name, counted(topic.partitions.len(), "partition"));
    Ok(())
}

fn list(admin: &Admin, internal: bool, json: bool) -> Result<(), Failure> {
    let lines = block_on(topic::list(admin, internal))?;
    let mut output = Output::open()?;
    if json {
        return output.write_json(&lines);
    }
    let rows = lines.into_iter().map(|line| [line.name, line.partitions.to_string()]);
    output.write_table(["TOPIC", "PARTITIONS"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_has_a_key() {
        assert_eq!(parse_setting("a=b=c"), Ok(("a".to_owned(), "b=c".to_owned())));
        assert_eq!(
            parse_setting("retention.ms = 1 h"),
            Ok(("retention.ms".to_owned(), "3600000".to_owned()))
        );
        assert!(parse_setting("a").is_err());
        assert!(parse_setting("=b").is_err());
    }
}
