//! Reads the file of `ringlog apply`. All that needs no broker is checked here.

use std::collections::BTreeMap;

use clap::ValueEnum;
use ringlog_broker_base::metadata::topic_config::{REPLICAS, ReplicaSettings, partition_config};
use ringlog_broker_http::describe::setting_values::plain;
use ringlog_client::access::{
    Entity, Name, Operation, Pattern, Permission, Rate, Resource, ResourceKind, Rule,
};
use ringlog_protocol::TopicName;
use ringlog_protocol::internal_topics::{SCHEMAS_TOPIC, is_internal, is_of_gateways};
use ringlog_protocol::limits::MAX_PARTITIONS_PER_TOPIC;
use ringlog_security::access::CLUSTER_NAME;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::values::Settings;
use crate::access::acl::parse_resource;
use crate::access::quota::{entity_of, parse_rate};
use crate::access::user::parse_name;
use crate::misspelled::meant;
use crate::topic::settings::advice_on_units;

/// The keys of the limits of a quota. Except for the last one, they are the options of `ringlog quota set`.
pub const RATES: [(&str, Rate); 5] = [
    ("produce", Rate::Produce),
    ("consume", Rate::Consume),
    ("requests", Rate::Requests),
    ("partitions", Rate::Mutations),
    ("request-percentage", Rate::Percentage),
];

/// The keys of the resources that have a name.
pub const RESOURCES: [(&str, ResourceKind); 3] = [
    ("topic", ResourceKind::Topic),
    ("group", ResourceKind::Group),
    ("transactional-id", ResourceKind::TransactionalId),
];

/// What a file can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    Topics,
    Acls,
    Quotas,
}

impl Kind {
    /// The message for a user who may not see all of this kind.
    pub fn why_hidden(self) -> &'static str {
        match self {
            Kind::Topics => "this user may not see all topics: that needs `describe` on each",
            Kind::Acls => "this user may not list the ACLs: that needs `describe` on the cluster",
            Kind::Quotas => "this user may not list the quotas: that needs `describe-configs` on the cluster",
        }
    }
}

/// What a file asks for.
#[derive(Debug, Default)]
pub struct Wanted {
    pub topics: BTreeMap<String, WantedTopic>,
    /// Each ACL with exactly the texts of the file, and the position of its table in the file.
    pub acls: BTreeMap<Rule, usize>,
    pub quotas: BTreeMap<(Entity, Rate), f64>,
}

/// A topic of the file. Without a number of partitions or replicas, an existing topic keeps its own.
#[derive(Debug)]
pub struct WantedTopic {
    /// The position of the topic's table in the file.
    pub at: usize,
    /// The number of partitions, and its position in the file.
    pub partitions: Option<(u32, usize)>,
    /// The settings. They include `replication.factor` if the file has a number of replicas.
    pub settings: Settings,
    /// The position of each setting in the file.
    pub places: BTreeMap<String, usize>,
}

/// Why a file is refused.
#[derive(Debug)]
pub struct Mistake {
    /// The position, in bytes from the beginning of the file.
    pub at: usize,
    pub why: String,
}

type Value<'a> = Spanned<DeValue<'a>>;

/// A `[[topic]]`, an `[[acl]]`, a `[[quota]]`, or the whole file.
struct Table<'a> {
    at: usize,
    keys: &'a DeTable<'a>,
}

/// Whether the topic belongs to the broker or to a schema registry. `apply` leaves those alone.
pub fn is_reserved(topic: &str) -> bool {
    is_internal(topic) || is_of_gateways(topic) || topic == SCHEMAS_TOPIC
}

/// Parses the text of a file.
pub fn parse(text: &str) -> Result<Wanted, Mistake> {
    let root = DeTable::parse(text).map_err(|error| Mistake {
        at: error.span().map_or(0, |span| span.start),
        why: format!("this is not valid TOML: {}", error.message()),
    })?;
    let root = Table { at: 0, keys: root.get_ref() };
    root.check_keys(&["topic", "acl", "quota"])?;
    let mut wanted = Wanted::default();
    for table in root.tables("topic")? {
        let (name, topic) = read_topic(&table)?;
        if wanted.topics.insert(name.clone(), topic).is_some() {
            return Err(table.mistake(format!("the topic `{name}` is in the file twice")));
        }
    }
    for table in root.tables("acl")? {
        wanted.acls.extend(read_acls(&table)?.into_iter().map(|rule| (rule, table.at)));
    }
    for table in root.tables("quota")? {
        read_quotas(&table, &mut wanted.quotas)?;
    }
    Ok(wanted)
}

impl Wanted {
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.acls.is_empty() && self.quotas.is_empty()
    }
}

