//! A core's copy of the exchanges, queues and bindings, and the way of a message through them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlog_broker_engine::ops::entries::{self, Entries};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_client::Header;

use super::entries::{BINDING, Binding, Destination, EXCHANGE, Exchange, Kind, QUEUE, Queue};
use super::names::{Vhost, topic_of};
use crate::filters::{Filters, Syntax};

/// The bindings of one exchange.
struct Routes {
    /// By binding key, and by the key of the entry.
    by_key: BTreeMap<String, BTreeMap<Rc<str>, Rc<Binding>>>,
    filters: Filters<Rc<str>, Rc<Binding>>,
}

#[derive(Default)]
pub struct Catalog {
    /// That of the entries.
    pub(crate) version: u64,
    /// Also those that this version cannot read. They are never changed.
    texts: BTreeMap<Rc<str>, String>,
    exchanges: BTreeMap<String, Exchange>,
    queues: BTreeMap<String, Rc<Queue>>,
    /// The full names of the queues, by the ids of their topics.
    by_topic: BTreeMap<u64, String>,
    /// By the full name of the exchange.
    routes: BTreeMap<String, Routes>,
}

impl Catalog {
    /// Takes over the entries that have changed. Only those are parsed.
    pub(crate) fn follow(&mut self, shard: &Shard) {
        let (mut known, mut changes) = (self.texts.iter().peekable(), Vec::new());
        entries::visit(shard, |key, value| {
            while let Some((gone, _)) = known.next_if(|(earlier, _)| &***earlier < key) {
                changes.push((Rc::clone(gone), None));
            }
            if known.next_if(|(same, _)| &***same == key).is_none_or(|(_, old)| old != value) {
                changes.push((key.into(), Some(value.to_owned())));
            }
        });
        changes.extend(known.map(|(gone, _)| (Rc::clone(gone), None)));
        changes.into_iter().for_each(|(key, value)| self.set(key, value));
        self.version = entries::version(shard);
    }

    fn set(&mut self, key: Rc<str>, value: Option<String>) {
        if let Some(name) = key.strip_prefix(EXCHANGE) {
            self.exchanges.remove(name);
            self.exchanges.extend(
                value.as_ref().and_then(|text| Some((name.to_owned(), serde_json::from_str(text).ok()?))),
            );
        } else if let Some(name) = key.strip_prefix(QUEUE) {
            self.queues.remove(name).inspect(|old| drop(self.by_topic.remove(&old.topic_id)));
            if let Some(queue) = value.as_ref().and_then(|text| serde_json::from_str::<Queue>(text).ok()) {
                self.by_topic.insert(queue.topic_id, name.to_owned());
                self.queues.insert(
                    name.to_owned(),
                    Rc::new(Queue { name: name.to_owned(), topic: topic_of(name), ..queue }),
                );
            }
        } else if let Some(binding) =
            key.strip_prefix(BINDING).and_then(|text| serde_json::from_str(text).ok())
        {
            self.set_binding(&key, Rc::new(binding), value.is_some());
        }
        match value {
            Some(value) => self.texts.insert(key, value),
            None => self.texts.remove(&key),
        };
    }

    fn set_binding(&mut self, key: &Rc<str>, binding: Rc<Binding>, exists: bool) {
        let new = || Routes { by_key: BTreeMap::new(), filters: Filters::new(Syntax::Amqp) };
        let routes = self.routes.entry(binding.from.clone()).or_insert_with(new);
        let with_key = routes.by_key.entry(binding.key.clone()).or_default();
        if exists {
            with_key.insert(Rc::clone(key), Rc::clone(&binding));
            return routes.filters.insert(&binding.key, Rc::clone(key), Rc::clone(&binding));
        }
        with_key.remove(key);
        if with_key.is_empty() {
            routes.by_key.remove(&binding.key);
        }
        routes.filters.remove(&binding.key, key);
        if routes.by_key.is_empty() {
            self.routes.remove(&binding.from);
        }
    }

    /// The entry with this key as it is now, for a change that depends on it.
    pub(super) fn seen(&self, key: String) -> (String, Option<String>) {
        let value = self.texts.get(key.as_str()).cloned();
        (key, value)
    }

    /// The exchange with this full name, unless it is the default one.
    pub fn exchange(&self, vhost: &Vhost, full: &str) -> Option<Exchange> {
        self.exchanges.get(full).cloned().or_else(|| Exchange::predeclared(vhost.local(full)))
    }

