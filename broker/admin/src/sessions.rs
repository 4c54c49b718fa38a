//! The sessions of browsers. A session keeps the credentials of its login, and they are checked for each
//! request like any others. So a session ends when its password or its token becomes invalid.
//!
//! Invariant: the credentials are encrypted with the cookie, and only the browser has that. Tested by
//! `a_session_opens_only_with_its_cookie`.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::header::{self, HeaderMap, HeaderValue};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use ring::rand::{SystemRandom, generate};
use ringlog_broker_base::limits::{CONSOLE_SESSION_FOR, MAX_CONSOLE_SESSIONS_OF_USER, MAX_HTTP_USERS};

struct Session {
    user: String,
    began: Instant,
    /// The encrypted header `Authorization`.
    sealed: Vec<u8>,
}

/// The sessions, by the hash of their cookie.
#[derive(Default)]
pub struct Sessions(RefCell<HashMap<Vec<u8>, Session>>);

/// Each key encrypts one message, so the nonce can be fixed.
fn cipher(key: &[u8]) -> Option<(LessSafeKey, Nonce)> {
    Some((
        LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, key).ok()?),
        Nonce::assume_unique_for_key([0; 12]),
    ))
}

fn id_of(key: &[u8]) -> Vec<u8> {
    digest(&SHA256, key).as_ref().to_vec()
}

/// The name includes the port: browsers share cookies among ports, and each port may be another broker.
fn cookie_name(headers: &HeaderMap) -> String {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    format!("ringlog-{}", host.rsplit(':').next().and_then(|port| port.parse::<u16>().ok()).unwrap_or(0))
}

fn key_in(headers: &HeaderMap) -> Option<Vec<u8>> {
    let (own, all) = (cookie_name(headers), headers.get_all(header::COOKIE));
    let cookies = all.iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let mut values =
        cookies.filter_map(|one| one.trim_ascii().strip_prefix(own.as_bytes())?.strip_prefix(b"="));
    URL_SAFE_NO_PAD.decode(values.next()?).ok()
}

fn set_cookie(headers: &HeaderMap, value: &str, seconds: u64, has_tls: bool) -> HeaderValue {
    let (name, secure) = (cookie_name(headers), if has_tls { "; Secure" } else { "" });
    let cookie = format!("{name}={value}; Max-Age={seconds}; Path=/; HttpOnly; SameSite=Strict{secure}");
    HeaderValue::try_from(cookie).expect("it is ASCII")
}

impl Sessions {
    /// Begins a session with the `Authorization` of a request, and returns its `Set-Cookie`.
    pub fn begin(&self, headers: &HeaderMap, user: &str, has_tls: bool) -> Option<HeaderValue> {
        let key: [u8; 32] = generate(&SystemRandom::new()).ok()?.expose();
        let ((cipher, nonce), mut sealed) =
            (cipher(&key)?, headers.get(header::AUTHORIZATION)?.as_bytes().to_vec());
        cipher.seal_in_place_append_tag(nonce, Aad::empty(), &mut sealed).ok()?;
        let mut all = self.0.borrow_mut();
        // A user who logs in again and again ends only their own sessions.
        let has_many =
            all.values().filter(|session| session.user == user).count() >= MAX_CONSOLE_SESSIONS_OF_USER;
        if has_many || all.len() >= MAX_HTTP_USERS {
            let candidates = all.iter().filter(|(_, session)| !has_many || session.user == user);
            let oldest = candidates.min_by_key(|(_, session)| session.began)?.0.clone();
            all.remove(&oldest);
        }
        all.insert(id_of(&key), Session { user: user.to_owned(), began: Instant::now(), sealed });
        Some(set_cookie(headers, &URL_SAFE_NO_PAD.encode(key), CONSOLE_SESSION_FOR.as_secs(), has_tls))
    }

    /// The `Authorization` for the cookie of a request.
    pub fn open(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        let (key, all) = (key_in(headers)?, self.0.borrow());
        let session =
            all.get(&id_of(&key)).filter(|session| session.began.elapsed() < CONSOLE_SESSION_FOR)?;
        let ((cipher, nonce), mut sealed) = (cipher(&key)?, session.sealed.clone());
        HeaderValue::from_bytes(cipher.open_in_place(nonce, Aad::empty(), &mut sealed).ok()?).ok()
    }

    /// Ends the session of a request, and returns the `Set-Cookie` that removes its cookie.
    pub fn end(&self, headers: &HeaderMap) -> HeaderValue {
        self.0.borrow_mut().remove(&id_of(&key_in(headers).unwrap_or_default()));
        set_cookie(headers, "", 0, false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(host: &str, name: header::HeaderName, value: &[u8]) -> HeaderMap {
        let value = HeaderValue::from_bytes(value).unwrap_or(HeaderValue::from_static(""));
        HeaderMap::from_iter([(header::HOST, host.parse().unwrap()), (name, value)])
    }

    fn log_in(sessions: &Sessions, user: &str) -> String {
        let cookie =
            sessions.begin(&headers("a:1", header::AUTHORIZATION, b"Basic c2VjcmV0"), user, false).unwrap();
        format!("other=x; {}", cookie.to_str().unwrap().split(';').next().unwrap())
    }

    #[test]
    fn a_session_opens_only_with_its_cookie() {
        let sessions = Sessions::default();
        let open = |host, cookie: &str| sessions.open(&headers(host, header::COOKIE, cookie.as_bytes()));
        let (ann, bob) = (log_in(&sessions, "ann"), log_in(&sessions, "bob"));
        assert_eq!(open("a:1", &ann).unwrap(), "Basic c2VjcmV0");
        assert_eq!((open("a:2", &ann), open("a:1", &ann[..ann.len() - 3])), (None, None));
        assert!(sessions.0.borrow().values().all(|session| !session.sealed.starts_with(b"Basic")));
        (0..MAX_HTTP_USERS).for_each(|_| drop(log_in(&sessions, "bob")));
        assert!(open("a:1", &ann).is_some() && open("a:1", &bob).is_none());
        sessions.end(&headers("a:1", header::COOKIE, ann.as_bytes()));
        assert_eq!(open("a:1", &ann), None);
    }

    #[test]
    fn fuzz_cookie() {
        ringlog_fuzz::Target::new("cookie").seeds([b"a=b; ringlog-1=YWJj".to_vec()]).run(|bytes| {
            key_in(&headers("a:1", header::COOKIE, bytes)).map(drop).ok_or("no cookie".to_owned())
        });
    }
}