impl WantedTopic {
    pub fn replicas(&self) -> Option<u32> {
        ReplicaSettings::of(&self.settings).replicas
    }

    /// The position of a setting, or of the topic if the file does not name the setting.
    pub fn place_of(&self, key: &str) -> usize {
        self.places.get(key).copied().unwrap_or(self.at)
    }

    /// The position of the setting that an error of the broker's checks names first.
    pub fn place_of_error(&self, why: &str) -> usize {
        self.place_of(why.split(['`', '=']).nth(1).unwrap_or_default())
    }

    /// Adds a setting. TOML makes nested tables of a key with dots and without quotes.
    fn add(&mut self, key: &str, value: &Value<'_>) -> Result<(), Mistake> {
        if let Some(inner) = value.get_ref().as_table().filter(|inner| !inner.is_empty()) {
            return inner
                .iter()
                .try_for_each(|(rest, one)| self.add(&format!("{key}.{}", rest.get_ref()), one));
        }
        let text = items(value).iter().map(text_of).collect::<Result<Vec<_>, _>>()?.join(",");
        self.places.insert(key.to_owned(), value.span().start);
        match self.settings.insert(key.to_owned(), plain(key, text.trim())) {
            Some(_) => Err(mistake(value, format!("this topic has `{key}` twice"))),
            None => Ok(()),
        }
    }
}

fn read_topic(table: &Table<'_>) -> Result<(String, WantedTopic), Mistake> {
    table.check_keys(&["name", "partitions", "replicas", "settings"])?;
    let name = table.one("name", |name| match TopicName::check(name) {
        Err(why) => Err(format!("no topic can have the name `{name}`: {why}")),
        Ok(()) if is_reserved(name) => Err(format!("`apply` leaves the topic `{name}` alone; remove it")),
        Ok(()) => Ok(name.to_owned()),
    })?;
    let name = name.ok_or_else(|| table.mistake("a topic needs a `name`"))?;
    let partitions = table.one("partitions", |text| {
        let count = text.trim().parse().ok().filter(|count| (1..=MAX_PARTITIONS_PER_TOPIC).contains(count));
        count.ok_or_else(|| format!("expected a number from 1 to {MAX_PARTITIONS_PER_TOPIC}"))
    })?;
    let partitions = partitions.zip(table.keys.get("partitions").map(|value| value.span().start));
    let mut topic =
        WantedTopic { at: table.at, partitions, settings: Settings::new(), places: BTreeMap::new() };
    if let Some(value) = table.keys.get("settings") {
        let expected = || mistake(value, "expected a table, such as `settings = { retention.ms = \"7d\" }`");
        let settings = value.get_ref().as_table().ok_or_else(expected)?;
        settings.iter().try_for_each(|(key, value)| topic.add(key.get_ref(), value))?;
    }
    if let Some(value) = table.keys.get("replicas") {
        topic.add(REPLICAS, value)?;
    }
    partition_config(&topic.settings).map_err(|why| refused_setting(&topic, &why))?;
    Ok((name, topic))
}

/// The mistake for an error of the broker's checks of settings.
pub fn refused_setting(topic: &WantedTopic, why: &str) -> Mistake {
    let is_named = |(key, _): &(String, String)| why.starts_with(&format!("setting `{key}`"));
    let named: Vec<_> = topic.settings.clone().into_iter().filter(is_named).collect();
    Mistake { at: topic.place_of_error(why), why: format!("{why}{}", advice_on_units(&named)) }
}

fn read_acls(table: &Table<'_>) -> Result<Vec<Rule>, Mistake> {
    let others = ["who", "operations", "cluster", "resource", "host", "prefixed", "deny"];
    table.check_keys(&[&others[..], &RESOURCES.map(|(key, _)| key)].concat())?;
    let text = |text: &str| Ok(text.to_owned());
    let principals = table.all("who", text)?;
    let operations = table.all("operations", |list| list.split(',').map(str::parse).collect())?;
    let operations: Vec<Operation> = operations.into_iter().flat_map(|some: Vec<_>| some).collect();
    let mut resources = table.all("resource", parse_resource)?;
    for (key, kind) in RESOURCES {
        resources.extend(table.all(key, |name| Ok((kind, name.to_owned())))?);
    }
    resources.extend(table.is_on("cluster")?.then(|| (ResourceKind::Cluster, CLUSTER_NAME.to_owned())));
    if principals.is_empty() || operations.is_empty() || resources.is_empty() {
        return Err(table.mistake(
            "an ACL needs `who`, `operations`, and one of `topic`, `group`, `transactional-id` and `cluster`",
        ));
    }
    let host = table.one("host", text)?.unwrap_or_else(|| "*".to_owned());
    let pattern = if table.is_on("prefixed")? { Pattern::Prefixed } else { Pattern::Literal };
    let permission = if table.is_on("deny")? { Permission::Deny } else { Permission::Allow };
    let mut rules = Vec::new();
    for who in &principals {
        for (kind, name) in &resources {
            rules.extend(operations.iter().map(|operation| Rule {
                principal: who.clone(),
                host: host.clone(),
                pattern,
                permission,
                ..Rule::allow(who, *operation, Resource(*kind, name))
            }));
        }
    }
    Ok(rules)
}

