//! The algorithms that Kafka accepts and `ring` lacks: keys of P-521, and ECDSA with SHA-512. These come from
//! RustCrypto.

use std::sync::{Arc, OnceLock};

use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::crypto::{CryptoProvider, KeyProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

/// The size of a number of P-521.
const P521_BYTES: usize = 66;

/// ECDSA with one curve and one hash function.
#[derive(Debug)]
struct Ecdsa {
    curve: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    hash: &'static digest::Algorithm,
    /// In TLS 1.2, a scheme names only the hash function.
    scheme: SignatureScheme,
}

const fn with_sha512(curve: AlgorithmIdentifier) -> Ecdsa {
    Ecdsa {
        curve,
        signature: alg_id::ECDSA_SHA512,
        hash: &SHA512,
        scheme: SignatureScheme::ECDSA_NISTP521_SHA512,
    }
}

/// TLS 1.3 uses only the first algorithm of a scheme.
static FURTHER: [Ecdsa; 5] = [
    with_sha512(alg_id::ECDSA_P521),
    with_sha512(alg_id::ECDSA_P384),
    with_sha512(alg_id::ECDSA_P256),
    Ecdsa {
        curve: alg_id::ECDSA_P521,
        signature: alg_id::ECDSA_SHA384,
        hash: &SHA384,
        scheme: SignatureScheme::ECDSA_NISTP384_SHA384,
    },
    Ecdsa {
        curve: alg_id::ECDSA_P521,
        signature: alg_id::ECDSA_SHA256,
        hash: &SHA256,
        scheme: SignatureScheme::ECDSA_NISTP256_SHA256,
    },
];

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let hash = digest::digest(self.hash, message);
        macro_rules! verify {
            ($curve:ident) => {
                $curve::ecdsa::VerifyingKey::from_sec1_bytes(key)
                    .and_then(|key| {
                        key.verify_prehash(hash.as_ref(), &$curve::ecdsa::Signature::from_der(signature)?)
                    })
                    .map_err(|_| InvalidSignature)
            };
        }
        match self.curve {
            curve if curve == alg_id::ECDSA_P256 => verify!(p256),
            curve if curve == alg_id::ECDSA_P384 => verify!(p384),
            _ => verify!(p521),
        }
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

/// Verifies the signature of a token with ES512, which has its two numbers without DER.
#[cfg(feature = "server")]
pub(crate) fn verify_es512(key: &[u8], message: &[u8], signature: &[u8]) -> Option<()> {
    let signature = p521::ecdsa::Signature::from_slice(signature).ok()?;
    FURTHER[0].verify_signature(key, message, signature.to_der().as_bytes()).ok()
}

#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.0.verifying_key().to_sec1_point(false)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: p521::ecdsa::Signature =
            self.0.try_sign(message).map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

#[derive(Debug)]
struct Keys(&'static dyn KeyProvider);

impl KeyProvider for Keys {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        // Some tools leave out a first byte of zero.
        let secret = super::key::ec_secret(key.secret_der(), &[P521_BYTES as u8, P521_BYTES as u8 - 1]);
        let own = secret.and_then(|secret| p521::ecdsa::SigningKey::from_slice(secret).ok());
        let usual = self.0.load_private_key(key);
        usual.or_else(|error| own.map(|own| Arc::new(P521Key(own)) as _).ok_or(error))
    }
}

/// Adds these algorithms after those of `ring`.
pub(super) fn add_to(ring: CryptoProvider) -> CryptoProvider {
    type Algorithm = &'static dyn SignatureVerificationAlgorithm;
    static ALGORITHMS: OnceLock<WebPkiSupportedAlgorithms> = OnceLock::new();
    static KEYS: OnceLock<Keys> = OnceLock::new();
    let algorithms = ALGORITHMS.get_or_init(|| {
        let usual = ring.signature_verification_algorithms;
        let schemes =
            usual.mapping.iter().copied().chain([(SignatureScheme::ECDSA_NISTP521_SHA512, &[][..])]);
        let with_further = |(scheme, known): (SignatureScheme, &[Algorithm])| {
            let further = FURTHER.iter().filter(|one| one.scheme == scheme).map(|one| one as Algorithm);
            (scheme, &*Vec::from_iter(known.iter().copied().chain(further)).leak())
        };
        let all = usual.all.iter().copied().chain(FURTHER.iter().map(|one| one as Algorithm));
        WebPkiSupportedAlgorithms {
            all: Vec::from_iter(all).leak(),
            mapping: Vec::from_iter(schemes.map(with_further)).leak(),
        }
    });
    let key_provider = KEYS.get_or_init(|| Keys(ring.key_provider));
    CryptoProvider { signature_verification_algorithms: *algorithms, key_provider, ..ring }
}