    /// The entry of the queue with this full name. An operator may have deleted its topic.
    pub fn queue(&self, full: &str) -> Option<&Rc<Queue>> {
        self.queues.get(full)
    }

    pub fn queue_on(&self, topic: u64) -> Option<&Rc<Queue>> {
        self.queues.get(self.by_topic.get(&topic)?)
    }

    pub fn queues(&self) -> impl Iterator<Item = &Rc<Queue>> {
        self.queues.values()
    }

    /// The exchanges that clients have declared, by their full names.
    pub fn exchanges(&self) -> &BTreeMap<String, Exchange> {
        &self.exchanges
    }

    pub fn bindings(&self) -> impl Iterator<Item = &Rc<Binding>> {
        self.routes.values().flat_map(|routes| routes.by_key.values()).flat_map(BTreeMap::values)
    }

    pub(super) fn bindings_from(&self, exchange: &str) -> impl Iterator<Item = &Rc<Binding>> + use<'_> {
        self.routes
            .get(exchange)
            .into_iter()
            .flat_map(|routes| routes.by_key.values())
            .flat_map(BTreeMap::values)
    }

    /// The changes that remove these bindings, and each auto-delete exchange that loses its last one.
    pub(super) fn removals(&self, is_meant: impl Fn(&Binding) -> bool) -> Entries {
        let mut open = Vec::from_iter(self.bindings().filter(|binding| is_meant(binding)));
        let (mut keys, mut lost) = (BTreeSet::new(), BTreeMap::<&str, usize>::new());
        while let Some(binding) = open.pop() {
            let from = &binding.from;
            if !keys.insert(binding.entry_key())
                || !self.exchanges.get(from).is_some_and(|one| one.auto_delete)
            {
                continue;
            }
            let left = lost.entry(from).or_insert_with(|| self.bindings_from(from).count());
            *left -= 1;
            if *left == 0 {
                keys.insert(format!("{EXCHANGE}{from}"));
                open.extend(
                    self.bindings()
                        .filter(|one| matches!(&one.to, Destination::Exchange(name) if name == from)),
                );
            }
        }
        keys.into_iter().map(|key| (key, None)).collect()
    }

    /// The queues for a message with these routing keys, each once. `exchange` is a name in the virtual host.
    pub fn route(
        &self,
        (vhost, exchange): (&Vhost, &str),
        keys: &[&str],
        headers: &[Header],
    ) -> Vec<Rc<Queue>> {
        let (mut queues, first) = (Vec::new(), vhost.full(exchange));
        let (mut open, mut visited) = (vec![first.as_str()], BTreeSet::new());
        while let Some(name) = open.pop() {
            if vhost.local(name).is_empty() {
                let named = keys.iter().filter_map(|key| self.queues.get(&vhost.full(key)));
                queues.extend(named.filter(|queue| queue.vhost == *vhost));
                continue;
            }
            let declared = self.exchanges.get(name);
            let kind =
                declared.map(|one| one.kind).or_else(|| Some(Exchange::predeclared(vhost.local(name))?.kind));
            let Some(kind) = kind.filter(|_| visited.insert(name)) else { continue };
            let matches =
                self.routes.get(name).map(|routes| routes.matching(kind, keys, headers)).unwrap_or_default();
            open.extend(declared.and_then(|one| one.alternate.as_deref()).filter(|_| matches.is_empty()));
            for binding in matches {
                match &binding.to {
                    Destination::Queue(name) => queues.extend(self.queues.get(name)),
                    Destination::Exchange(name) => open.push(name),
                }
            }
        }
        queues.sort_unstable_by_key(|queue| queue.topic_id);
        queues.dedup_by_key(|queue| queue.topic_id);
        queues.into_iter().cloned().collect()
    }
}

impl Routes {
    fn matching(&self, kind: Kind, keys: &[&str], headers: &[Header]) -> Vec<&Rc<Binding>> {
        let all = self.by_key.values().flat_map(BTreeMap::values);
        match kind {
            Kind::Direct => {
                keys.iter().filter_map(|key| self.by_key.get(*key)).flat_map(BTreeMap::values).collect()
            }
            Kind::Fanout => all.collect(),
            Kind::Topic => {
                keys.iter().flat_map(|key| self.filters.matching(key)).map(|(_, binding)| binding).collect()
            }
            Kind::Headers => all.filter(|binding| has_headers(binding, headers)).collect(),
        }
    }
}

