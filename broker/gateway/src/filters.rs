//! Finds the filters that match a name. AMQP's binding keys and MQTT's topic filters have the same wildcards,
//! with other characters.
//!
//! Invariant: the time of a match is bounded by the levels of the name times the nodes of the tree, whatever
//! wildcards there are. Tested by `many_wildcards_need_no_exponential_time`.

use std::collections::BTreeMap;

use slab::Slab;

/// Stands for any number of levels, also for none.
const MANY: &str = "#";

/// How names and filters are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// `a.*.#`. An empty name has no level.
    Amqp,
    /// `a/+/#`. A filter that begins with a wildcard matches no name that begins with `$`.
    Mqtt,
}

impl Syntax {
    fn levels(self, text: &str) -> impl Iterator<Item = &str> {
        let has_none = self == Syntax::Amqp && text.is_empty();
        text.split(if self == Syntax::Amqp { '.' } else { '/' }).skip(has_none.into())
    }

    /// Stands for one level.
    fn one(self) -> &'static str {
        if self == Syntax::Amqp { "*" } else { "+" }
    }
}

/// Whether one filter of MQTT matches a name.
pub fn mqtt_matches(filter: &str, name: &str) -> bool {
    if name.starts_with('$') && filter.starts_with(['+', '#']) {
        return false;
    }
    let mut levels = name.split('/');
    for wanted in filter.split('/') {
        match levels.next() {
            _ if wanted == MANY => return true,
            Some(level) if wanted == "+" || wanted == level => {}
            _ => return false,
        }
    }
    levels.next().is_none()
}

struct Node<K, V> {
    children: BTreeMap<Box<str>, usize>,
    /// The level of this node is [`MANY`].
    repeats: bool,
    values: Vec<(K, V)>,
}

impl<K, V> Node<K, V> {
    fn new(repeats: bool) -> Node<K, V> {
        Node { children: BTreeMap::new(), repeats, values: Vec::new() }
    }
}

/// Values by filter and key. The nodes are in one list, so a deep filter needs no deep stack.
pub struct Filters<K, V> {
    syntax: Syntax,
    nodes: Slab<Node<K, V>>,
}

const ROOT: usize = 0;

impl<K: Ord, V> Filters<K, V> {
    pub fn new(syntax: Syntax) -> Filters<K, V> {
        Filters { syntax, nodes: Slab::from_iter([(ROOT, Node::new(false))]) }
    }

    pub fn is_empty(&self) -> bool {
        self.nodes.len() == 1 && self.nodes[ROOT].values.is_empty()
    }

    /// Adds a value, or replaces the one with this filter and key.
    pub fn insert(&mut self, filter: &str, key: K, value: V) {
        let mut at = ROOT;
        for level in self.syntax.levels(filter) {
            at = self.nodes[at].children.get(level).copied().unwrap_or_else(|| {
                let child = self.nodes.insert(Node::new(level == MANY));
                self.nodes[at].children.insert(level.into(), child);
                child
            });
        }
        let values = &mut self.nodes[at].values;
        match values.binary_search_by(|(known, _)| known.cmp(&key)) {
            Ok(place) => values[place].1 = value,
            Err(place) => values.insert(place, (key, value)),
        }
    }

    pub fn remove(&mut self, filter: &str, key: &K) {
        let mut at = ROOT;
        let mut path = Vec::new();
        for level in self.syntax.levels(filter) {
            let Some(child) = self.nodes[at].children.get(level) else { return };
            path.push((std::mem::replace(&mut at, *child), level));
        }
        if let Ok(place) = self.nodes[at].values.binary_search_by(|(known, _)| known.cmp(key)) {
            self.nodes[at].values.remove(place);
        }
        while self.nodes[at].values.is_empty()
            && self.nodes[at].children.is_empty()
            && let Some((parent, level)) = path.pop()
        {
            self.nodes.remove(std::mem::replace(&mut at, parent));
            self.nodes[parent].children.remove(level);
        }
    }

