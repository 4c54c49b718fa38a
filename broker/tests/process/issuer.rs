//! Brokers that fetch the keys for tokens from an issuer, which the test runs on loopback.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use ringlog_client::{Client, Login, block_on};
use ringlog_credentials::Authority;
use ringlog_security::tls::{Acceptor, Identity};
use serde_json::json;

use super::helpers::{Broker, folder, patiently, ringlog, run};
use super::monitoring::{admin_of, get, value};

/// What the issuer does when it is asked for its keys.
#[derive(Clone)]
enum Keys {
    Are(String),
    Hang,
    NeverEnd,
}

/// An issuer in the form of Keycloak. Its threads end with the tests.
#[derive(Clone)]
struct Issuer {
    url: String,
    tls: Option<Acceptor>,
    /// How the issuer answers a request for its keys, and how often it was asked.
    keys: Arc<Mutex<(Keys, usize)>>,
}

impl Issuer {
    fn start(keys: Keys, tls: Option<Acceptor>) -> Issuer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}/realms/shop", listener.local_addr().unwrap());
        let issuer = Issuer { url, tls, keys: Arc::new(Mutex::new((keys, 0))) };
        let serving = issuer.clone();
        thread::spawn(move || {
            for (socket, issuer) in listener.incoming().flatten().zip(std::iter::repeat(serving)) {
                thread::spawn(move || issuer.answer(socket));
            }
        });
        issuer
    }

    fn answer(&self, mut socket: TcpStream) -> Option<()> {
        let (mut tls, mut request, mut received) =
            (self.tls.as_ref().map(Acceptor::accept), Vec::new(), [0; 4096]);
        while !request.ends_with(b"\r\n\r\n") {
            let length = socket.read(&mut received).ok().filter(|length| *length > 0)?;
            match &mut tls {
                Some(tls) => {
                    tls.decrypt(&received[..length], |text| request.extend(text)).ok()?;
                    socket.write_all(&tls.take_output()).ok()?;
                }
                None => request.extend(&received[..length]),
            }
        }
        let body = if request.starts_with(b"GET /realms/shop/.well-known/openid-configuration ") {
            json!({"issuer": self.url, "jwks_uri": format!("{}/certs", self.url)}).to_string()
        } else {
            let keys = self.keys.lock().map(|mut keys| (keys.1 += 1, keys.0.clone())).unwrap().1;
            match keys {
                Keys::Are(keys) => keys,
                Keys::Hang => return socket.read(&mut received).ok().map(drop),
                Keys::NeverEnd => {
                    socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 1000000000\r\n\r\n").ok()?;
                    return (0..250_000).try_for_each(|_| socket.write_all(&[b' '; 4000]).ok());
                }
            }
        };
        let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        let encrypted = tls.map(|mut tls| tls.encrypt(&mut vec![answer.clone().into()], usize::MAX));
        socket.write_all(encrypted.as_deref().unwrap_or(answer.as_bytes())).ok()
    }

    fn set(&self, keys: Keys) {
        self.keys.lock().unwrap().0 = keys;
    }

    fn broker(&self, data: &Path, flags: &[&str]) -> Broker {
        let tokens = ["--cores", "1", "--oauth-issuer", &self.url, "--oauth-audience", "ringlog"];
        Broker::start_with(data, &[&tokens, flags].concat())
    }

    /// Authenticates with a token that this key has signed. The error is whether the client may retry.
    fn log_in(&self, broker: SocketAddr, key: &Key) -> Result<(), bool> {
        let claims =
            json!({"iss": self.url, "aud": "ringlog", "sub": "f3a1", "typ": "Bearer", "exp": 1_u64 << 40});
        let token = key.0.token_with_key(key.1, "EdDSA", &claims);
        let client = Client::builder().login(Login::token(move || Ok(token.clone())));
        block_on(client.connect([broker.to_string()])).map(drop).map_err(|error| error.is_retryable())
    }
}

