//! Reads the settings from the configuration file, the environment and the command line. Each source
//! overrides those before it. Keys and variables become flags, so all three have the same parser.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, Id};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::small_file;
use toml::{Table, Value};

use super::error::ConfigError;
use super::security::SecurityConfig;
use super::settings::Settings;

/// The flags of all settings.
pub(super) fn flags() -> Command {
    Settings::augment_args(Command::new("").no_binary_name(true).disable_help_flag(true))
}

pub(super) fn flag_of(key: &str) -> Option<Arg> {
    flags().get_arguments().find(|flag| flag.get_long() == Some(key)).cloned()
}

/// The settings on a command line.
#[derive(Clone, Debug)]
pub struct Flags(ArgMatches);

impl Args for Flags {
    fn augment_args(command: Command) -> Command {
        Settings::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Settings::augment_args_for_update(command)
    }
}

impl FromArgMatches for Flags {
    fn from_arg_matches(found: &ArgMatches) -> Result<Flags, clap::Error> {
        Ok(Flags(found.clone()))
    }

    fn update_from_arg_matches(&mut self, found: &ArgMatches) -> Result<(), clap::Error> {
        self.0.clone_from(found);
        Ok(())
    }
}

impl Settings {
    /// Reads the configuration file, if there is one, and then the variables. Also returns the unknown keys
    /// and variables: they may be those of a later version.
    ///
    /// # Errors
    /// If the file cannot be read, or a value is invalid.
    pub fn read(
        file: Option<&Path>,
        variables: impl Iterator<Item = (OsString, OsString)>,
    ) -> Result<(Settings, Vec<Unknown>), ConfigError> {
        let (mut settings, mut unknown) = (Settings::default(), Vec::new());
        let variables: BTreeMap<_, _> = variables.collect_cold();
        settings.add_defaults(&variables)?;
        if let Some(path) = file {
            let keys = settings.add_table(&read_table(path)?).map_err(|message| in_file(path, message))?;
            unknown.extend(keys.into_iter().map(|key| Unknown::key(path, key)));
        }
        unknown.extend(settings.add_variables(variables)?);
        Ok((settings, unknown))
    }

    /// Overrides these settings with those of a command line.
    #[must_use]
    pub fn with(mut self, flags: &Flags) -> Settings {
        let mut found = flags.0.clone();
        // Clap adds the short variables to the flags, but they must not override the long ones.
        for id in flags.0.ids().map(Id::as_str) {
            if flags.0.value_source(id) == Some(ValueSource::EnvVariable) {
                let _ = found.try_clear_id(id);
            }
        }
        self.update(&found);
        self
    }

    fn update(&mut self, found: &ArgMatches) {
        // `join` wins over `cluster` only within one source.
        if found.contains_id("cluster") {
            self.join = None;
        }
        self.update_from_arg_matches(found).expect("the values were parsed with these flags");
    }

    pub(super) fn set(&mut self, key: &str, values: &[impl AsRef<OsStr>]) -> Result<(), String> {
        let words = values.iter().map(AsRef::as_ref).map(|value| {
            // A data directory with a space at its end must stay that directory.
            let trimmed = value.to_str().filter(|_| key != "data").map(|text| text.trim().as_ref());
            OsString::from_iter([format!("--{key}=").as_ref(), trimmed.unwrap_or(value)])
        });
        // `add_variables` handles the short variables.
        let found = flags().mut_args(|flag| flag.env(None)).try_get_matches_from(words).map_err(|error| {
            let text = error.to_string();
            text.trim_start_matches("error: ").split("\nUsage:").next().unwrap_or_default().trim().to_owned()
        })?;
        self.update(&found);
        Ok(())
    }