    /// The values of all filters that match a name, each once.
    pub fn matching(&self, name: &str) -> impl Iterator<Item = &(K, V)> + use<'_, K, V> {
        let mut has_wildcards = self.syntax == Syntax::Amqp || !name.starts_with('$');
        let mut reached = vec![ROOT];
        let mut next = Vec::new();
        for level in self.syntax.levels(name) {
            if has_wildcards {
                self.add_empty_matches(&mut reached);
            }
            for at in reached.drain(..) {
                let Node { children, repeats, .. } = &self.nodes[at];
                next.extend(repeats.then_some(at));
                next.extend(children.get(level));
                next.extend(children.get(self.syntax.one()).filter(|_| has_wildcards));
            }
            (reached, next, has_wildcards) = (next, reached, true);
            if reached.is_empty() {
                break;
            }
        }
        self.add_empty_matches(&mut reached);
        reached.into_iter().flat_map(|at| &self.nodes[at].values)
    }

    /// Adds the nodes that a [`MANY`] reaches without a level, and removes duplicates.
    fn add_empty_matches(&self, reached: &mut Vec<usize>) {
        reached.sort_unstable();
        reached.dedup();
        let known = reached.len();
        for place in 0..known {
            let mut at = reached[place];
            while let Some(&child) = self.nodes[at].children.get(MANY)
                && reached[..known].binary_search(&child).is_err()
            {
                reached.push(child);
                at = child;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlog_fuzz::Random;

    use super::*;

    /// The definition, which needs exponential time.
    fn fits(filter: &[&str], name: &[&str]) -> bool {
        match (filter, name) {
            (["#", rest @ ..], _) => (0..=name.len()).any(|skipped| fits(rest, &name[skipped..])),
            ([wanted, rest @ ..], [level, later @ ..]) => ["*", level].contains(wanted) && fits(rest, later),
            _ => filter.is_empty() && name.is_empty(),
        }
    }

    #[test]
    fn random_binding_keys_match_as_their_definition_says_and_leave_nothing() {
        let mut random = Random::new(1);
        let mut random_name =
            |all: &[&'static str]| Vec::from_iter((0..random.below(5)).map(|_| all[random.below(all.len())]));
        let all = Vec::from_iter((0..300).map(|_| random_name(&["a", "b", "*", "#"])));
        let mut tree = Filters::new(Syntax::Amqp);
        all.iter().enumerate().for_each(|(number, filter)| tree.insert(&filter.join("."), number, ()));
        for name in (0..300).map(|_| random_name(&["a", "b", "c", "*", "#"])) {
            let mut found = Vec::from_iter(tree.matching(&name.join(".")).map(|(number, ())| *number));
            found.sort_unstable();
            assert_eq!(
                found,
                Vec::from_iter((0..all.len()).filter(|number| fits(&all[*number], &name))),
                "{name:?}"
            );
        }
        all.iter().enumerate().for_each(|(number, filter)| tree.remove(&filter.join("."), &number));
        assert!(tree.is_empty());
    }

    #[test]
    fn many_wildcards_need_no_exponential_time() {
        let mut tree = Filters::new(Syntax::Amqp);
        tree.insert(&("#.a.".repeat(60) + "b"), (), ());
        assert_eq!(tree.matching(&("a.".repeat(120) + "c")).count(), 0);
    }

    #[test]
    fn filters_of_mqtt_match_as_the_examples_of_its_standard() {
        for (filter, name, is_match) in [
            ("sport/#", "sport", true),
            ("sport/+", "sport", false),
            ("sport/+", "sport/", true),
            ("+/+", "/finance", true),
            ("+", "/finance", false),
            ("#", "$SYS/a", false),
            ("+/a", "$SYS/a", false),
            ("$SYS/#", "$SYS/a", true),
            ("$SYS/+", "$SYS/a", true),
            ("a/#", "a/$b", true),
        ] {
            let mut tree = Filters::new(Syntax::Mqtt);
            tree.insert(filter, (), ());
            assert_eq!(
                (tree.matching(name).count() == 1, mqtt_matches(filter, name)),
                (is_match, is_match),
                "{filter}"
            );
        }
    }
}