fn read_quotas(table: &Table<'_>, quotas: &mut BTreeMap<(Entity, Rate), f64>) -> Result<(), Mistake> {
    table.check_keys(&[&["who", "client-id"][..], &RATES.map(|(key, _)| key)].concat())?;
    let (who, client) = (table.one("who", parse_name)?, table.one("client-id", |id| Ok(id.to_owned()))?);
    let entity = entity_of(who.as_deref(), client.as_deref());
    if entity == (Entity { user: Name::Any, client: Name::Any }) {
        return Err(table.mistake("a quota needs `who`, `client-id`, or both"));
    }
    let before = quotas.len();
    for (key, rate) in RATES {
        let limit = table.one(key, |text| {
            let limit = match text.trim().parse::<f64>() {
                Ok(number) => number,
                Err(_) if [Rate::Produce, Rate::Consume].contains(&rate) => parse_rate(text)?,
                Err(_) => f64::NAN,
            };
            if limit.is_finite() && limit > 0.0 { Ok(limit) } else { Err("expected a number above 0".into()) }
        })?;
        if limit.is_some_and(|limit| quotas.insert((entity.clone(), rate), limit).is_some()) {
            return Err(table.mistake(format!("the file has `{key}` twice for these clients")));
        }
    }
    if quotas.len() == before {
        return Err(table.mistake("a quota needs `produce`, `consume`, `requests` or `partitions`"));
    }
    Ok(())
}

impl<'a> Table<'a> {
    fn mistake(&self, why: impl Into<String>) -> Mistake {
        Mistake { at: self.at, why: why.into() }
    }

    fn check_keys(&self, known: &[&str]) -> Result<(), Mistake> {
        let unknown = self.keys.keys().filter(|key| !known.contains(&key.get_ref().as_ref()));
        let Some(key) = unknown.min_by_key(|key| key.span().start) else { return Ok(()) };
        let name = key.get_ref().as_ref();
        // A topic has no table but `settings`, so `retention.ms` or `[topic.config]` belongs there.
        let has_parts = name.contains('.') || self.keys.get(name).is_some_and(|one| one.get_ref().is_table());
        let is_setting = known.contains(&"settings") && (has_parts || name == "ack");
        let hint = match meant(name, known) {
            _ if is_setting => " (did you mean `settings`, as in `settings.retention.ms`?)".to_owned(),
            Some(meant) => format!(" (did you mean `{meant}`?)"),
            None => String::new(),
        };
        Err(mistake(key, format!("unknown key `{name}`{hint}; valid keys here are {}", known.join(", "))))
    }