    /// Adds the settings of a file. Returns its unknown keys.
    pub(super) fn add_table(&mut self, table: &Table) -> Result<Vec<String>, String> {
        let mut unknown = Vec::new();
        // In the order of the keys, so that `join` comes after `cluster`.
        for (key, value) in table.iter().collect_cold::<BTreeMap<_, _>>() {
            let Some(flag) = flag_of(key) else {
                unknown.push(key.clone());
                continue;
            };
            // Unlike the flag, the key has never had a limit, and such a file must still start.
            if let ("kafka-new-topics", Some(Ok(count))) = (&**key, value.as_integer().map(u32::try_from)) {
                self.kafka_new_topics = Some(count);
                continue;
            }
            texts_of(&flag, value)
                .and_then(|texts| self.set(key, &texts))
                .map_err(|message| format!("`{key}`: {message}"))?;
        }
        // A broker that has joined needs no addresses for its next start, and no flag has an empty list.
        if table.get("join").and_then(Value::as_array).is_some_and(Vec::is_empty) {
            self.join = Some(Vec::new());
        }
        Ok(unknown)
    }
}

/// The values of a key, as texts. `cores = [2]` and `data = []` are refused: they would be misread.
fn texts_of(flag: &Arg, value: &Value) -> Result<Vec<String>, String> {
    // Earlier versions accepted an array with one value for each security setting.
    let is_for_security = || {
        SecurityConfig::augment_args(Command::new(""))
            .get_arguments()
            .any(|other| other.get_id() == flag.get_id())
    };
    match value {
        Value::Array(values) if flag.get_value_delimiter().is_some() || is_for_security() => {
            values.iter().map(|value| text_of(flag, value)).collect()
        }
        Value::Array(_) => Err(format!("expected one value, not the array {value}")),
        _ => Ok(vec![text_of(flag, value)?]),
    }
}

/// Converts a value of the file to that of a flag. A host or a directory must be a string, not a number.
fn text_of(flag: &Arg, value: &Value) -> Result<String, String> {
    let form = flag.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Table(table) if form.starts_with("KEY=") => pairs_of(table),
        _ if form == "DIR" || form.starts_with("HOST") => {
            Err(format!("expected \"{form}\" in quotes, not {value}"))
        }
        _ => Ok(value.to_string()),
    }
}

/// The keys of a table such as `[[listener]]`, as the value of its flag.
fn pairs_of(table: &Table) -> Result<String, String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let pair = |(key, value): (&String, &Value)| {
        let values =
            value.as_array().map_or(vec![text(value)], |all| all.iter().map(text).collect()).join(",");
        match values.contains([';', '=']) {
            true => Err(format!("`{key}` cannot have `;` or `=`")),
            false => Ok(format!("{key}={values}")),
        }
    };
    Ok(table.iter().map(pair).collect::<Result<Vec<_>, _>>()?.join(","))
}

pub(super) fn read_table(path: &Path) -> Result<Table, ConfigError> {
    let not_text = |_| std::io::Error::other("it is not UTF-8; if it is UTF-16, save it again as UTF-8");
    let text = small_file::read(path, small_file::SETTINGS_BYTES)
        .and_then(|bytes| String::from_utf8(bytes).map_err(not_text))
        .map_err(|source| ConfigError::Unreadable { path: path.to_path_buf(), source })?;
    toml::from_str(&text).map_err(|error| match text.lines().any(is_of_kafka) {
        true => in_file(path, format!("{error}{OF_KAFKA}")),
        false => in_file(path, error.to_string()),
    })
}

const OF_KAFKA: &str =
    "this looks like Kafka's server.properties; docs/from-kafka.md has Ringlog's names for its settings";

/// Whether a line or a key begins as the usual settings of Kafka do. TOML ends a key at its first dot.
fn is_of_kafka(line: &str) -> bool {
    let first = line.split(['.', '=']).next().unwrap_or_default().trim();
    ["advertised", "broker", "controller", "listeners", "log", "num", "offsets", "process", "zookeeper"]
        .contains(&first)
}

pub(super) fn in_file(path: &Path, message: String) -> ConfigError {
    ConfigError::File { path: path.to_path_buf(), message }
}

/// A key or a variable that this version does not know.
#[derive(Debug)]
pub struct Unknown {
    /// The key or the variable.
    pub name: String,
    /// The error to report, unless the start ignores unknown settings.
    pub error: ConfigError,
}

