//! `ringlog quota`: how much clients may use.

use clap::{Args, Subcommand};
use ringlog_client::access::{Entity, Name, Rate};
use ringlog_client::block_on;
use ringlog_reactor::say;
use ringlog_reactor::units::{parse_bytes, size};
use serde_json::json;

use super::user::{parse_name, warn_if_unknown};
use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::output::Output;

/// Set, list and remove quotas of users and client ids
#[derive(Args)]
#[command(after_help = "\
A quota is a rate for each node. A client over its quota is slowed down, and gets no error.

Examples:
  ringlog quota set alice --produce 10MiB --consume 50MiB
  ringlog quota set '*' --requests 5000
  ringlog quota set --client-id backup --consume 5MiB
  ringlog quota list
  ringlog quota remove alice")]
pub struct QuotaArgs {
    #[command(subcommand)]
    action: Action,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    broker: BrokerAddress,
}

#[derive(Subcommand)]
enum Action {
    /// Set quotas; those that are not named stay
    Set {
        #[command(flatten)]
        clients: Clients,
        #[command(flatten)]
        limits: Limits,
    },
    /// Remove all quotas of a user or a client id
    Remove(Clients),
    /// List the quotas
    List,
}

#[derive(Args)]
#[group(required = true, multiple = true)]
struct Clients {
    /// The user; `*`: each user that has no quota of its own
    #[arg(value_parser = parse_name)]
    who: Option<String>,
    /// The client id; `*`: each one that has no quota of its own
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
}

#[derive(Args)]
#[group(required = true, multiple = true)]
struct Limits {
    /// Bytes a second that are written
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    produce: Option<f64>,
    /// Bytes a second that are read
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    consume: Option<f64>,
    /// Requests a second
    #[arg(long, value_name = "N")]
    requests: Option<f64>,
    /// Partitions a second that are created or deleted
    #[arg(long, value_name = "N")]
    partitions: Option<f64>,
}

/// Parses a number of bytes a second.
pub fn parse_rate(text: &str) -> Result<f64, String> {
    parse_bytes(text.trim().trim_end_matches("/s")).map(|bytes| bytes as f64)
}

/// The clients with this user and this client id, as they are typed.
pub fn entity_of(who: Option<&str>, client_id: Option<&str>) -> Entity {
    let [user, client] = [who, client_id].map(|name| match name {
        None => Name::Any,
        Some("*") => Name::Default,
        Some(name) => Name::Is(name.to_owned()),
    });
    Entity { user, client }
}

impl Clients {
    fn entity(&self) -> Entity {
        entity_of(self.who.as_deref(), self.client_id.as_deref())
    }
}

/// Runs the command. It prints the quotas that it is about.
pub fn run(args: &QuotaArgs) -> Result<(), Failure> {
    let (mut output, admin) = (Output::open()?, args.broker.connect()?.admin());
    let set = |clients: &Clients, limits: Vec<_>| block_on(admin.set_quotas(&clients.entity(), &limits));
    if let Action::Set { clients, limits: Limits { produce, consume, requests, partitions } } = &args.action {
        let limits = [
            (Rate::Produce, *produce),
            (Rate::Consume, *consume),
            (Rate::Requests, *requests),
            (Rate::Mutations, *partitions),
        ];
        set(clients, limits.into_iter().filter(|(_, limit)| limit.is_some()).collect())?;
        clients.who.iter().for_each(|user| warn_if_unknown(&admin, user));
    }
    let mut quotas = block_on(admin.quotas())?;
    if let Action::Set { clients, .. } | Action::Remove(clients) = &args.action {
        quotas.retain(|(entity, ..)| *entity == clients.entity());
    }
    if let Action::Remove(clients) = &args.action {
        if quotas.is_empty() {
            return Err(Failure::said("there is no such quota; see `ringlog quota list`"));
        }
        set(clients, quotas.iter().map(|(_, rate, _)| (*rate, None)).collect())?;
        say!("removed:");
    }
    if args.json {
        let all = quotas.iter().map(|(Entity { user, client }, rate, limit)| json!({"user": user, "client": client, "rate": rate, "limit": limit}));
        return output.write_json(&Vec::from_iter(all));
    }
    let rows = quotas.into_iter().map(|(Entity { user, client }, rate, limit)| {
        let limit = match rate {
            Rate::Produce | Rate::Consume => format!("{}/s", size(limit as u64)),
            Rate::Percentage => format!("{limit} % (no effect)"),
            _ => format!("{limit}/s"),
        };
        [user.to_string(), client.to_string(), rate.to_string(), limit]
    });
    output.write_table(["USER", "CLIENT ID", "RATE", "LIMIT"], rows)
}
