//! Tests with small servers on loopback, in place of S3, STS and the agent of a container.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use jiff::Timestamp;
use ringlog_reactor::CoreConfig;
use tempfile::TempDir;

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

/// A server, and the heads of the requests that it has got.
struct Server {
    url: String,
    heads: Receiver<String>,
}

impl Server {
    /// `answer` gets the number of a request, from 1 on, and returns the status and the body.
    fn start(answer: impl Fn(usize) -> (u16, String) + Send + 'static) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (sender, heads) = channel();
        let serve = move || {
            for (before, stream) in listener.incoming().enumerate() {
                let mut stream = BufReader::new(stream.unwrap());
                let mut head = String::new();
                while stream.read_line(&mut head).unwrap() > 2 {}
                let length = header(&head, "content-length").map_or(0, |text| text.parse().unwrap());
                stream.read_exact(&mut vec![0; length]).unwrap();
                sender.send(head).unwrap();
                let (status, body) = answer(before + 1);
                let headers = format!("connection: close\r\netag: \"1\"\r\ncontent-length: {}", body.len());
                write!(stream.get_mut(), "HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}").unwrap();
            }
        };
        threads::start("server", serve).unwrap();
        Server { url, heads }
    }

    fn always(status: u16, body: &'static str) -> Server {
        Server::start(move |_| (status, body.to_owned()))
    }

    fn next(&self) -> String {
        self.heads.try_recv().expect("a request has come")
    }
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim)
}

/// A node with a store, and a directory for its key file and its token.
struct Node {
    bucket: Arc<RealBucket>,
    store: Server,
    files: TempDir,
}

impl Node {
    /// In `keys`, TOKEN stands for the path of the token file.
    fn new(store: Server, keys: &str) -> Node {
        let files = tempfile::tempdir().unwrap();
        let key_file = files.path().join("keys");
        std::fs::write(&key_file, keys.replace("TOKEN", files.path().join("token").to_str().unwrap()))
            .unwrap();
        let address = Address::new("s3://logs/eu", &store.url, "").unwrap();
        Node { bucket: Arc::new(RealBucket::new(address, key_file)), store, files }
    }

    fn set_token(&self, token: &str) {
        std::fs::write(self.files.path().join("token"), token).unwrap();
    }

    fn run<T: Send + 'static>(&self, call: fn(&RealBucket) -> Call<T>) -> Result<T, Error> {
        let bucket = Arc::clone(&self.bucket);
        ringlog_reactor::run(CoreConfig::default(), async move { call(&bucket).await }).unwrap()
    }

    /// Writes an object, and returns the head of that request.
    fn put(&self) -> Result<String, String> {
        let done = self.run(|bucket| bucket.put("a".into(), vec!["a".into(), "bc".into()]));
        done.map(|()| self.store.next()).map_err(|error| error.to_string())
    }

    /// Writes an object, and checks that the keys of this answer have signed it.
    fn put_with(&self, number: usize) {
        let head = self.put().unwrap();
        assert!(head.contains(&format!("Credential=id-{number}/")), "{head}");
        assert_eq!(header(&head, "x-amz-security-token"), Some(format!("session-{number}").as_str()));
    }
}

const FIXED: &str = "aws_access_key_id = a\naws_secret_access_key = b";

fn web_identity(sts: &str) -> String {
    format!("role_arn = logs\nweb_identity_token_file = TOKEN\nendpoint_url_sts = {sts}\n")
}

fn container(agent: &str) -> String {
    format!("container_credentials_full_uri = {agent}/v1/credentials\n")
}

/// The first keys expire in four minutes, so they must be renewed. Later ones last for an hour.
fn expiry_of(number: usize) -> Timestamp {
    Timestamp::now() + if number == 1 { HOUR / 15 } else { HOUR }
}

fn keys_of_sts(number: usize) -> (u16, String) {
    let keys = format!(
        "<AccessKeyId>id-{number}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
        <SessionToken>session-{number}</SessionToken><Expiration>{}</Expiration>",
        expiry_of(number)
    );
    let [response, result] = ["Response", "Result"].map(|end| format!("AssumeRoleWithWebIdentity{end}"));
    (200, format!("<{response}><{result}><Credentials>{keys}</Credentials></{result}></{response}>"))
}

fn keys_of_agent(number: usize) -> (u16, String) {
    let keys = serde_json::json!({
        "AccessKeyId": format!("id-{number}"),
        "SecretAccessKey": "s",
        "Token": format!("session-{number}"),
        "Expiration": expiry_of(number).to_string(),
    });
    (200, keys.to_string())
}