impl Unknown {
    pub(super) fn key(path: &Path, key: String) -> Unknown {
        let advice = if is_of_kafka(&key) { OF_KAFKA.to_owned() } else { advice(similar_key(&key)) };
        let error = in_file(path, format!("unknown field `{key}`; {advice}"));
        Unknown { name: key, error }
    }

    /// Refuses these settings.
    ///
    /// # Errors
    /// If `all` is not empty. The error names them all.
    pub fn refuse(all: Vec<Unknown>) -> Result<(), ConfigError> {
        let mut all = all.into_iter();
        let Some(Unknown { mut error, .. }) = all.next() else { return Ok(()) };
        let others = Vec::from_iter(all.map(|other| other.name));
        if let ConfigError::File { message, .. } | ConfigError::Variable { message, .. } = &mut error
            && !others.is_empty()
        {
            *message += &format!(". Also unknown: `{}`", others.join("`, `"));
        }
        Err(error)
    }
}

pub(super) fn similar_key(wrong: &str) -> Option<String> {
    let (flags, wrong) = (flags(), wrong.trim_start_matches('-').to_lowercase().replace(['_', '.'], "-"));
    let keys = flags.get_arguments().filter(|flag| !flag.is_hide_set()).filter_map(Arg::get_long);
    let (distance, key) = keys.map(|key| (strsim::damerau_levenshtein(key, &wrong), key)).min()?;
    (distance <= 1 + key.len() / 6).then(|| key.to_owned())
}

