//! How a node gets its keys for S3: from a file on each node, or from the variables of AWS's tools.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::Path;

use ureq::http::Uri;

/// The agent of ECS, to which a relative URI refers.
const ECS_AGENT: &str = "169.254.170.2";
/// The agents of ECS and of EKS Pod Identity. Like a loopback address, they need no TLS.
const AGENTS: [&str; 3] = [ECS_AGENT, "169.254.170.23", "fd00:ec2::23"];
/// The settings with which the operator chooses fixed keys, or the role of the machine.
const CHOICES: [&str; 3] = ["access_key_id", "secret_access_key", "credentials"];
/// The settings with which a cloud gives a role to a container.
const ROLES: [&str; 3] =
    ["web_identity_token_file", "container_credentials_relative_uri", "container_credentials_full_uri"];

/// How a node authenticates at S3. It has secrets, and so no `Debug`.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys {
    pub source: Source,
    pub region: Option<String>,
    /// A file with the CAs of the store and of the source, in place of those of the system.
    pub authorities: Option<String>,
}

/// Where the keys come from.
#[derive(Clone, PartialEq, Eq)]
pub enum Source {
    Fixed {
        id: String,
        secret: String,
        token: Option<String>,
    },
    /// The role of the machine, from the cloud's metadata address.
    Instance,
    /// STS gives the keys of a role for the token in a file. `sts` replaces the STS of the region.
    WebIdentity {
        token_file: String,
        role: String,
        session: String,
        sts: Option<String>,
    },
    /// An agent gives the keys of the container's role.
    Container {
        url: String,
        token: Option<Token>,
    },
}

/// The secret with which a node asks for its keys.
#[derive(Clone, PartialEq, Eq)]
pub enum Token {
    Text(String),
    /// The cloud replaces this file regularly, so it is read for each request.
    File(String),
}

impl Token {
    /// The present token. This blocks.
    pub fn read(&self) -> Result<String, String> {
        match self {
            Token::Text(text) => Ok(text.clone()),
            Token::File(file) => match std::fs::read_to_string(file) {
                Ok(text) => Ok(text.trim().to_owned()),
                Err(error) => Err(format!("the token file {file} cannot be read: {error}")),
            },
        }
    }
}

/// Settings by their names in lower case, without `aws_`.
type Values = BTreeMap<String, String>;

