//! What a broker keeps of a password: the keys of SCRAM, from which the password cannot be computed.

use std::fmt;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::{digest, hmac, pbkdf2, rand};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;

/// The allowed iteration counts for hashing a password, as in Kafka. The first number is the usual one.
pub const ROUNDS: RangeInclusive<u32> = 4_096..=16_384;

/// The hash function of SCRAM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Hash {
    /// SHA-256.
    Sha256,
    /// SHA-512.
    Sha512,
}

impl Hash {
    /// Both hash functions.
    pub const ALL: [Hash; 2] = [Hash::Sha256, Hash::Sha512];

    fn algorithms(self) -> (hmac::Algorithm, pbkdf2::Algorithm) {
        match self {
            Hash::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Hash::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        }
    }

    pub(super) fn of(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.algorithms().0.digest_algorithm(), bytes).as_ref().to_vec()
    }

    pub(super) fn hmac(self, key: &[u8], text: &str) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.algorithms().0, key), text.as_bytes()).as_ref().to_vec()
    }

    /// The salted password. This takes milliseconds.
    pub fn salted(self, password: &[u8], salt: &[u8], rounds: u32) -> Vec<u8> {
        let mut salted = vec![0; self.algorithms().0.digest_algorithm().output_len()];
        let rounds = NonZeroU32::new(rounds).unwrap_or(NonZeroU32::MIN);
        pbkdf2::derive(self.algorithms().1, rounds, salt, password, &mut salted);
        salted
    }
}

/// Bytes that are written in base64, and never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Secret(pub Vec<u8>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

impl From<Secret> for String {
    fn from(secret: Secret) -> String {
        BASE64_STANDARD.encode(secret.0)
    }
}

impl TryFrom<String> for Secret {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Secret, Self::Error> {
        BASE64_STANDARD.decode(text).map(Secret)
    }
}

/// The keys of one password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keys {
    pub(super) stored: Secret,
    pub(super) server: Secret,
    /// Until when a replaced password is valid, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until_ms: Option<i64>,
}

/// The credential of a user for one hash function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// How often the password is hashed.
    pub rounds: u32,
    /// The salt.
    pub salt: Secret,
    /// The keys of the password, and perhaps of the one before it. Clients get a credential without them.
    pub keys: Vec<Keys>,
}

impl Credential {
    /// Creates the credential of a password, with a new salt.
    pub fn new(hash: Hash, password: &[u8]) -> Credential {
        Credential::without_keys(random_text()).with_password(hash, password)
    }

    /// Creates the credential of another password, with the same salt and rounds.
    pub fn with_password(&self, hash: Hash, password: &[u8]) -> Credential {
        Credential::from_salted(
            hash,
            &hash.salted(password, &self.salt.0, self.rounds),
            &self.salt.0,
            self.rounds,
        )
    }

    /// Creates the credential of a password that a client has salted.
    pub fn from_salted(hash: Hash, salted: &[u8], salt: &[u8], rounds: u32) -> Credential {
        let (stored, server) = (hash.of(&hash.hmac(salted, "Client Key")), hash.hmac(salted, "Server Key"));
        let keys = vec![Keys { stored: Secret(stored), server: Secret(server), until_ms: None }];
        Credential { rounds, salt: Secret(salt.to_vec()), keys }
    }

    /// Creates a credential for a user that does not exist. It has the same salt at each attempt, like a real
    /// one. Tools differ in their salts and rounds, so it copies the form of a real credential, which `like`
    /// picks by a pseudo-random number.
    pub fn of_unknown<'a>(
        hash: Hash,
        user: &str,
        secret: &[u8],
        like: impl FnOnce(usize) -> Option<&'a Credential>,
    ) -> Credential {
        let seed = hash.hmac(secret, user);
        let usual = Credential::without_keys(letters(&seed));
        // These bytes are the same for both hash functions, and no client sees them.
        let choice = Hash::Sha512.hmac(secret, user);
        let Some(like) = like(u16::from_be_bytes([choice[62], choice[63]]).into()) else { return usual };
        let mut salt = Hash::Sha512.hmac(&seed, "salt");
        salt.truncate(like.salt.0.len());
        let is_letter = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_lowercase();
        let salt = match &like.salt.0[..] {
            // Java's tools write 130 random bits in base 36. With 26 digits, the first two are almost fixed.
            [b'1', rest @ ..] if rest.len() == 25 && rest.iter().all(is_letter) => {
                [&[b'1', b"0123456789abcdefghijklmn"[usize::from(seed[31] % 24)]], &usual.salt.0[1..]]
                    .concat()
            }
            text if text.len() == 25 && text.iter().all(is_letter) => usual.salt.0,
            _ => salt,
        };
        Credential { rounds: like.rounds, salt: Secret(salt), keys: Vec::new() }
    }

    fn without_keys(salt: String) -> Credential {
        Credential { rounds: *ROUNDS.start(), salt: Secret(salt.into_bytes()), keys: Vec::new() }
    }

    /// Accepts the password of `old` too, for some time. SCRAM sends one salt, so both credentials must have
    /// the same salt.
    pub fn keep_old(&mut self, old: &Credential, until_ms: i64) {
        self.keys.extend(old.keys.first().map(|keys| Keys { until_ms: Some(until_ms), ..keys.clone() }));
    }

    /// Whether this is a valid password. This takes milliseconds, also for an unknown user.
    pub fn has_password(&self, hash: Hash, password: &[u8], now_ms: i64) -> bool {
        let stored = self.with_password(hash, password).keys.remove(0).stored;
        self.find(now_ms, |_| stored.0.clone()).is_some()
    }

    /// Finds the unexpired keys whose stored key matches: `compute` gets the stored key, and must return the
    /// same bytes.
    pub(super) fn find(&self, now_ms: i64, compute: impl Fn(&[u8]) -> Vec<u8>) -> Option<&Keys> {
        let mut valid = self.keys.iter().filter(|keys| keys.until_ms.is_none_or(|until| now_ms < until));
        valid.find(|keys| compute(&keys.stored.0).ct_eq(&keys.stored.0).into())
    }
}

/// The password or token in the contents of a file, without what editors and `echo` add.
///
/// # Errors
/// If the file does not have exactly one line.
pub fn read_secret(file: &[u8]) -> Result<&str, &'static str> {
    let text =
        str::from_utf8(file).ok().filter(|text| !text.contains('\0')).ok_or("it is not text in UTF-8")?;
    match text.trim_start_matches('\u{feff}').trim_matches(['\r', '\n']) {
        "" => Err("it is empty"),
        text if text.contains('\n') => Err("it has more than one line"),
        text => Ok(text),
    }
}

/// About 128 random bits. They must not be predictable, so they do not come from the reactor.
pub(super) fn random_text() -> String {
    let random = rand::generate::<[u8; 32]>(&rand::SystemRandom::new());
    letters(&random.expect("the kernel has random numbers").expose())
}

/// Encodes bytes in the form of the salts of Kafka's tools. Another form would show which users exist.
fn letters(bytes: &[u8]) -> String {
    bytes.iter().take(25).filter_map(|byte| char::from_digit(u32::from(byte % 36), 36)).collect()
}
