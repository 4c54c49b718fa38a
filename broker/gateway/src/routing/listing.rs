//! The exchanges, bindings and queues that a user sees in the console.

use ringlog_broker_base::cores::listings::{Bound, Declared, Listing};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::typed_acls::EXCHANGE_PREFIX;
use ringlog_broker_engine::ops::access::may;
use ringlog_broker_engine::ops::permissions::to;

use super::entries::{Destination, Exchange, Options};
use super::names::topic_of;
use crate::state::Gateway;

/// The arguments that differ from the defaults, as text.
fn as_text(arguments: Vec<(&str, String)>, usual: Vec<(&str, String)>) -> String {
    let special = arguments.into_iter().filter(|one| !usual.contains(one));
    Vec::from_iter(
        special
            .map(|(name, value)| if value == "true" { name.to_owned() } else { format!("{name}={value}") }),
    )
    .join(", ")
}

pub fn extend(gateway: &Gateway, caller: &Caller, listing: &mut Listing) {
    let sees = |topic: &str| may::<to::DescribeTopic>(&gateway.shard, caller, topic);
    let sees_exchange = |name: &str| sees(&format!("{EXCHANGE_PREFIX}{name}"));
    let catalog = gateway.catalog();
    for (name, exchange) in catalog.exchanges().iter().filter(|(name, _)| sees_exchange(name)) {
        let options = as_text(
            exchange.arguments(),
            Exchange { kind: exchange.kind, ..Exchange::default() }.arguments(),
        );
        listing.exchanges.push(Declared {
            name: name.clone(),
            kind: exchange.kind.name().to_owned(),
            options,
        });
    }
    for queue in catalog.queues().filter(|queue| gateway.has_queue(queue) && sees(&queue.topic)) {
        let owner = queue.owner.map(|owner| ("exclusive", format!("node {}", owner.run.node)));
        let options = as_text(
            owner.into_iter().chain(queue.options.arguments()).collect(),
            Options::default().arguments(),
        );
        listing.queues.push(Declared { name: queue.name.clone(), kind: queue.topic.clone(), options });
    }
    for binding in catalog.bindings().filter(|binding| sees_exchange(&binding.from)) {
        let (destination, topic) = match &binding.to {
            Destination::Queue(name) => (name.clone(), Some(topic_of(name))),
            Destination::Exchange(name) => (name.clone(), None),
        };
        if topic.as_deref().map_or_else(|| sees_exchange(&destination), sees) {
            let arguments = binding
                .arguments
                .iter()
                .map(|(name, value)| (name.as_str(), value.clone().unwrap_or("*".to_owned())));
            let exchange = binding.from.clone();
            let key = binding.key.clone();
            let arguments = as_text(arguments.collect(), Vec::new());
            listing.bindings.push(Bound { exchange, key, arguments, destination, topic });
        }
    }
}
