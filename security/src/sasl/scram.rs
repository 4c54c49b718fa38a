//! SCRAM (RFC 5802 and 7677), without channel binding.

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};

use super::credential::{Credential, Hash, ROUNDS, random_text};
use super::mechanism::SaslError;

const MALFORMED: SaslError = SaslError("the message is not one of SCRAM");

/// The values of the first attributes of a message, which must have these names.
fn attributes<'a, const N: usize>(message: &'a str, names: [&str; N]) -> Result<[&'a str; N], SaslError> {
    let values =
        message.split(',').zip(names).map_while(|(one, name)| one.strip_prefix(name)?.strip_prefix('='));
    values.collect::<Vec<_>>().try_into().map_err(|_| MALFORMED)
}

fn text(message: &[u8]) -> Result<&str, SaslError> {
    str::from_utf8(message).ok().filter(|text| !text.contains('\0')).ok_or(MALFORMED)
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(a, b)| a ^ b).collect()
}

/// A broker that waits for the proof.
#[derive(Debug)]
pub struct Server {
    /// The user that the client claims to be.
    pub user: String,
    hash: Hash,
    credential: Credential,
    /// The header of the first message, which the last one repeats.
    header: String,
    /// The nonce of the client, and the combined nonce.
    nonces: (String, String),
    messages: String,
}

impl Server {
    /// Reads the first message, and returns the answer.
    ///
    /// # Errors
    /// If the message is invalid.
    pub fn begin(
        hash: Hash,
        first: &[u8],
        credential_of: impl FnOnce(&str) -> Credential,
    ) -> Result<(Server, String), SaslError> {
        let [binding @ ("n" | "y"), acts_for, bare] = text(first)?.splitn(3, ',').collect::<Vec<_>>()[..]
        else {
            return Err(MALFORMED);
        };
        let [name, nonce] = attributes(bare, ["n", "r"])?;
        if !acts_for.is_empty() && acts_for.strip_prefix("a=") != Some(name) {
            return Err(SaslError("a user cannot act for another one"));
        }
        if bare.split(',').any(|extension| extension == "tokenauth=true") {
            return Err(SaslError("there are no delegation tokens"));
        }
        let user = name.replace("=2C", ",").replace("=3D", "=");
        let (credential, nonces) =
            (credential_of(&user), (nonce.to_owned(), format!("{nonce}{}", random_text())));
        let answer =
            format!("r={},s={},i={}", nonces.1, BASE64.encode(&credential.salt.0), credential.rounds);
        let (header, messages) =
            (BASE64.encode(format!("{binding},{acts_for},")), format!("{bare},{answer}"));
        Ok((Server { user, hash, credential, header, nonces, messages }, answer))
    }

    /// Checks the proof, and returns the last message.
    ///
    /// # Errors
    /// If the client does not know the password.
    pub fn finish(&self, last: &[u8], now_ms: i64) -> Result<String, SaslError> {
        let (signed, proof) = text(last)?.rsplit_once(",p=").ok_or(MALFORMED)?;
        let ([header, nonce], hash) = (attributes(signed, ["c", "r"])?, self.hash);
        let proof = BASE64.decode(proof).map_err(|_| MALFORMED)?;
        // Old versions of librdkafka send their own nonce twice.
        let has_nonce =
            nonce.strip_suffix(&self.nonces.1).is_some_and(|before| ["", &self.nonces.0].contains(&before));
        if header != self.header || !has_nonce || proof.len() != hash.of(b"").len() {
            return Err(MALFORMED);
        }
        let messages = format!("{},{signed}", self.messages);
        let keys =
            self.credential.find(now_ms, |stored| hash.of(&xor(&proof, &hash.hmac(stored, &messages))));
        let keys = keys.ok_or(SaslError("the user is unknown, or the password is wrong"))?;
        Ok(format!("v={}", BASE64.encode(hash.hmac(&keys.server.0, &messages))))
    }
}

/// A client that authenticates.
#[derive(Debug)]
pub struct Client {
    hash: Hash,
    nonce: String,
    bare: String,
}

impl Client {
    /// Begins authentication.
    pub fn new(hash: Hash, user: &str) -> Client {
        let nonce = random_text();
        Client { hash, bare: format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C")), nonce }
    }

    /// The first message.
    pub fn first(&self) -> String {
        format!("n,,{}", self.bare)
    }

    /// Returns the proof, and the reply that the broker must send to prove that it has the credential.
    ///
    /// # Errors
    /// If the challenge is invalid, or would make the password easy to guess.
    pub fn prove(&self, challenge: &[u8], password: &[u8]) -> Result<(String, String), SaslError> {
        let (challenge, hash) = (text(challenge)?, self.hash);
        let [nonce, salt, rounds] = attributes(challenge, ["r", "s", "i"])?;
        let rounds =
            rounds.parse().ok().filter(|rounds| ROUNDS.contains(rounds) && nonce.starts_with(&self.nonce));
        let salted =
            hash.salted(password, &BASE64.decode(salt).map_err(|_| MALFORMED)?, rounds.ok_or(MALFORMED)?);
        let signed = format!("c=biws,r={nonce}");
        let (messages, key) =
            (format!("{},{challenge},{signed}", self.bare), hash.hmac(&salted, "Client Key"));
        let proof = xor(&key, &hash.hmac(&hash.of(&key), &messages));
        let signature = hash.hmac(&hash.hmac(&salted, "Server Key"), &messages);
        Ok((format!("{signed},p={}", BASE64.encode(proof)), format!("v={}", BASE64.encode(signature))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_rfc_7677_has_the_same_proof_and_signature() {
        let nonce = "rOprNGfwEbeRWgbNEkqO".to_owned();
        let challenge = format!("r={nonce}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let client = Client { hash: Hash::Sha256, bare: format!("n=user,r={nonce}"), nonce };
        let (proof, answer) = client.prove(challenge.as_bytes(), b"pencil").unwrap();
        assert!(proof.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="), "{proof}");
        assert_eq!(answer, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert!(client.prove(challenge.replace("4096", "1").as_bytes(), b"pencil").is_err());
    }
}