    fn tables(&self, key: &str) -> Result<Vec<Table<'a>>, Mistake> {
        let Some(value) = self.keys.get(key) else { return Ok(Vec::new()) };
        let expected = || mistake(value, format!("begin each {key} with `[[{key}]]`, in two brackets"));
        let table =
            |one: &'a Value<'a>| Some(Table { at: one.span().start, keys: one.get_ref().as_table()? });
        let all = value.get_ref().as_array().ok_or_else(expected)?;
        all.iter().map(|one| table(one).ok_or_else(expected)).collect()
    }

    fn one<T>(&self, key: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>, Mistake> {
        self.keys.get(key).map(|value| parsed(key, value, &parse)).transpose()
    }

    /// The values of a key that may have one or a list of them.
    fn all<T>(&self, key: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, Mistake> {
        self.keys.get(key).into_iter().flat_map(items).map(|value| parsed(key, value, &parse)).collect()
    }

    fn is_on(&self, key: &str) -> Result<bool, Mistake> {
        let parse = |text: &str| text.to_lowercase().parse().map_err(|_| "expected true or false".to_owned());
        Ok(self.one(key, parse)?.unwrap_or(false))
    }
}

fn mistake<T>(place: &Spanned<T>, why: impl Into<String>) -> Mistake {
    Mistake { at: place.span().start, why: why.into() }
}

fn parsed<T>(key: &str, value: &Value<'_>, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, Mistake> {
    parse(&text_of(value)?).map_err(|why| mistake(value, format!("`{key}`: {why}")))
}

fn items<'a>(value: &'a Value<'a>) -> &'a [Value<'a>] {
    value.get_ref().as_array().map_or(std::slice::from_ref(value), |all| all)
}

/// The value as it would be typed on the command line.
fn text_of(value: &Value<'_>) -> Result<String, Mistake> {
    match value.get_ref() {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) => i128::from_str_radix(number.as_str(), number.radix())
            .map(|number| number.to_string())
            .map_err(|_| mistake(value, "this number is too large")),
        DeValue::Float(number) => Ok(number.as_str().to_owned()),
        DeValue::Boolean(is_on) => Ok(is_on.to_string()),
        other => Err(mistake(
            value,
            format!("expected a text, a number or a boolean, not this {}", other.type_str()),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_to_write_a_setting_gives_the_same() {
        for text in [
            "[[topic]]\nname = 'a.b'\nreplicas = 1\nsettings = { retention.ms = '1h', preallocate = true }",
            "\u{feff}[[topic]]\r\nname = 'a.b'\r\nreplicas = '1'\r\n[topic.settings]\r\n\
             'retention.ms' = 3_600_000\r\npreallocate = 'true'\r\n",
            "[[topic]]\nname = 'a.b'\nsettings.retention.ms = '60m'\nsettings.preallocate = true\n\
             settings.replication.factor = 0x1",
        ] {
            let settings = &parse(text).unwrap().topics["a.b"].settings;
            let expected = r#"{"preallocate": "true", "replication.factor": "1", "retention.ms": "3600000"}"#;
            assert_eq!(format!("{settings:?}"), expected, "{text}");
        }
    }

    #[test]
    fn an_acl_is_for_each_user_operation_and_resource() {
        let text = "[[acl]]\nwho = ['a', 'b']\noperations = 'read, write'\ntopic = ['t', 'u']\ngroup = 'g'";
        assert_eq!(parse(text).unwrap().acls.len(), 12);
    }

    #[test]
    fn a_mistake_has_its_line_and_its_cause() {
        for (text, line, cause) in [
            ("\n[[topics]]", 2, "did you mean `topic`?"),
            ("[topic]\nname = 't'", 1, "`[[topic]]`"),
            ("[[topic]]\nname = 't'\npartitons = 3", 3, "did you mean `partitions`?"),
            ("[[topic]]\nname = 't'\nretention.ms = 1", 3, "did you mean `settings`"),
            ("[[topic]]\nname = 't'\npartitions = 0", 3, "from 1 to"),
            ("[[topic]]\nname = 't'\nreplicas = 9", 3, "1 to 5"),
            ("[[topic]]\nname = 't'\n\nsettings.retension.ms = 1", 4, "did you mean `retention.ms`?"),
            ("[[topic]]\nname = 't'\nsettings.retention.ms = 'soon'", 3, "one of the units"),
            ("[[topic]]\nname = 't'\nsettings.retention.ms = 7d", 3, "not valid TOML"),
            ("[[topic]]\nname = 't'\nsettings.retention.bytes = 500.000", 3, "cannot be `500.000`"),
            ("[[topic]]\nname = 't'\nsettings = { segment.ms = 1, 'segment.ms' = 2 }", 3, "twice"),
            ("[[topic]]\nname = 't'\n[[topic]]\nname = 't'", 3, "twice"),
            ("[[topic]]\nname = '_schemas'", 2, "alone"),
            ("[[topic]]\nname = 'a b'", 2, "no topic can have"),
            ("[[topic]]\npartitions = 1", 1, "needs a `name`"),
            ("[[acl]]\nwho = 'a'\noperations = 'reed'\ntopic = 't'", 3, "expected one of"),
            ("[[acl]]\nwho = 'a'\noperations = 'read'\ntopic = 't'\ndenied = true", 5, "`deny`?"),
            ("[[acl]]\nwho = 'a'\noperations = 'read'", 1, "an ACL needs"),
            ("[[quota]]\nproduce = '1MiB'", 1, "`who`"),
            ("[[quota]]\nwho = 'a'", 1, "`produce`"),
            ("[[quota]]\nwho = 'a'\nrequests = inf", 3, "above 0"),
            ("[[quota]]\nwho = 'a'\nrequests = 1\n[[quota]]\nwho = 'User:a'\nrequests = 2", 4, "twice"),
        ] {
            let Mistake { at, why } = parse(text).unwrap_err();
            assert!(why.contains(cause), "{text}: {why}");
            assert_eq!(text[..at].matches('\n').count() + 1, line, "{text}: {why}");
        }
    }
}