/// The argument of a binding that says how many of the others must match.
pub(super) const X_MATCH: &str = "x-match";

fn has_headers(binding: &Binding, headers: &[Header]) -> bool {
    let how = binding.arguments.get(X_MATCH).and_then(Option::as_deref).unwrap_or("all");
    let counts = |name: &str| !name.starts_with("x-") || how.ends_with("-with-x") && name != X_MATCH;
    let mut found = binding.arguments.iter().filter(|(name, _)| counts(name)).map(|(name, wanted)| {
        let has_value = |header: &Header| {
            wanted.as_ref().is_none_or(|wanted| header.value.as_deref() == Some(wanted.as_bytes()))
        };
        headers.iter().any(|header| header.name == *name && has_value(header))
    });
    if how.starts_with("any") { found.any(|is_there| is_there) } else { found.all(|is_there| is_there) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Exchanges as `NAME=JSON`, and bindings as `FROM TO KEY`. Names with `q` are queues.
    fn catalog(exchanges: &[(&str, &str)], bindings: &[&str]) -> Catalog {
        let mut catalog = Catalog::default();
        exchanges
            .iter()
            .for_each(|(name, text)| catalog.set(format!("{EXCHANGE}{name}").into(), Some(text.to_string())));
        (1..5).for_each(|id| {
            catalog.set(format!("{QUEUE}q{id}").into(), Some(format!("{{\"topic_id\":{id}}}")))
        });
        for line in bindings {
            let [from, to, key] = Vec::from_iter(line.split(' ').map(str::to_owned)).try_into().unwrap();
            let to = if to.starts_with('q') { Destination::Queue(to) } else { Destination::Exchange(to) };
            catalog
                .set(Binding { from, to, key, arguments: [].into() }.entry_key().into(), Some(String::new()));
        }
        catalog
    }

    #[test]
    fn a_message_reaches_each_queue_once_also_through_a_circle_of_exchanges() {
        let exchanges = [("a", r#"{"kind":"topic","alternate":"amq.fanout"}"#), ("b", "{}")];
        let catalog = catalog(
            &exchanges,
            &["a q1 x.*", "a q1 *.y", "a b x.#", "b a x.y", "b q2 x.y", "amq.fanout q3 -"],
        );
        let route = |exchange, key| {
            Vec::from_iter(
                catalog.route((&Vhost::default(), exchange), &[key], &[]).iter().map(|one| one.topic_id),
            )
        };
        assert_eq!(
            [route("a", "x.y"), route("a", "z"), route("a", "x"), route("", "q4")],
            [vec![1, 2], vec![3], vec![], vec![4]]
        );
    }

    #[test]
    fn an_auto_delete_exchange_goes_with_its_last_binding_and_takes_others_along() {
        let auto = r#"{"auto_delete":true}"#;
        let catalog =
            catalog(&[("a", auto), ("b", auto), ("c", auto)], &["a b k", "b q1 k", "c q1 k", "c q2 k"]);
        let removed = catalog.removals(|binding| binding.to == Destination::Queue("q1".into()));
        let exchanges = Vec::from_iter(removed.iter().filter_map(|(key, _)| key.strip_prefix(EXCHANGE)));
        assert_eq!((exchanges, removed.len()), (vec!["a", "b"], 5));
    }

    #[test]
    fn headers_match_all_or_any_and_those_with_x_only_if_asked() {
        let headers = [("a", "1"), ("x-b", "2")]
            .map(|(name, value)| Header { name: name.into(), value: Some(value.into()) });
        for (arguments, is_match) in [
            (r#"{"a":"1","x-b":"3"}"#, true),
            (r#"{"a":"1","c":null}"#, false),
            (r#"{"x-match":"any","a":null,"c":"1"}"#, true),
            (r#"{"x-match":"any","x-b":"2"}"#, false),
            (r#"{"x-match":"all-with-x","a":"1","x-b":"3"}"#, false),
        ] {
            let text = format!(r#"{{"from":"e","queue":"q","key":"","arguments":{arguments}}}"#);
            assert_eq!(has_headers(&serde_json::from_str(&text).unwrap(), &headers), is_match, "{arguments}");
        }
    }
}
