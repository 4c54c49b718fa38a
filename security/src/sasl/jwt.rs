//! Checks signed tokens (RFC 7515 and 7519) with the public keys of a JWKS (RFC 7517).
//!
//! Only algorithms with a public key are known, so neither `none` nor an HMAC made with that key is valid. No
//! claim is read before the signature is verified.

use ring::signature::{self as algorithms, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use serde_json::Value;

use super::claims::decode;
use super::mechanism::SaslError;
use crate::tls::curves::verify_es512;

pub use super::claims::{Claims, Expected};

const NO_KEY: &str = "it has no public key for signatures";
/// The first byte of a point with both coordinates.
const UNCOMPRESSED: u8 = 4;
const MALFORMED: SaslError = SaslError("the token is not a signed JWT");
const UNKNOWN_ALGORITHM: SaslError =
    SaslError("the algorithm of the token is not supported; let the issuer sign with RSA, ECDSA or Ed25519");
/// The token names a key that is not in the set. The issuer may have a new key.
pub const UNKNOWN_KEY: SaslError = SaslError("the key of the token is not in the JWKS");
/// No key of the set has signed the token.
pub const WRONG_SIGNATURE: SaslError =
    SaslError("the signature of the token is wrong, or its algorithm is not that of the key");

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

/// RFC 9864 has given EdDSA with this curve a name of its own.
fn usual_name(algorithm: &str) -> &str {
    if algorithm == "Ed25519" { "EdDSA" } else { algorithm }
}

fn json<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, SaslError> {
    serde_json::from_slice(&decode(text).ok_or(MALFORMED)?).map_err(|_| MALFORMED)
}

impl KeySet {
    /// Reads a JWKS.
    ///
    /// # Errors
    /// If the JWKS has no public key for signatures.
    pub fn read(file: &[u8]) -> Result<KeySet, String> {
        KeySet::read_or_empty(file)
            .and_then(|set| if set.keys.is_empty() { Err(NO_KEY.to_owned()) } else { Ok(set) })
    }

    /// Reads a JWKS that replaces another one. With an empty list, an issuer withdraws all its keys.
    ///
    /// # Errors
    /// If the JWKS has keys, and none of them is a public key for signatures.
    pub fn read_or_empty(file: &[u8]) -> Result<KeySet, String> {
        let file = file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file);
        let Jwks { keys } =
            serde_json::from_slice(file).map_err(|error| format!("it is no JWKS: {error}"))?;
        let (is_empty, keys) = (keys.is_empty(), Vec::from_iter(keys.into_iter().filter_map(Key::read)));
        if keys.is_empty() && !is_empty { Err(NO_KEY.to_owned()) } else { Ok(KeySet { keys }) }
    }

    /// Whether no token can be valid.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Checks a token.
    ///
    /// # Errors
    /// Why the token is not valid now.
    pub fn verify(&self, token: &str, expected: &Expected, now_ms: i64) -> Result<Claims, SaslError> {
        let (signed, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = signed.split_once('.').ok_or(MALFORMED)?;
        let (header, signature) = (json::<Header>(header)?, decode(signature).ok_or(MALFORMED)?);
        if header.crit.is_some() {
            return Err(SaslError("the token has a critical extension"));
        }
        let algorithm = Algorithm::named(&header.alg).ok_or(UNKNOWN_ALGORITHM)?;
        let mut keys =
            self.keys.iter().filter(|key| header.kid.is_none() || key.kid == header.kid).peekable();
        keys.peek().ok_or(UNKNOWN_KEY)?;
        let is_for_it =
            |key: &&Key| key.alg.as_ref().is_none_or(|own| usual_name(own) == usual_name(&header.alg));
        keys.filter(is_for_it)
            .find_map(|key| key.verify(algorithm, signed.as_bytes(), &signature))
            .ok_or(WRONG_SIGNATURE)?;
        expected.check(&json(claims)?, now_ms)
    }
}

/// How a token is signed.
#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(&'static algorithms::RsaParameters),
    /// ECDSA, with the name of its curve.
    Ecdsa(&'static str, &'static algorithms::EcdsaVerificationAlgorithm),
    Es512,
    Ed25519,
}

impl Algorithm {
    fn named(name: &str) -> Option<Algorithm> {
        Some(match usual_name(name) {
            "RS256" => Algorithm::Rsa(&algorithms::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Algorithm::Rsa(&algorithms::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Algorithm::Rsa(&algorithms::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Algorithm::Rsa(&algorithms::RSA_PSS_2048_8192_SHA256),
            "PS384" => Algorithm::Rsa(&algorithms::RSA_PSS_2048_8192_SHA384),
            "PS512" => Algorithm::Rsa(&algorithms::RSA_PSS_2048_8192_SHA512),
            "ES256" => Algorithm::Ecdsa("P-256", &algorithms::ECDSA_P256_SHA256_FIXED),
            "ES384" => Algorithm::Ecdsa("P-384", &algorithms::ECDSA_P384_SHA384_FIXED),
            "ES512" => Algorithm::Es512,
            "EdDSA" => Algorithm::Ed25519,
            _ => return None,
        })
    }
}

impl Key {
    /// Reads one key. `None` for a key that is not understood, or not for signatures. The other keys stay
    /// valid (RFC 7517, 5).
    fn read(mut key: Value) -> Option<Key> {
        key.as_object_mut()?.retain(|_, field| !field.is_null());
        let key: Key = serde_json::from_value(key).ok()?;
        let is_for_signatures = key.r#use.as_ref().is_none_or(|it| it == "sig");
        (["RSA", "EC", "OKP"].contains(&&*key.kty) && is_for_signatures).then_some(key)
    }

    fn verify(&self, algorithm: Algorithm, signed: &[u8], signature: &[u8]) -> Option<()> {
        // Some issuers write a sign byte, and some leave out zeros at the start of a coordinate.
        let number = |text| Some(Vec::from_iter(decode(text)?.into_iter().skip_while(|byte| *byte == 0)));
        let point = || {
            let padded = |number: Vec<u8>| {
                Some([vec![0; (signature.len() / 2).checked_sub(number.len())?], number].concat())
            };
            Some([vec![UNCOMPRESSED], padded(number(&self.x)?)?, padded(number(&self.y)?)?].concat())
        };
        match (algorithm, &*self.kty, &*self.crv) {
            (Algorithm::Rsa(parameters), "RSA", _) => {
                RsaPublicKeyComponents { n: number(&self.n)?, e: number(&self.e)? }
                    .verify(parameters, signed, signature)
                    .ok()
            }
            (Algorithm::Ecdsa(curve, algorithm), "EC", own) if own == curve => {
                UnparsedPublicKey::new(algorithm, point()?).verify(signed, signature).ok()
            }
            (Algorithm::Es512, "EC", "P-521") => verify_es512(&point()?, signed, signature),
            (Algorithm::Ed25519, "OKP", "Ed25519") => {
                UnparsedPublicKey::new(&algorithms::ED25519, decode(&self.x)?).verify(signed, signature).ok()
            }
            _ => None,
        }
    }
}