/// A signing key, with its id.
struct Key(Authority, &'static str);

impl Key {
    fn new(id: &'static str) -> Key {
        Key(Authority::new(id), id)
    }

    fn alone(&self) -> Keys {
        Keys::Are(self.0.key_set().replace(r#""kid":"1""#, &format!(r#""kid":"{}""#, self.1)))
    }
}

#[test]
fn a_new_key_is_fetched_for_its_first_token() {
    let (data, [old, new, foreign]) = (folder(), ["old", "new", "foreign"].map(Key::new));
    let issuer = Issuer::start(old.alone(), None);
    let broker = issuer.broker(data.path(), &[]);
    let has_keys = |_| {
        value(&get(&admin_of(&broker), "/metrics").1, "oauth_keys_fetched_seconds").filter(|at| *at > 1e9)
    };
    patiently(has_keys).expect("the first keys are fetched without a client");
    assert_eq!((issuer.log_in(broker.address, &old), issuer.keys.lock().unwrap().1), (Ok(()), 1));
    issuer.set(new.alone());
    assert_eq!(issuer.log_in(broker.address, &new), Ok(()));
    let before = issuer.keys.lock().unwrap().1;
    let address = broker.address;
    thread::scope(|scope| {
        for key in [&old, &foreign].repeat(10) {
            scope.spawn(|| assert!(issuer.log_in(address, key).is_err()));
        }
    });
    assert!(issuer.keys.lock().unwrap().1 - before < 10, "the clients share their fetches");
    issuer.set(Keys::Are(r#"{"keys": []}"#.into()));
    // On a busy machine, an authentication may end before the fetch that it has caused.
    patiently(|_| (issuer.log_in(broker.address, &foreign) == Err(false)).then_some(()))
        .expect("it is refused");
    assert_eq!(issuer.log_in(broker.address, &new), Err(false));
    let log = broker.said.clone() + &broker.stop_by("TERM").1;
    assert_eq!(["were fetched", "has no keys"].map(|line| log.matches(line).count()), [1, 1], "{log}");
    assert!(log.contains("a client is not served: its login with OAUTHBEARER has failed"), "{log}");
}

#[test]
fn the_last_keys_hold_while_the_issuer_fails() {
    let (data, [known, next]) = (folder(), ["known", "next"].map(Key::new));
    let issuer = Issuer::start(Keys::NeverEnd, None);
    let broker = issuer.broker(data.path(), &[]);
    assert_eq!(issuer.log_in(broker.address, &known), Err(true));
    issuer.set(known.alone());
    assert_eq!(issuer.log_in(broker.address, &known), Ok(()));
    for failure in [Keys::Are("<html>".into()), Keys::Hang] {
        issuer.set(failure);
        assert_eq!([&next, &known].map(|key| issuer.log_in(broker.address, key)), [Err(true), Ok(())]);
    }
    let before = broker.said.clone();
    let (code, after) = broker.stop_by("TERM");
    let log = before + &after;
    assert_eq!(code, Some(0));
    for line in ["longer than", "no token can be checked", "were fetched", "earlier keys for tokens stay"] {
        assert!(log.contains(line), "{line} in {log}");
    }
}

#[test]
fn keys_come_only_from_a_server_that_is_trusted() {
    let (files, key, ca) = (folder(), Key::new("1"), Authority::new("company"));
    let own = ca.issue("issuer", &["127.0.0.1"]);
    let issuer = Issuer::start(
        key.alone(),
        Some(Acceptor::new(&Identity::from_pem(own.as_bytes(), own.as_bytes()).unwrap(), None)),
    );
    for (name, trusted, outcome) in [("other", &key.0, Err(true)), ("company", &ca, Ok(()))] {
        let file = files.path().join(format!("{name}.pem"));
        fs::write(&file, trusted.pem()).unwrap();
        let flags = ["--oauth-ca", file.to_str().unwrap(), "--oauth-jwks", &format!("{}/certs", issuer.url)];
        let broker = issuer.broker(&files.path().join(name), &flags);
        assert_eq!(issuer.log_in(broker.address, &key), outcome);
        let log = broker.said.clone() + &broker.stop_by("TERM").1;
        assert_eq!(log.contains("name that CA with --oauth-ca"), outcome.is_err(), "{log}");
    }
}

#[test]
fn the_doctor_names_what_is_wrong_with_an_issuer() {
    let (files, [issuer, proxy]) = (folder(), ["1", "2"].map(|id| Issuer::start(Key::new(id).alone(), None)));
    for (url, words) in [
        (issuer.url.clone(), "the keys of the issuer can be fetched"),
        (format!("{}/", issuer.url), "correct --oauth-issuer"),
        (format!("{}/other", issuer.url), "give their URL with --oauth-jwks"),
        // No request is made for these two.
        (issuer.url.replace("127.0.0.1", "0.0.0.0"), "use https, or say --insecure"),
        (issuer.url.replace("//", "//a:b@"), "no user or password"),
    ] {
        let mut doctor = ringlog();
        doctor.args(["doctor", "--data"]).arg(files.path());
        // A proxy is not used for an issuer on this machine. This proxy could not answer the request.
        doctor.env("ALL_PROXY", &proxy.url).env_remove("NO_PROXY").env_remove("no_proxy");
        let ran = run(doctor.env("RINGLOG_SERVE_OAUTH_ISSUER", url).env("RINGLOG_SERVE_OAUTH_AUDIENCE", "a"));
        assert!(ran.text().contains(words), "{}", ran.text());
    }
}