pub(super) fn advice(similar: Option<String>) -> String {
    let guess = similar.map(|name| format!("did you mean `{name}`? ")).unwrap_or_default();
    format!(
        "{guess}`ringlog serve --help` lists the settings. For those of a later version, add --ignore-unknown-settings"
    )
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::config::{Begin, BrokerConfig, Cores, DEFAULT_KAFKA_LISTEN, Mode, NodeConfig};

    fn read(file: &str, variables: &[(&str, &str)]) -> Result<(Settings, Vec<Unknown>), ConfigError> {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        std::fs::write(&path, file).unwrap();
        Settings::read(Some(&path), variables.iter().map(|(name, value)| (name.into(), value.into())))
    }

    fn config(file: &str, variables: &[(&str, &str)], line: &str) -> BrokerConfig {
        node_config(file, variables, line).broker
    }

    pub fn node_config(file: &str, variables: &[(&str, &str)], line: &str) -> NodeConfig {
        let line = Flags(flags().mut_args(|flag| flag.env(None)).get_matches_from(line.split_whitespace()));
        read(file, variables).unwrap().0.with(&line).into_config().unwrap()
    }

    #[test]
    fn a_flag_wins_over_a_variable_that_over_the_file_and_that_over_the_default() {
        let file = "data = 'file'\ncores = 3\ntls = 'off'\nkafka-advertise = 'file'";
        let variables = [
            ("RINGLOG_SERVE_DATA", "variable"),
            ("RINGLOG_SERVE_TLS", " Optional\n"),
            ("RINGLOG_SERVE_CORES", ""),
        ];
        let found = config(file, &variables, "--data flag --kafka-listen 127.0.0.1:5");
        assert_eq!((found.data_dir, found.cores), ("flag".into(), Cores::Count(3)));
        assert_eq!(
            (found.security.tls, found.listen),
            (Some(Mode::Optional), BrokerConfig::default().listen)
        );
        assert_eq!(found.kafka.unwrap().advertise.unwrap(), "file:5");
    }

    #[test]
    fn the_long_variable_wins_over_the_short_one_and_that_over_the_file() {
        let (short, long) = (("RINGLOG_LISTEN", "0.0.0.0:2"), ("RINGLOG_SERVE_LISTEN", "127.0.0.1:3"));
        let port = |variables: &[_]| config("listen = '127.0.0.1:1'", variables, "").listen.port();
        assert_eq!((port(&[short]), port(&[long, short])), (2, 3));
    }

    #[test]
    fn the_file_wins_over_the_default_of_an_image() {
        let port = |file| config(file, &[("RINGLOG_DEFAULT_LISTEN", "0.0.0.0:2")], "").listen.port();
        assert_eq!((port(""), port("listen = '127.0.0.1:1'")), (2, 1));
    }

    #[test]
    fn the_variables_of_clients_are_no_settings() {
        let (settings, unknown) =
            read("", &[("RINGLOG_TLS_CA", "ca.pem"), ("RINGLOG_PORT", "tcp://a:1")]).unwrap();
        assert!(settings.security.tls_ca.is_none() && unknown.is_empty());
    }

    #[test]
    fn join_wins_over_cluster_unless_that_comes_from_a_later_source() {
        let joins = |file: &str, line| {
            let file = format!("node = 1\npeer-listen = 'a:1'\n{file}");
            matches!(config(&file, &[], line).cluster.unwrap().begin, Begin::Join(_))
        };
        assert!(joins("join = ['b:1']\ncluster = ['a:1']", "") && joins("cluster = ['a:1']", "--join b:1"));
        assert!(joins("join = []", "") && !joins("join = ['b:1']", "--cluster a:1"));
    }

    #[test]
    fn only_the_default_port_for_kafka_may_be_taken() {
        let is_optional = |line: &str| config("", &[], line).kafka_is_optional;
        assert!(is_optional("") && !is_optional("--kafka-new-topics 4"));
        assert!(!is_optional(&format!("--kafka-listen {DEFAULT_KAFKA_LISTEN}")));
    }

    #[test]
    fn a_misspelled_setting_is_named_with_the_right_one() {
        let (_, unknown) = read("peer_listen = 'a:1'\nfuture = 1", &[("RINGLOG_SERVE_CORE", "1")]).unwrap();
        let errors = Vec::from_iter(unknown.iter().map(|one| one.error.to_string()));
        assert!(errors[0].contains("`future`") && !errors[0].contains("did you mean"), "{errors:?}");
        assert!(
            errors[1].contains("`peer-listen`?") && errors[2].contains("`RINGLOG_SERVE_CORES`?"),
            "{errors:?}"
        );
        let error = Unknown::refuse(unknown).unwrap_err().to_string();
        assert!(error.ends_with("Also unknown: `peer_listen`, `RINGLOG_SERVE_CORE`"), "{error}");
    }

    #[test]
    fn the_file_of_a_kafka_broker_is_recognized() {
        let unquoted = read("broker.id=0\nlog.dirs=/var/kafka", &[]).unwrap_err();
        let numbers = Unknown::refuse(read("num.partitions=1", &[]).unwrap().1).unwrap_err();
        assert!([unquoted, numbers].iter().all(|error| error.to_string().contains("from-kafka.md")));
    }

    #[test]
    fn a_wrong_value_is_refused_with_its_key_or_variable() {
        for line in [
            "data = 5",
            "advertise = 7171",
            "cores = 0",
            "node = -1",
            "cores = [2]",
            "data = []",
            "kafka-listen = ['127.0.0.1:1']",
            "tls = 'maybe'",
        ] {
            let (error, key) = (read(line, &[]).unwrap_err().to_string(), line.split(' ').next().unwrap());
            assert!(error.contains(&format!("`{key}`: ")) && !error.contains("Usage"), "{error}");
        }
        let error = read("", &[("RINGLOG_SERVE_NODE", "one")]).unwrap_err().to_string();
        assert!(error.starts_with("variable RINGLOG_SERVE_NODE: "), "{error}");
    }

    #[test]
    fn a_file_with_more_partitions_than_a_topic_may_have_is_read() {
        assert_eq!(config("kafka-new-topics = 20000", &[], "").kafka.unwrap().new_topics, 20_000);
    }

    #[test]
    fn the_name_of_the_data_directory_keeps_its_spaces() {
        assert_eq!(config("data = 'a '", &[], "").data_dir, Path::new("a "));
    }
}
