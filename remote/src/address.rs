//! Where an object store is.

use std::fmt;
use std::path::{Component, Path};

use serde::{Deserialize, Serialize};
use ureq::http::Uri;

/// The address of an object store, as an operator gives it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// `s3://BUCKET/PREFIX` or `file:///DIRECTORY`.
    pub url: String,
    /// The server, if it is not that of AWS. Otherwise empty.
    pub endpoint: String,
    /// The region. If empty, that of the key file is used, or else `us-east-1`.
    pub region: String,
}

/// The parts of a URL.
pub(crate) enum Place<'a> {
    S3 { bucket: &'a str, prefix: &'a str },
    Directory(&'a Path),
    Simulated(&'a str),
}

impl Address {
    /// Checks an address, and gives it its usual form.
    ///
    /// # Errors
    /// What is wrong, and how it is written.
    pub fn new(url: &str, endpoint: &str, region: &str) -> Result<Address, String> {
        let url = url.trim();
        let (scheme, rest) = match url.split_once("://") {
            Some((scheme, rest)) => (scheme.to_lowercase(), rest),
            None if url.starts_with('/') => ("file".to_owned(), url),
            None => (String::new(), url),
        };
        let path = Vec::from_iter(rest.split('/').filter(|part| !part.is_empty())).join("/");
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/-_.=".contains(letter);
        let url = match scheme.as_str() {
            _ if Path::new(&path).components().any(|part| !matches!(part, Component::Normal(_))) => {
                return Err(format!("`{url}` has `.` or `..` in it; write the full path"));
            }
            "file" if rest.starts_with('/') && !path.is_empty() => format!("file:///{path}"),
            "file" => return Err(format!("`{url}` needs a full path, as in file:///mnt/archive")),
            "s3" | "s3a" if !path.is_empty() && path.chars().all(is_plain) => format!("s3://{path}"),
            "s3" | "s3a" => {
                return Err(format!("`{url}` needs a bucket, and may have letters, digits and / - _ . ="));
            }
            "sim" => format!("sim://{path}"),
            "http" | "https" => return Err(format!("write s3://BUCKET/PREFIX --endpoint {scheme}://HOST")),
            _ => return Err(format!("`{url}` is not s3://BUCKET/PREFIX or file:///DIRECTORY")),
        };
        let endpoint = endpoint.trim().trim_end_matches('/').to_owned();
        let region = region.trim().to_owned();
        if !url.starts_with("s3:") && (!endpoint.is_empty() || !region.is_empty()) {
            return Err("only an s3:// address has an endpoint and a region".to_owned());
        }
        if !region.chars().all(is_plain) {
            return Err(format!("`{region}` is no region; an example is eu-central-1"));
        }
        // Some consoles show the address of a bucket in this way.
        let bucket = path.split('/').next().unwrap_or_default();
        if let Some(server) = endpoint.strip_suffix(&format!("/{bucket}")).filter(|rest| !rest.ends_with('/'))
        {
            return Err(format!("the bucket does not belong into the endpoint; write --endpoint {server}"));
        }
        check_endpoint(&endpoint).map(|()| Address { url, endpoint, region })
    }

    pub(crate) fn place(&self) -> Place<'_> {
        match self.url.split_once("://").unwrap_or_default() {
            ("s3", path) => {
                let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
                Place::S3 { bucket, prefix }
            }
            ("file", path) => Place::Directory(Path::new(path)),
            (_, name) => Place::Simulated(name),
        }
    }

    /// Whether both addresses name the same objects. The region only signs the requests.
    pub fn is_same_place(&self, other: &Address) -> bool {
        (&self.url, &self.endpoint) == (&other.url, &other.endpoint)
    }

    /// The directory, if the store is one.
    pub fn directory(&self) -> Option<&Path> {
        if let Place::Directory(path) = self.place() { Some(path) } else { None }
    }
}

fn check_endpoint(endpoint: &str) -> Result<(), String> {
    let is_server = |uri: &Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.host().is_some_and(|host| !host.is_empty())
            && uri.query().is_none()
    };
    match endpoint.parse::<Uri>() {
        _ if endpoint.is_empty() => Ok(()),
        _ if endpoint.contains('@') => {
            Err("keys do not belong into the endpoint; use --remote-credentials".to_owned())
        }
        Ok(uri) if is_server(&uri) => Ok(()),
        _ => Err(format!("the endpoint `{endpoint}` is not https://HOST[:PORT] or http://HOST[:PORT]")),
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.endpoint.as_str() {
            "" => write!(f, "{}", self.url),
            endpoint => write!(f, "{} at {endpoint}", self.url),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_taken_as_people_write_it_or_refused_with_its_form() {
        for (typed, url) in
            [(" S3://logs//eu/ ", "s3://logs/eu"), ("/mnt/my archive/", "file:///mnt/my archive")]
        {
            assert_eq!(Address::new(typed, "", "").unwrap().url, url);
        }
        for (url, endpoint, expected) in [
            ("logs", "", "s3://BUCKET"),
            ("s3://", "", "needs a bucket"),
            ("s3://logs/../x", "", "`..`"),
            ("file://archive", "", "full path"),
            ("https://store/logs", "", "--endpoint https://HOST"),
            ("s3://logs", "store:9000", "https://HOST"),
            ("s3://logs", "https://key:secret@store", "keys do not belong"),
            ("s3://logs/eu", "https://store/logs/", "write --endpoint https://store"),
            ("/mnt", "https://store", "only an s3://"),
        ] {
            assert!(Address::new(url, endpoint, "").unwrap_err().contains(expected), "{url} {endpoint}");
        }
    }
}