/// Writes with the first keys, replaces the token, and writes twice with the second keys.
fn rotate(node: &Node) {
    node.set_token("first");
    node.put_with(1);
    node.set_token("second\n");
    // The library asks at most ten times a second.
    std::thread::sleep(Duration::from_millis(110));
    node.put_with(2);
    node.put_with(2);
}

#[test]
fn the_keys_of_a_web_identity_are_renewed_early_with_the_present_token() {
    let sts = Server::start(keys_of_sts);
    rotate(&Node::new(Server::always(200, ""), &web_identity(&sts.url)));
    for token in ["first", "second"] {
        let head = sts.next();
        assert!(
            head.contains("RoleArn=logs") && head.contains(&format!("WebIdentityToken={token}")),
            "{head}"
        );
    }
}

#[test]
fn the_keys_of_a_container_are_renewed_early_with_the_present_token() {
    let agent = Server::start(keys_of_agent);
    let keys = container(&agent.url) + "container_authorization_token_file = TOKEN";
    rotate(&Node::new(Server::always(200, ""), &keys));
    for token in ["first", "second"] {
        let head = agent.next();
        assert!(head.starts_with("GET /v1/credentials "), "{head}");
        assert_eq!(header(&head, "authorization"), Some(token));
    }
}

#[test]
fn the_agent_of_a_container_is_asked_with_a_fixed_token_or_without_one() {
    for (line, token) in [("container_authorization_token = Basic abc", Some("Basic abc")), ("", None)] {
        let agent = Server::start(keys_of_agent);
        Node::new(Server::always(200, ""), &(container(&agent.url) + line)).put_with(1);
        assert_eq!(header(&agent.next(), "authorization"), token);
    }
}

#[test]
fn an_error_about_keys_names_their_source_and_the_cause_and_no_secret() {
    let denied = "<Error><Code>AccessDenied</Code><Message>Not for hidden.</Message></Error>";
    for (is_sts, status, body, expected) in [
        (true, 403, denied, "STS at 127.0.0.1: AccessDenied: Not for TOKEN; check role_arn"),
        (true, 200, "<hidden>", "STS at 127.0.0.1: its answer is not"),
        (false, 404, "no role for hidden", "no role for TOKEN; check that the task"),
        (false, 200, "\"hidden\"", "agent at 127.0.0.1: its answer is not"),
    ] {
        let source = Server::always(status, body);
        let of_container = container(&source.url) + "container_authorization_token_file = TOKEN";
        let keys = if is_sts { web_identity(&source.url) } else { of_container };
        let node = Node::new(Server::always(200, ""), &keys);
        let error = node.put().unwrap_err();
        assert!(error.contains("/token cannot be read"), "{error}");
        node.set_token("hidden");
        let error = node.put().unwrap_err();
        assert!(error.contains(expected) && !error.contains("hidden"), "{error}");
    }
}

#[test]
fn sts_with_tls_needs_the_cas_also_if_the_store_has_no_tls() {
    let sts = Server::start(keys_of_sts);
    let keys = web_identity(&sts.url.replace("http:", "https:")) + "ca_bundle = TOKEN.pem";
    let error = Node::new(Server::always(200, ""), &keys).put().unwrap_err();
    assert!(error.contains("token.pem cannot be read"), "{error}");
}

#[test]
fn a_put_has_the_signed_checksum_that_object_lock_demands() {
    let head = Node::new(Server::always(200, ""), FIXED).put().unwrap();
    assert!(head.starts_with("PUT /logs/eu/a "), "{head}");
    // The MD5 of "abc", from RFC 1321.
    assert_eq!(header(&head, "content-md5"), Some("kAFQmDzST7DWlj99KOF/cg=="));
    assert!(head.contains("SignedHeaders=content-md5;") && !head.contains("x-amz-checksum"), "{head}");
}

#[test]
fn an_object_in_an_archive_class_cannot_be_used() {
    let body = "<Error><Code>InvalidObjectState</Code><Message>The operation is not valid</Message>\
        <StorageClass>DEEP_ARCHIVE</StorageClass></Error>";
    let read = Node::new(Server::always(403, body), FIXED).run(|bucket| bucket.get("a".into(), Some(0..9)));
    let Err(Error::Damaged(name, why)) = read else { panic!("{read:?}") };
    assert!(
        name == "a" && why.starts_with("it is in an archive class (DEEP_ARCHIVE); bring it back"),
        "{why}"
    );
}
