//! The keys for S3: from a file on each node, or from the variables of AWS's tools.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

/// How a node authenticates at S3.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Keys {
    /// The id and the secret. `None`: the machine's role is used, which asks the cloud's metadata address.
    pub pair: Option<(String, String)>,
    pub token: Option<String>,
    pub region: Option<String>,
    /// A file with the CAs of the endpoint, in place of those of the system.
    pub authorities: Option<String>,
}

impl Keys {
    /// Reads the key file. If it does not exist, the environment variables are used. This blocks.
    pub fn read(file: &Path) -> Result<Keys, String> {
        let text = match std::fs::read(file) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let all = std::env::vars_os()
                    .filter_map(|(key, value)| Some((key.into_string().ok()?, value.into_string().ok()?)));
                all.filter(|(key, _)| key.starts_with("AWS_"))
                    .map(|(key, value)| format!("{key}={value}\n"))
                    .collect()
            }
            Err(error) => return Err(format!("{} cannot be read: {error}", file.display())),
        };
        Keys::parse(&text).ok_or_else(|| {
            if file.exists() {
                return format!("{} has no keys for S3; it needs the lines `aws_access_key_id = …` and `aws_secret_access_key = …` in UTF-8, in its only profile or in [default]", file.display());
            }
            format!(
                "this broker has no keys for S3; put aws_access_key_id and aws_secret_access_key into {} (--remote-credentials)",
                file.display()
            )
        })
    }

    /// Parses the format of `~/.aws/credentials`, or of a shell. Of several profiles, it takes `default`.
    fn parse(text: &str) -> Option<Keys> {
        let mut values = BTreeMap::new();
        let mut is_wanted = true;
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        let profiles = lines.clone().filter(|line| line.starts_with('[')).count();
        for line in lines.filter(|line| !line.starts_with(['#', ';'])) {
            if line.starts_with('[') {
                is_wanted = profiles == 1 || line.trim_matches(['[', ']', ' ']) == "default";
            } else if let Some((key, value)) = line.split_once('=').filter(|_| is_wanted) {
                let key = key.trim_start_matches("export ").trim().to_lowercase();
                values.insert(
                    key.trim_start_matches("aws_").to_owned(),
                    value.split(" #").next().unwrap_or(value).trim().trim_matches(['"', '\'']),
                );
            }
        }
        let get =
            |key: &str| values.get(key).filter(|value| !value.is_empty()).map(|value| value.to_string());
        let pair = get("access_key_id").zip(get("secret_access_key"));
        let is_allowed =
            pair.is_some() || get("credentials").is_some_and(|kind| kind.eq_ignore_ascii_case("instance"));
        let region = get("region").or_else(|| get("default_region"));
        is_allowed.then(|| Keys { pair, token: get("session_token"), region, authorities: get("ca_bundle") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_read_as_people_save_them_and_the_role_of_the_machine_only_on_demand() {
        for text in [
            "\u{feff}[prod]\r\naws_access_key_id = a\r\naws_secret_access_key = b=\r\n",
            "export AWS_ACCESS_KEY_ID=\"a\"\n# old\nexport AWS_SECRET_ACCESS_KEY='b='",
            "[default]\naws_access_key_id=a # prod\naws_secret_access_key=b=\n[other]\naws_access_key_id=c",
        ] {
            assert_eq!(Keys::parse(text).unwrap().pair, Some(("a".into(), "b=".into())), "{text}");
        }
        assert!(Keys::parse("").is_none() && Keys::parse("aws_access_key_id=a").is_none());
        assert!(Keys::parse("credentials = instance").unwrap().pair.is_none());
    }
}
