//! Checks signed tokens (RFC 7515 and 7519) with the public keys of a JWKS file (RFC 7517).
//!
//! Only algorithms with a public key are known, so neither `none` nor an HMAC made with that key is valid. No
//! claim is read before the signature is verified.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use ring::signature::{self as algorithms, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use serde_json::Value;

use super::claims::{groups_in, strings};
use super::mechanism::SaslError;
use crate::platform::marks::mutant;

/// The clocks of the issuer and of the broker may differ by so much.
const TOLERANCE_MS: i64 = 30_000;
const MALFORMED: SaslError = SaslError("the token is not a signed JWT");

const ALGORITHMS: [&str; 9] =
    ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];
const UNKNOWN_ALGORITHM: &str =
    "the algorithm of the token is not supported; let the issuer sign with RSA, ES256, ES384 or Ed25519";

/// The public keys of an issuer.
#[derive(Debug)]
pub struct KeySet {
    keys: Vec<Key>,
}

#[derive(Deserialize)]
struct Jwks {
    keys: Vec<Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Key {
    kid: Option<String>,
    alg: Option<String>,
    r#use: Option<String>,
    kty: String,
    crv: String,
    n: String,
    e: String,
    x: String,
    y: String,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Value>,
}

/// What a token must say.
#[derive(Clone, Debug)]
pub struct Expected {
    /// Its `iss`.
    pub issuer: String,
    /// One of its `aud`.
    pub audience: String,
    /// The claim with the groups of the user. Dots lead into objects, as in `realm_access.roles`.
    pub groups_claim: Option<String>,
}

/// What a valid token says.
#[derive(Debug, PartialEq, Eq)]
pub struct Claims {
    /// Its `sub`.
    pub user: String,
    /// The groups of the user, sorted.
    pub groups: Vec<String>,
    /// The user may have further groups, which the token does not name.
    pub has_unknown_groups: bool,
    /// For how long it is valid, at least one second.
    pub valid_ms: u64,
}

/// RFC 9864 has given EdDSA with this curve a name of its own.
fn usual_name(algorithm: &str) -> &str {
    if algorithm == "Ed25519" { "EdDSA" } else { algorithm }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

fn json<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, SaslError> {
    serde_json::from_slice(&decode(text).ok_or(MALFORMED)?).map_err(|_| MALFORMED)
}

impl KeySet {
    /// Reads the contents of a JWKS file.
    ///
    /// # Errors
    /// If it has no public key for signatures.
    pub fn read(file: &[u8]) -> Result<KeySet, String> {
        let file = file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file);
        let Jwks { keys } =
            serde_json::from_slice(file).map_err(|error| format!("it is no JWKS: {error}"))?;
        let keys: Vec<Key> = keys.into_iter().filter_map(Key::read).collect();
        if keys.is_empty() {
            Err("it has no public key for signatures".to_owned())
        } else {
            Ok(KeySet { keys })
        }
    }

    /// Checks a token.
    ///
    /// # Errors
    /// Why it is not valid now.
    pub fn verify(&self, token: &str, expected: &Expected, now_ms: i64) -> Result<Claims, SaslError> {
        let must = |holds: bool, otherwise| if holds { Ok(()) } else { Err(SaslError(otherwise)) };
        let (signed, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = signed.split_once('.').ok_or(MALFORMED)?;
        let (header, signature) = (json::<Header>(header)?, decode(signature).ok_or(MALFORMED)?);
        must(header.crit.is_none(), "the token has a critical extension")?;
        let mut keys =
            self.keys.iter().filter(|key| header.kid.is_none() || key.kid == header.kid).peekable();
        must(keys.peek().is_some(), "the key of the token is not in the JWKS file")?;
        let is_signed = keys.any(|key| key.verify(&header.alg, signed.as_bytes(), &signature).is_some());
        must(is_signed || ALGORITHMS.contains(&usual_name(&header.alg)), UNKNOWN_ALGORITHM)?;
        must(is_signed, "the signature of the token is wrong, or its algorithm is not that of the key")?;

        let claims: Value = json(claims)?;
        let in_ms = |name: &str| claims[name].as_f64().map(|at| ((at * 1e3) as i64).saturating_sub(now_ms));
        must(claims["iss"] == *expected.issuer, "the token has another issuer")?;
        let has_audience = strings(&claims["aud"]).contains(&expected.audience);
        must(has_audience || mutant("audience-unchecked"), "the token is for another audience")?;
        let valid_ms = in_ms("exp").ok_or(SaslError("the token has no `exp`"))?;
        must(valid_ms > -TOLERANCE_MS, "the token has expired")?;
        must(in_ms("nbf").is_none_or(|begins| begins <= TOLERANCE_MS), "the token is not valid yet")?;
        let user = claims["sub"].as_str().filter(|user| !user.is_empty());
        // RFC 8417: an issuer signs logouts and other events with the same key, and for the same audience.
        let is_event =
            claims["events"].as_object().is_some_and(|all| all.keys().any(|uri| uri.contains(':')));
        must(!is_event, "the token reports an event, such as a logout, and is no login")?;
        let (mut groups, has_unknown_groups) =
            expected.groups_claim.as_ref().map(|name| groups_in(&claims, name)).unwrap_or_default();
        // Issuers do not promise an order, and a renewal compares them.
        groups.sort();
        Ok(Claims {
            user: user.ok_or(SaslError("the token has no `sub`"))?.to_owned(),
            groups,
            has_unknown_groups,
            valid_ms: valid_ms.max(1_000) as u64,
        })
    }
}

impl Key {
    /// `None` for a key that is not understood, or not for signatures. It spoils no other (RFC 7517, 5).
    fn read(mut key: Value) -> Option<Key> {
        key.as_object_mut()?.retain(|_, field| !field.is_null());
        let key: Key = serde_json::from_value(key).ok()?;
        let is_for_signatures = key.r#use.as_ref().is_none_or(|it| it == "sig");
        (["RSA", "EC", "OKP"].contains(&&*key.kty) && is_for_signatures).then_some(key)
    }

    fn verify(&self, algorithm: &str, signed: &[u8], signature: &[u8]) -> Option<()> {
        let rsa = |parameters| {
            // Some issuers write a sign byte.
            let number =
                |text| Some(decode(text)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<_>>());
            RsaPublicKeyComponents { n: number(&self.n)?, e: number(&self.e)? }
                .verify(parameters, signed, signature)
                .ok()
        };
        let curve = |algorithm: &'static dyn algorithms::VerificationAlgorithm, form: &[u8]| {
            let point = [form, &decode(&self.x)?, &decode(&self.y)?].concat();
            UnparsedPublicKey::new(algorithm, point).verify(signed, signature).ok()
        };
        match (usual_name(algorithm), &*self.kty, &*self.crv) {
            ("HS256", ..) if mutant("hmac-with-public-key") => {
                let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &decode(&self.x)?);
                ring::hmac::verify(&key, signed, signature).ok()
            }
            _ if self.alg.as_ref().is_some_and(|own| usual_name(own) != usual_name(algorithm)) => None,
            ("RS256", "RSA", _) => rsa(&algorithms::RSA_PKCS1_2048_8192_SHA256),
            ("RS384", "RSA", _) => rsa(&algorithms::RSA_PKCS1_2048_8192_SHA384),
            ("RS512", "RSA", _) => rsa(&algorithms::RSA_PKCS1_2048_8192_SHA512),
            ("PS256", "RSA", _) => rsa(&algorithms::RSA_PSS_2048_8192_SHA256),
            ("PS384", "RSA", _) => rsa(&algorithms::RSA_PSS_2048_8192_SHA384),
            ("PS512", "RSA", _) => rsa(&algorithms::RSA_PSS_2048_8192_SHA512),
            ("ES256", "EC", "P-256") => curve(&algorithms::ECDSA_P256_SHA256_FIXED, &[4]),
            ("ES384", "EC", "P-384") => curve(&algorithms::ECDSA_P384_SHA384_FIXED, &[4]),
            ("EdDSA", "OKP", "Ed25519") => curve(&algorithms::ED25519, &[]),
            _ => None,
        }
    }
}
