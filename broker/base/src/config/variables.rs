//! The settings in the environment.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::sync::LazyLock;

use super::DEFAULT_DATA_DIR;
use super::error::ConfigError;
use super::settings::Settings;
use super::sources::{Unknown, advice, flag_of, flags, similar_key};

/// The prefix of each setting's variable. Variables that begin with `RINGLOG_` alone are those of the client
/// commands, and those that Kubernetes sets for a service named `ringlog`.
const PREFIX: &str = "RINGLOG_SERVE_";

/// The variable of a setting.
pub(super) fn variable_of(key: &str) -> String {
    format!("{PREFIX}{}", key.to_uppercase().replace('-', "_"))
}

/// The default of `--data` for the commands that work on a broker's directory.
pub fn default_data_dir() -> &'static OsStr {
    static NAMED: LazyLock<Option<OsString>> = LazyLock::new(|| std::env::var_os(variable_of("data")));
    NAMED.as_deref().map(cleaned).filter(|path| !path.is_empty()).unwrap_or(DEFAULT_DATA_DIR.as_ref())
}

/// Whether any environment variable contains a setting.
pub fn has_variables() -> bool {
    std::env::vars_os().any(|(name, value)| key_of(&name, &value).is_some())
}

/// Variables that look like a setting but have no effect, such as `RINGLOG_AUTHENTICATION`, each with the
/// name that was probably meant.
pub fn misnamed_variables(names: impl Iterator<Item = OsString>) -> Vec<(String, String)> {
    let misnamed = |name: OsString| {
        let name = name.into_string().ok()?;
        let key = name.strip_prefix("RINGLOG_")?.to_lowercase().replace('_', "-");
        let is_for_clients = ["tls-ca", "tls-cert", "tls-key"].contains(&key.as_str());
        (flag_of(&key)?.get_env().is_none() && !is_for_clients).then(|| (name, variable_of(&key)))
    };
    names.filter_map(misnamed).collect()
}

/// A value without the spaces, the carriage return and the quotes that Docker's `--env-file` leaves in it.
fn cleaned(value: &OsStr) -> &OsStr {
    let Some(text) = value.to_str().map(str::trim) else { return value };
    let inside = ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote));
    inside.unwrap_or(text).trim().as_ref()
}

/// The key that a variable is meant to set.
fn key_of(name: &OsStr, value: &OsStr) -> Option<String> {
    let key = name.to_str()?.strip_prefix(PREFIX)?.to_lowercase().replace('_', "-");
    // Kubernetes sets `X_PORT`, `X_PORT_7171_TCP_ADDR` and `X_SERVICE_HOST` for each service `x`.
    let words = Vec::from_iter(key.split('-'));
    let is_address =
        value.to_str().is_some_and(|text| text.starts_with("tcp://") || text.starts_with("udp://"));
    let is_of_a_service = ["service", "tcp", "udp"].iter().any(|word| words.contains(word))
        || key.ends_with("port") && is_address;
    (!is_of_a_service && !cleaned(value).is_empty()).then_some(key)
}

impl Settings {
    /// Adds a container image's defaults. A setting's own variable would override the configuration file.
    pub(super) fn add_defaults(&mut self, all: &BTreeMap<OsString, OsString>) -> Result<(), ConfigError> {
        const NAME: &str = "RINGLOG_DEFAULT_LISTEN";
        let Some(value) = all.get(OsStr::new(NAME)).filter(|value| !value.is_empty()) else { return Ok(()) };
        self.set("listen", &[value])
            .map_err(|message| ConfigError::Variable { name: NAME.to_owned(), message })
    }

    /// Adds the settings of the environment. Returns its unknown variables.
    pub(super) fn add_variables(
        &mut self,
        all: BTreeMap<OsString, OsString>,
    ) -> Result<Vec<Unknown>, ConfigError> {
        let mut unknown = Vec::new();
        for flag in flags().get_arguments() {
            if let Some(value) =
                flag.get_env().and_then(|short| all.get(short)).filter(|value| !value.is_empty())
            {
                // Clap refuses an invalid value with the command line, unless a flag overrides it.
                let _ = self.set(flag.get_long().expect("it is a setting"), &[value]);
            }
        }
        for (name, value) in &all {
            let Some(key) = key_of(name, value) else { continue };
            let error = |message| ConfigError::Variable { name: name.display().to_string(), message };
            if flag_of(&key).is_some() {
                self.set(&key, &[cleaned(value)]).map_err(error)?;
                continue;
            }
            let message = match key.as_str() {
                "config" | "ignore-unknown-settings" => format!("--{key} is only a flag"),
                _ => format!(
                    "there is no such setting; {}",
                    advice(similar_key(&key).map(|key| variable_of(&key)))
                ),
            };
            unknown.push(Unknown { name: name.display().to_string(), error: error(message) });
        }
        Ok(unknown)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn read(variables: &[(&str, &str)]) -> (Settings, Vec<String>) {
        let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
        let (settings, unknown) = Settings::read(None, variables).unwrap();
        (settings, unknown.iter().map(|one| one.error.to_string()).collect())
    }

    #[test]
    fn what_a_file_of_variables_leaves_around_a_value_is_removed() {
        for value in ["a b\r", " a b ", "\"a b\"\r", "'a b'"] {
            assert_eq!(read(&[("RINGLOG_SERVE_DATA", value)]).0.data.unwrap(), Path::new("a b"));
        }
        let users = |value| read(&[("RINGLOG_SERVE_SUPER_USERS", value)]).0.security.super_users;
        assert_eq!(users("\"User:a;User:b\""), users("User:a;User:b"));
    }

    #[test]
    fn the_variables_of_a_service_in_kubernetes_are_no_settings() {
        let (_, unknown) = read(&[
            ("RINGLOG_SERVE_PORT", "tcp://10.0.0.1:7171"),
            ("RINGLOG_SERVE_ADMIN_PORT", "tcp://10.0.0.1:9644"),
            ("RINGLOG_SERVE_PORT_7171_TCP_PROTO", "tcp"),
            ("RINGLOG_SERVE_SERVICE_HOST", "10.0.0.1"),
            ("RINGLOG_SERVE_HEADLESS_SERVICE_PORT", "7171"),
        ]);
        assert_eq!(unknown, [""; 0]);
        assert_eq!(read(&[("RINGLOG_SERVE_PORT", "7171")]).1.len(), 1);
    }

    #[test]
    fn an_invalid_short_variable_is_left_to_the_command_line() {
        assert_eq!(read(&[("RINGLOG_LISTEN", "tcp://10.0.0.1:7171")]).0.listen, None);
    }

    #[test]
    fn a_guessed_name_gets_the_right_one() {
        assert!(read(&[("RINGLOG_SERVE_CONFIG", "a.toml")]).1[0].ends_with("--config is only a flag"));
        let names = ["RINGLOG_AUTHENTICATION", "RINGLOG_LISTEN", "RINGLOG_TLS_CA", "RINGLOG_BROKER"];
        let found = misnamed_variables(names.into_iter().map(OsString::from));
        assert_eq!(found, [(names[0].to_owned(), "RINGLOG_SERVE_AUTHENTICATION".to_owned())]);
    }
}
