//! A core's copy of the exchanges, queues and bindings, and the routing of a message through them.
//!
//! Invariant: a lookup or a route that depends on an unreadable entry fails. So no message is dropped, and
//! nothing is declared again, because an entry looks absent. Tested by
//! `a_route_fails_if_it_depends_on_an_unreadable_entry`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlog_broker_engine::ops::entries::{self, Entries};
use ringlog_broker_engine::shard::entries::{Change, Table};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_client::Header;

use super::entries::{BINDING, Binding, Declared, Destination, EXCHANGE, Exchange, Kind, QUEUE, Queue};
use super::names::Vhost;
use crate::filters::{Filters, Syntax};
use crate::refusal::{Cause, Refusal};

/// The bindings of one exchange.
struct Routes {
    /// The bindings by binding key, and then by the key of their entry.
    by_key: BTreeMap<String, BTreeMap<Rc<str>, Rc<Binding>>>,
    filters: Filters<Rc<str>, Rc<Binding>>,
}

#[derive(Default)]
pub struct Catalog {
    table: Table<Declared>,
    /// The keys of the entries that cannot be read. Those entries are never changed.
    unreadable: BTreeSet<Rc<str>>,
    exchanges: BTreeMap<String, Exchange>,
    queues: BTreeMap<String, Rc<Queue>>,
    /// The full names of the queues, by the ids of their topics.
    by_topic: BTreeMap<u64, String>,
    /// The bindings of each exchange, by its full name.
    routes: BTreeMap<String, Routes>,
}

impl Catalog {
    /// Whether the entries have changed since [`Catalog::follow`].
    pub(crate) fn is_outdated(&self, shard: &Shard) -> bool {
        self.table.version() != Some(entries::version(shard))
    }

    /// Applies the entries that have changed in the metadata.
    pub(crate) fn follow(&mut self, shard: &Shard) {
        for change in entries::update(shard, &mut self.table) {
            self.apply(change);
        }
    }

    fn apply(&mut self, Change { name: key, old, new }: Change<Declared>) {
        let exchange_name = || &key[EXCHANGE.len()..];
        match old.as_ref().map(Result::as_deref) {
            Some(Ok(Declared::Exchange(_))) => _ = self.exchanges.remove(exchange_name()),
            Some(Ok(Declared::Queue(queue))) => {
                self.queues.remove(&queue.name);
                self.by_topic.remove(&queue.topic_id);
            }
            Some(Ok(Declared::Binding(binding))) => self.set_binding(&key, Rc::clone(binding), false),
            Some(Err(_)) => _ = self.unreadable.remove(&key),
            Some(Ok(Declared::Other)) | None => {}
        }
        match new.as_ref().map(Result::as_deref) {
            Some(Ok(Declared::Exchange(exchange))) => {
                self.exchanges.insert(exchange_name().to_owned(), exchange.clone());
            }
            Some(Ok(Declared::Queue(queue))) => {
                self.by_topic.insert(queue.topic_id, queue.name.clone());
                self.queues.insert(queue.name.clone(), Rc::clone(queue));
            }
            Some(Ok(Declared::Binding(binding))) => self.set_binding(&key, Rc::clone(binding), true),
            Some(Err(_)) => _ = self.unreadable.insert(key),
            Some(Ok(Declared::Other)) | None => {}
        }
    }

    /// Fails if an unreadable entry has this prefix, and `is_meant` accepts the rest of its key. Only the log
    /// has the key, because the client may lack the permission to see it.
    fn check_readable(&self, prefix: &str, is_meant: &dyn Fn(&str) -> bool) -> Result<(), Refusal> {
        if self.unreadable.iter().any(|key| key.strip_prefix(prefix).is_some_and(is_meant)) {
            let kind = prefix.trim_end_matches('.');
            return Err(Cause::Unavailable.because(format!(
                "this broker cannot read a stored {kind} that is needed; its log has the entry"
            )));
        }
        Ok(())
    }

    /// Fails if an unreadable binding may belong to the exchange with this full name.
    pub(super) fn check_bindings_from(&self, exchange: &str) -> Result<(), Refusal> {
        self.check_readable(BINDING, &|json| {
            let binding = serde_json::from_str::<serde_json::Value>(json).unwrap_or_default();
            binding["from"].as_str().is_none_or(|from| from == exchange)
        })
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
        let value = self.table.text(&key).map(str::to_owned);
        (key, value)
    }

    /// The exchange with this full name, unless it is the default one.
    pub fn exchange(&self, vhost: &Vhost, full: &str) -> Result<Option<Exchange>, Refusal> {
        self.check_readable(EXCHANGE, &|name| name == full)?;
        Ok(self.exchanges.get(full).cloned().or_else(|| Exchange::predeclared(vhost.local(full))))
    }

    /// The entry of the queue with this full name. An operator may have deleted its topic.
    pub fn queue(&self, full: &str) -> Result<Option<&Rc<Queue>>, Refusal> {
        self.check_readable(QUEUE, &|name| name == full)?;
        Ok(self.queues.get(full))
    }

