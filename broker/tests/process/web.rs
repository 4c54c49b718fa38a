//! Real brokers, and a client for their admin port.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::{fs, thread};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use tempfile::TempDir;
use ureq::http::{HeaderMap, Request, Response};
use ureq::{Agent, Body};

use super::helpers::{Broker, PATIENCE, folder, patiently};
use super::monitoring::admin_of;

/// The password of all users.
pub const PASSWORD: &str = "a long secret";

/// Writes [`PASSWORD`] into a file, and returns its path.
pub fn password_file(folder: &Path) -> String {
    let path = folder.join("password");
    fs::write(&path, PASSWORD).expect("a file can be written");
    path.to_str().expect("it is text").to_owned()
}

/// A broker with the topic `t`.
pub fn started(partitions: u32, flags: &[&str]) -> (Web, Broker, TempDir) {
    let data = folder();
    let broker = Broker::start_with(data.path(), &[&["--cores", "2"], flags].concat());
    broker.create_topic("t", partitions);
    (Web::of(&broker), broker, data)
}

/// A broker with authentication and the topic `t`, on which `ann` and `bob` may do everything.
pub fn with_users() -> (Web, impl Fn(&[&str]) + use<>) {
    let data = folder();
    let password = password_file(data.path());
    let flags = ["--cores", "1", "--admin-password-file", &password];
    let broker = Broker::start_with(&data.path().join("data"), &flags);
    let web = Web::of(&broker);
    let as_admin = move |arguments: &[&str]| {
        let password = password_file(data.path());
        broker.run(&[arguments, &["--user", "admin", "--password-file", &password]].concat());
    };
    as_admin(&["topic", "create", "t"]);
    for user in ["ann", "bob"] {
        as_admin(&["user", "add", user, "--new-password-file", &password]);
        as_admin(&["acl", "add", user, "all", "--topic", "t"]);
        as_admin(&["acl", "add", user, "all", "--group", "q"]);
    }
    (web, as_admin)
}

/// Sends requests with the same headers.
#[derive(Clone)]
pub struct Web {
    pub admin: String,
    agent: Agent,
    headers: Vec<(&'static str, String)>,
}

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub headers: HeaderMap,
    pub bytes: Vec<u8>,
}

impl Reply {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).into_owned()
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("it is text"))
    }

    /// The body of a reply that must have the status 200.
    #[track_caller]
    pub fn ok(&self) -> Value {
        assert_eq!(self.status, 200, "{}", self.text());
        serde_json::from_slice(&self.bytes).expect("it is JSON")
    }

    /// The reply must have this status, and this text in its body.
    #[track_caller]
    pub fn is(&self, status: u16, part: &str) {
        assert!(self.status == status && self.text().contains(part), "{} {}", self.status, self.text());
    }
}

impl Web {
    pub fn at(admin: &str) -> Web {
        let settings = Agent::config_builder().http_status_as_error(false).proxy(None).max_redirects(0);
        let agent = settings.timeout_global(Some(PATIENCE)).build().into();
        Web { admin: admin.to_owned(), agent, headers: Vec::new() }
    }

    pub fn of(broker: &Broker) -> Web {
        Web::at(&admin_of(broker))
    }

    pub fn with(&self, name: &'static str, value: &str) -> Web {
        let mut other = self.clone();
        other.headers.push((name, value.to_owned()));
        other
    }

    pub fn user(&self, name: &str) -> Web {
        self.with("authorization", &format!("Basic {}", STANDARD.encode(format!("{name}:{PASSWORD}"))))
    }

    fn open(&self, method: &str, path: &str, body: &[u8]) -> Response<Body> {
        let request = Request::builder().method(method).uri(format!("http://{}{path}", self.admin));
        let request =
            self.headers.iter().fold(request, |request, (name, value)| request.header(*name, value));
        let answered = match method {
            "GET" => self.agent.run(request.body(()).expect("a request")),
            _ => self.agent.run(request.body(body).expect("a request")),
        };
        answered.unwrap_or_else(|error| panic!("{method} {path}: {error}"))
    }

    pub fn send(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Reply {
        let (head, mut body) = self.open(method, path, body.as_ref()).into_parts();
        let bytes = body.with_config().limit(u64::MAX).read_to_vec().expect("the body is whole");
        Reply { status: head.status.as_u16(), headers: head.headers, bytes }
    }

    pub fn get(&self, path: &str) -> Reply {
        self.send("GET", path, "")
    }

    pub fn post(&self, path: &str, body: impl AsRef<[u8]>) -> Reply {
        self.send("POST", path, body)
    }

    /// Asks until the reply is as wanted: other brokers learn of a change a moment later.
    #[track_caller]
    pub fn until(&self, path: &str, wanted: impl Fn(&Reply) -> bool) -> Reply {
        let mut last = String::new();
        let found = patiently(|wait| {
            thread::sleep(wait);
            let reply = self.get(path);
            last = format!("{} {}", reply.status, reply.text());
            Some(reply).filter(&wanted)
        });
        found.unwrap_or_else(|| panic!("{path} is still {last}"))
    }

    /// The events of a stream that have data or an id, as pairs of id and data.
    pub fn events(&self, path: &str) -> impl Iterator<Item = (String, String)> + use<> {
        let response = self.open("GET", path, &[]);
        assert_eq!(response.status(), 200);
        let mut lines = BufReader::new(response.into_body().into_reader()).lines().map_while(Result::ok);
        std::iter::from_fn(move || {
            let event = Vec::from_iter(lines.by_ref().take_while(|line| !line.is_empty()));
            let field = |name| event.iter().filter_map(|line| line.strip_prefix(name)).collect::<String>();
            (!event.is_empty()).then(|| (field("id: "), field("data: ")))
        })
    }
}