impl Keys {
    /// Reads the key file. If it does not exist, the environment variables are used. This blocks.
    pub fn read(file: &Path) -> Result<Keys, String> {
        let text = match std::fs::read(file) {
            Ok(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(format!("{} cannot be read: {error}", file.display())),
        };
        let variables: String = std::env::vars_os()
            .filter_map(|(key, value)| Some((key.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(key, _)| key.starts_with("AWS_"))
            .map(|(key, value)| format!("{key}={value}\n"))
            .collect();
        Keys::of(text.as_deref(), &variables)?.ok_or_else(|| {
            if text.is_some() {
                return format!("{} has no keys for S3; it needs the lines `aws_access_key_id = …` and `aws_secret_access_key = …` in UTF-8, in its only profile or in [default]", file.display());
            }
            format!(
                "this broker has no keys for S3; put aws_access_key_id and aws_secret_access_key into {} (--remote-credentials), or give its container a role",
                file.display()
            )
        })
    }

    /// The keys that a file and the variables name. A file that names no source gets the container's role.
    fn of(file: Option<&str>, variables: &str) -> Result<Option<Keys>, String> {
        let mut values = parse(file.unwrap_or(variables));
        if !CHOICES.iter().chain(&ROLES).any(|key| values.contains_key(*key)) {
            for (key, value) in parse(variables) {
                if !CHOICES.contains(&key.as_str()) {
                    values.entry(key).or_insert(value);
                }
            }
        }
        let get = |key: &str| values.get(key).cloned();
        let region = get("region").or_else(|| get("default_region"));
        Ok(source_of(&values)?.map(|source| Keys { source, region, authorities: get("ca_bundle") }))
    }
}

/// Parses the format of `~/.aws/credentials`, or of a shell. Of several profiles, it takes `default`.
fn parse(text: &str) -> Values {
    let mut values = Values::new();
    let mut is_wanted = true;
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let profiles = lines.clone().filter(|line| line.starts_with('[')).count();
    for line in lines.filter(|line| !line.starts_with(['#', ';'])) {
        if line.starts_with('[') {
            is_wanted = profiles == 1 || line.trim_matches(['[', ']', ' ']) == "default";
        } else if let Some((key, value)) = line.split_once('=').filter(|_| is_wanted) {
            let key = key.trim_start_matches("export ").trim().to_lowercase();
            let value = value.split(" #").next().unwrap_or(value).trim().trim_matches(['"', '\'']);
            values.insert(key.trim_start_matches("aws_").to_owned(), value.to_owned());
        }
    }
    values.retain(|_, value| !value.is_empty());
    values
}

/// The operator's choice comes first. The roles follow in the order of AWS's libraries.
fn source_of(values: &Values) -> Result<Option<Source>, String> {
    let get = |key: &str| values.get(key).cloned();
    if let Some((id, secret)) = get("access_key_id").zip(get("secret_access_key")) {
        return Ok(Some(Source::Fixed { id, secret, token: get("session_token") }));
    }
    if get("credentials").is_some_and(|kind| kind.eq_ignore_ascii_case("instance")) {
        return Ok(Some(Source::Instance));
    }
    if let Some(token_file) = get("web_identity_token_file") {
        let role = get("role_arn").ok_or("web_identity_token_file needs role_arn (AWS_ROLE_ARN) too")?;
        let session = get("role_session_name").unwrap_or_else(|| "ringlog".to_owned());
        let sts = get("endpoint_url_sts");
        if sts.as_deref().is_some_and(|url| host_of(url).is_none()) {
            return Err("endpoint_url_sts is not https://HOST[:PORT] or http://HOST[:PORT]".to_owned());
        }
        return Ok(Some(Source::WebIdentity { token_file, role, session, sts }));
    }
    let url = match (get("container_credentials_relative_uri"), get("container_credentials_full_uri")) {
        (Some(path), _) if path.starts_with('/') => format!("http://{ECS_AGENT}{path}"),
        (Some(_), _) => return Err("container_credentials_relative_uri must begin with `/`".to_owned()),
        (None, Some(url)) => url,
        (None, None) => return Ok(None),
    };
    if !host_of(&url).is_some_and(|host| url.starts_with("https:") || is_on_machine(&host)) {
        return Err("the URI of the container's credentials must begin with https://, or with http:// and a loopback address or that of the agent of ECS or EKS".to_owned());
    }
    let text = get("container_authorization_token").map(Token::Text);
    let token = get("container_authorization_token_file").map(Token::File).or(text);
    Ok(Some(Source::Container { url, token }))
}

/// The host of a URL for HTTP or HTTPS that has no password.
pub fn host_of(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok().filter(|_| url.starts_with("http://") || url.starts_with("https://"))?;
    let host = uri.authority().filter(|authority| !authority.as_str().contains('@'))?.host();
    (!host.is_empty()).then(|| host.trim_matches(['[', ']']).to_owned())
}

/// Whether requests to this host stay on the machine.
pub fn is_on_machine(host: &str) -> bool {
    host == "localhost" || AGENTS.contains(&host) || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    const IRSA: &str = "AWS_ROLE_ARN=arn:role\nAWS_WEB_IDENTITY_TOKEN_FILE=/token\nAWS_REGION=eu-west-1\n";
    const POD_IDENTITY: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://169.254.170.23/v1/credentials\n\
        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=/token\nAWS_CONTAINER_AUTHORIZATION_TOKEN=older\n";
    const ECS: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/credentials/7\n";

    fn source(file: Option<&str>, variables: &str) -> Option<Source> {
        Keys::of(file, variables).unwrap().map(|keys| keys.source)
    }

    fn fixed() -> Option<Source> {
        Some(Source::Fixed { id: "a".into(), secret: "b=".into(), token: None })
    }

    #[test]
    fn keys_are_read_as_people_save_them_and_the_role_of_the_machine_only_on_demand() {
        for text in [
            "\u{feff}[prod]\r\naws_access_key_id = a\r\naws_secret_access_key = b=\r\n",
            "export AWS_ACCESS_KEY_ID=\"a\"\n# old\nexport AWS_SECRET_ACCESS_KEY='b='",
            "[default]\naws_access_key_id=a # prod\naws_secret_access_key=b=\n[other]\naws_access_key_id=c",
        ] {
            assert!(source(Some(text), IRSA) == fixed(), "{text}");
        }
        for text in ["", "aws_access_key_id=a", "role_arn=r", "container_authorization_token_file=/token"] {
            assert!(source(Some(text), "").is_none(), "{text}");
        }
        assert!(source(Some("credentials = instance"), IRSA) == Some(Source::Instance));
    }

    #[test]
    fn the_variables_of_each_cloud_name_its_role_also_in_the_file() {
        let web = Source::WebIdentity {
            token_file: "/token".into(),
            role: "arn:role".into(),
            session: "ringlog".into(),
            sts: None,
        };
        let pod = Source::Container {
            url: "http://169.254.170.23/v1/credentials".into(),
            token: Some(Token::File("/token".into())),
        };
        let task = Source::Container { url: "http://169.254.170.2/v2/credentials/7".into(), token: None };
        let both = format!("{POD_IDENTITY}{IRSA}");
        for (text, expected) in [(IRSA, &web), (POD_IDENTITY, &pod), (ECS, &task), (&both, &web)] {
            for (file, variables) in [(None, text), (Some(text), ECS), (Some("ca_bundle = /ca.pem"), text)] {
                assert!(source(file, variables).as_ref() == Some(expected), "{file:?} {variables}");
            }
        }
        let keys = format!("AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b=\n{IRSA}");
        assert!(source(None, &keys) == fixed());
        // A mistake in the file must not lead to other keys.
        assert!(source(Some("aws_access_key_id = c"), &keys).is_none());
        assert!(source(Some(""), "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b=").is_none());
    }

    #[test]
    fn a_role_that_is_incomplete_or_would_expose_its_token_is_refused() {
        for (text, expected) in [
            ("web_identity_token_file = /token", "needs role_arn"),
            ("web_identity_token_file = /token\nrole_arn = r\nendpoint_url_sts = sts", "endpoint_url_sts"),
            ("container_credentials_relative_uri = .example.com/", "must begin with `/`"),
            ("container_credentials_full_uri = http://example.com/", "https://"),
            ("container_credentials_full_uri = http://169.254.169.254/", "https://"),
            ("container_credentials_full_uri = https://user:secret@example.com/", "https://"),
        ] {
            assert!(Keys::of(Some(text), "").is_err_and(|error| error.contains(expected)), "{text}");
        }
        for url in
            ["https://example.com/", "http://[fd00:ec2::23]/v1", "http://localhost:80", "http://[::1]/"]
        {
            assert!(source(Some(&format!("container_credentials_full_uri = {url}")), "").is_some(), "{url}");
        }
    }
}