    /// The queue that has this topic. If none is known, any unreadable queue may have it.
    pub fn queue_on(&self, topic: u64) -> Result<Option<&Rc<Queue>>, Refusal> {
        match self.by_topic.get(&topic) {
            Some(name) => self.queue(name),
            None => self.check_readable(QUEUE, &|_| true).map(|()| None),
        }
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
        let mut keys = BTreeSet::new();
        let mut lost = BTreeMap::<&str, usize>::new();
        while let Some(binding) = open.pop() {
            let from = &binding.from;
            if !keys.insert(binding.entry_key())
                || !self.exchanges.get(from).is_some_and(|one| one.auto_delete)
            {
                continue;
            }
            let left = lost.entry(from).or_insert_with(|| self.bindings_from(from).count());
            *left -= 1;
            if *left == 0 && self.check_bindings_from(from).is_ok() {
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
    ) -> Result<Vec<Rc<Queue>>, Refusal> {
        let first = vhost.full(exchange);
        let mut queues = Vec::new();
        let mut open = vec![first.as_str()];
        let mut visited = BTreeSet::new();
        while let Some(name) = open.pop() {
            if vhost.local(name).is_empty() {
                for key in keys {
                    queues.extend(self.queue(&vhost.full(key))?.filter(|queue| queue.vhost == *vhost));
                }
                continue;
            }
            self.check_readable(EXCHANGE, &|unreadable| unreadable == name)?;
            let declared = self.exchanges.get(name);
            let kind =
                declared.map(|one| one.kind).or_else(|| Some(Exchange::predeclared(vhost.local(name))?.kind));
            let Some(kind) = kind.filter(|_| visited.insert(name)) else { continue };
            self.check_bindings_from(name)?;
            let matches =
                self.routes.get(name).map(|routes| routes.matching(kind, keys, headers)).unwrap_or_default();
            open.extend(declared.and_then(|one| one.alternate.as_deref()).filter(|_| matches.is_empty()));
            for binding in matches {
                match &binding.to {
                    Destination::Queue(name) => queues.extend(self.queue(name)?),
                    Destination::Exchange(name) => open.push(name),
                }
            }
        }
        queues.sort_unstable_by_key(|queue| queue.topic_id);
        queues.dedup_by_key(|queue| queue.topic_id);
        Ok(queues.into_iter().cloned().collect())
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

/// The argument of a binding that says whether all other arguments must match, or any.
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
    use ringlog_broker_engine::shard::entries::{Entry, Unreadable};

    use super::*;

    impl Catalog {
        fn add(&mut self, key: &str, text: &str) {
            let new = Declared::parse(key, text).map(Rc::new).map_err(|_| Unreadable::new(key));
            self.apply(Change { name: key.into(), old: None, new: Some(new) });
        }
    }

    /// Exchanges as `NAME=JSON`, and bindings as `FROM TO KEY`. Names with `q` are queues.
    fn catalog(exchanges: &[(&str, &str)], bindings: &[&str]) -> Catalog {
        let mut catalog = Catalog::default();
        for (name, text) in exchanges {
            catalog.add(&format!("{EXCHANGE}{name}"), text);
        }
        for id in 1..5 {
            catalog.add(&format!("{QUEUE}q{id}"), &format!(r#"{{"topic_id":{id}}}"#));
        }
        for line in bindings {
            let [from, to, key] = Vec::from_iter(line.split(' ').map(str::to_owned)).try_into().unwrap();
            let to = if to.starts_with('q') { Destination::Queue(to) } else { Destination::Exchange(to) };
            catalog.add(&Binding { from, to, key, arguments: [].into() }.entry_key(), "");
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
                catalog
                    .route((&Vhost::default(), exchange), &[key], &[])
                    .unwrap()
                    .iter()
                    .map(|one| one.topic_id),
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
    fn a_route_fails_if_it_depends_on_an_unreadable_entry() {
        let exchanges = [("a", "{}"), ("b", r#"{"kind":"later"}"#), ("c", r#"{"auto_delete":true}"#)];
        let mut catalog = catalog(&exchanges, &["a q1 good", "a q5 to-queue", "a b to-exchange", "c q1 k"]);
        catalog.add("queue.q5", r#"{"topic_id":"later"}"#);
        catalog.add(r#"binding.{"from":"c","stream":"s","key":"k"}"#, "");
        catalog.add("policy.later", "?");
        let vhost = Vhost::default();
        let works = |exchange, key| catalog.route((&vhost, exchange), &[key], &[]).is_ok();
        assert!(works("a", "good") && works("", "q1") && works("", "q6"));
        for (exchange, key) in [("a", "to-queue"), ("a", "to-exchange"), ("", "q5"), ("b", ""), ("c", "k")] {
            assert!(!works(exchange, key), "{exchange} {key}");
        }
        assert!(catalog.queue("q5").is_err() && catalog.queue_on(5).is_err() && catalog.queue_on(1).is_ok());
        assert!(catalog.exchange(&vhost, "b").is_err());
        assert_eq!(catalog.removals(|binding| binding.from == "c").len(), 1, "the exchange stays");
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
