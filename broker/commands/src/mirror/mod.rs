//! `ringlog mirror`: copies of the topics of another cluster, with the same offsets.

mod failback;
mod history;
mod promotion;
mod status;
mod waiting;

use clap::builder::BoolishValueParser;
use clap::{Args, Subcommand};
use ringlog_client::{MirrorAction, MirrorSpec, block_on};
use ringlog_reactor::say;

use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::topic::parse_setting;

/// Copy topics from Kafka or from another Ringlog, with the same offsets
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog mirror create old --from kafka-1:9092,kafka-2:9092 --topics 'orders.*, users'
  ringlog mirror status
  ringlog mirror promote old        # after the clients of the source have stopped")]
pub struct MirrorArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    broker: BrokerAddress,
}

#[derive(Subcommand)]
enum Action {
    /// Begin to copy topics, their settings and ACLs, and the offsets of groups
    #[command(mut_arg("from", |from| from.required(true)), mut_arg("topics", |topics| topics.required(true)), after_help = "\
The brokers of this cluster connect to the source, and only read there. The copies can be read at once, and refuse \
producers until `ringlog mirror promote`. Topics that match later are copied too.

Examples:
  ringlog mirror create old --from kafka-1:9092 --topics '.*'
  ringlog mirror create old --from kafka-1:9093 --topics orders --properties kafka.properties
  ringlog mirror create back --from new-site:9092 --topics orders --failback")]
    Create(Settings),
    /// Change the settings of a mirror
    #[command(after_help = "\
A topic stays in its mirror until it is deleted here, also if it does not match any more.

Example:
  ringlog mirror alter old --topics 'orders.*, payments'")]
    Alter {
        #[command(flatten)]
        settings: Settings,
        /// Take back a --set: the setting follows the source again, if it is one that does
        #[arg(long, value_name = "KEY")]
        unset: Vec<String>,
    },
    /// Show how far the mirrors are, and what does not work
    #[command(after_help = "\
Exit codes: 0: all is copied as it arrives, or is paused; 1: there is a problem, or no such mirror.

Examples:
  ringlog mirror status
  ringlog mirror status old --json
  ringlog mirror status --history")]
    Status {
        /// Only this mirror
        name: Option<String>,
        /// Print JSON, with each partition
        #[arg(long)]
        json: bool,
        /// Print the offsets of the last promotions and failbacks instead
        #[arg(long)]
        history: bool,
    },
    /// Copy nothing for a while
    #[command(after_help = "\
If the source's retention removes records meanwhile that are not copied yet, their partition stops. After a pause longer \
than delete.retention.ms, a compacted copy can lack tombstones; `ringlog mirror status` then names it.

Example:
  ringlog mirror pause old")]
    Pause {
        /// The name of the mirror
        name: String,
    },
    /// Copy again after a pause, or cancel a promotion or a failback that still waits
    #[command(after_help = "\
Example:
  ringlog mirror resume old")]
    Resume {
        /// The name of the mirror
        name: String,
    },
    /// End a mirror, so that its topics accept producers
    #[command(after_help = "\
Stop the producers and the consumers of the source first. The command waits until all records and all offsets of groups \
are here, and says what it waits for. If it is interrupted, the cluster goes on; `ringlog mirror resume` cancels that. \
It prints the offset at which each partition ends, and `ringlog mirror status --history` prints that again.

With --now, the mirror ends with what it has. That is for a source that is lost, and also the way to remove a mirror.

Examples:
  ringlog mirror promote old
  ringlog mirror promote old --now")]
    Promote {
        /// The name of the mirror
        name: String,
        /// Do not ask the source, and give up the records that are not copied yet
        #[arg(long)]
        now: bool,
    },
}

#[derive(Args)]
struct Settings {
    /// The name of the mirror
    name: String,
    /// Brokers of the source, with their port for Kafka's clients
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',')]
    from: Vec<String>,
    /// Regular expressions for the whole names of topics, with commas; `!` before one leaves its topics out
    #[arg(long, value_name = "PATTERNS")]
    topics: Option<String>,
    /// Patterns for the groups whose offsets are copied; '' for none [default: all]
    #[arg(long, value_name = "PATTERNS")]
    groups: Option<String>,
    /// For TLS and SASL: a file with the properties of a Kafka client, in the --mirror-dir of each broker
    #[arg(long, value_name = "FILE")]
    properties: Option<String>,
    /// Whether the ACLs of those topics and groups are copied [default: on]
    #[arg(long, value_name = "on|off", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    acls: Option<bool>,
    /// A setting that the topics get instead of that of the source; may be given more than once
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    set: Vec<(String, String)>,
    /// Continue topics that have records here, or have stopped: keep the prefix that the source has too, and
    /// move the rest into side files
    #[arg(long)]
    failback: bool,
}

impl Settings {
    /// Applies these options to `spec`, and returns the changed mirror.
    fn over(&self, mut spec: MirrorSpec, unset: &[String]) -> MirrorSpec {
        if !self.from.is_empty() {
            // Kafka's `listeners` name a protocol before each address.
            let addresses = self.from.iter().filter_map(|one| one.trim().rsplit("://").next());
            spec.from = addresses.filter(|address| !address.is_empty()).map(str::to_owned).collect();
        }
        for (old, new) in [
            (&mut spec.topics, &self.topics),
            (&mut spec.groups, &self.groups),
            (&mut spec.properties, &self.properties),
        ] {
            new.iter().for_each(|new| new.trim().clone_into(old));
        }
        spec.copies_acls = self.acls.unwrap_or(spec.copies_acls);
        spec.settings.retain(|(key, _)| !unset.contains(key) && self.set.iter().all(|(new, _)| new != key));
        spec.settings.extend(self.set.iter().cloned());
        spec.settings.extend(self.failback.then(|| ("mirror.failback".to_owned(), true.to_string())));
        spec
    }
}

/// Runs the chosen action.
pub fn run(args: &MirrorArgs) -> Result<(), Failure> {
    let client = args.broker.connect()?;
    let admin = client.admin();
    let (name, action, done) = match &args.action {
        Action::Status { name, json, history: true } => return history::show(&admin, name.as_deref(), *json),
        Action::Status { name, json, .. } => return status::show(&admin, name.as_deref(), *json),
        Action::Promote { name, now } => return promotion::promote(&admin, name, *now),
        Action::Create(settings) => {
            let all = MirrorSpec { groups: ".*".to_owned(), copies_acls: true, ..MirrorSpec::default() };
            (&settings.name, MirrorAction::Create(settings.over(all, &[])), "is created")
        }
        Action::Alter { settings, unset } => {
            let spec = settings.over(status::named(&admin, &settings.name)?.spec, unset);
            (&settings.name, MirrorAction::Alter(spec), "is changed")
        }
        Action::Pause { name } => (name, MirrorAction::Pause, "is paused"),
        Action::Resume { name } => (name, MirrorAction::Resume, "copies again"),
    };
    match &args.action {
        Action::Create(settings) | Action::Alter { settings, .. } if settings.failback => {
            failback::run(&admin, name, action)?;
        }
        _ => block_on(admin.change_mirror(name, action))?,
    }
    say!("mirror {name} {done}; `ringlog mirror status` shows how far it is");
    Ok(())
}
