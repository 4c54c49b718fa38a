//! Keys, certificates and signatures that `openssl` and `keytool` make. Without the tool, a test does
//! nothing.

use std::io::{Read, Write};
use std::process::Command;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use ringlog_security::sasl::jwt::{Expected, KeySet, WRONG_SIGNATURE};
use ringlog_security::tls::{Acceptor, Authorities, Connector, Identity, TlsError};
use serde_json::json;
use tempfile::TempDir;

struct Tools(TempDir);

impl Tools {
    fn with(tool: &str) -> Option<Tools> {
        let is_there = Command::new(tool).arg("-help").output().is_ok();
        if !is_there {
            eprintln!("this test needs {tool}");
        }
        is_there.then(|| Tools(tempfile::tempdir().unwrap()))
    }

    fn run(&self, script: &str) -> Vec<u8> {
        let ran = Command::new("sh").args(["-ec", script]).current_dir(self.0.path()).output().unwrap();
        assert!(ran.status.success(), "{script}: {}", String::from_utf8_lossy(&ran.stderr));
        ran.stdout
    }

    /// Makes `NAME.key`, and `NAME.pem` for `localhost`.
    fn certificate(&self, name: &str, key: &str, options: &str) {
        let key =
            if key.starts_with("P-") { format!("ec -pkeyopt ec_paramgen_curve:{key}") } else { key.into() };
        self.run(&format!(
            "openssl req -x509 -newkey {key} -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem \
             -addext subjectAltName=DNS:localhost {options}"
        ));
    }

    /// A handshake in which both sides show the certificate `leaf`.
    fn shake_hands(&self) -> Result<(), TlsError> {
        let own = Identity::from_pem(&self.run("cat leaf.pem"), &self.run("cat leaf.key"))?;
        let trusted = Authorities::from_pem(&self.run("cat ca.pem"))?;
        Connector::new(&trusted, Some(&own)).try_with(&Acceptor::new(&own, Some((&trusted, true))))
    }
}

const SIGNED_BY_CA: &str = "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE";

#[test]
fn certificates_of_openssl_are_taken_unless_they_are_signed_with_sha1() {
    let Some(tools) = Tools::with("openssl") else { return };
    for (ca, leaf, hash) in [
        ("P-256", "P-521", "sha512"),
        ("P-384", "P-384", "sha512"),
        ("P-521", "P-256", "sha512"),
        ("P-521", "ed25519", "sha384"),
        ("P-521", "rsa:2048", "sha256"),
        ("rsa:2048", "P-256", "sha512"),
        ("P-256", "P-256", "sha1"),
    ] {
        tools.certificate("ca", ca, "");
        tools.certificate("leaf", leaf, &format!("{SIGNED_BY_CA} -{hash}"));
        let error = tools.shake_hands().err().map(|error| error.to_string());
        assert_eq!(
            error.as_ref().map(|words| words.contains("SHA-1")),
            (hash == "sha1").then_some(true),
            "{ca} {leaf} {error:?}"
        );
        tools.certificate("ca", ca, "");
        assert!(tools.shake_hands().is_err(), "another key of {ca} has not signed it");
    }
}

#[test]
fn a_server_names_the_cas_from_which_a_client_chooses_its_certificate() {
    let Some(tools) = Tools::with("openssl") else { return };
    tools.certificate("ca", "P-256", "");
    let own = Identity::from_pem(&tools.run("cat ca.pem"), &tools.run("cat ca.key")).unwrap();
    let trusted = Authorities::from_pem(&tools.run("cat ca.pem")).unwrap();
    let mut session = Acceptor::new(&own, Some((&trusted, false))).accept();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let script = format!("openssl s_client -connect {} < /dev/null || true", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || {
        let (mut socket, mut bytes) = (listener.accept().unwrap().0, [0; 4096]);
        while let Ok(count @ 1..) = socket.read(&mut bytes) {
            let _closed =
                (session.decrypt(&bytes[..count], |_| ()), socket.write_all(&session.take_output()));
        }
    });
    let said = String::from_utf8_lossy(&tools.run(&script)).replace(' ', "");
    assert!(said.contains("AcceptableclientcertificateCAnames\nCN=ca"), "{said}");
    server.join().unwrap();
}

#[test]
fn a_key_of_p521_fits_only_its_own_certificate() {
    let Some(tools) = Tools::with("openssl") else { return };
    ["leaf", "other"].iter().for_each(|name| tools.certificate(name, "P-521", ""));
    let fits = |key| Identity::from_pem(&tools.run("cat leaf.pem"), &tools.run(key)).is_ok();
    assert!(fits("openssl ec -in leaf.key") && !fits("cat other.key"));
}

#[test]
fn a_key_store_of_keytool_is_taken_after_the_command_in_the_error() {
    let Some(tools) = Tools::with("openssl").and(Tools::with("keytool")) else { return };
    for curve in ["secp256r1", "secp521r1"] {
        let options =
            format!("-keyalg EC -groupname {curve} -dname CN=a -storepass secret -keystore {curve}");
        let store = tools.run(&format!("keytool -genkeypair {options} >&2; cat {curve}"));
        let error = Identity::from_pem(&store, &store).unwrap_err().to_string();
        let command =
            error.rsplit('`').nth(1).unwrap().replace("FILE", &format!("{curve} -passin pass:secret"));
        let both = tools.run(&format!("{command}; cat new.pem"));
        Identity::from_pem(&both, &both).unwrap();
    }
}

/// The two numbers of a signature in DER, each with this many bytes.
fn without_der(signature: &[u8], bytes: usize) -> Vec<u8> {
    let (mut rest, mut both) = (&signature[if signature[1] == 0x81 { 3 } else { 2 }..], Vec::new());
    while let [2, length, after @ ..] = rest {
        let number;
        (number, rest) = after.split_at(usize::from(*length));
        both.extend(&[&vec![0; bytes], number].concat()[number.len()..]);
    }
    both
}

#[test]
fn tokens_that_openssl_signs_are_taken_with_each_algorithm_of_their_key() {
    let Some(tools) = Tools::with("openssl") else { return };
    let expected = Expected { issuer: "i".into(), audience: "a".into(), ..Expected::default() };
    let claims = BASE64.encode(json!({"iss": "i", "aud": "a", "sub": "u", "exp": 9}).to_string());
    for (key, bytes, algorithms) in [
        ("rsa:2048", 0, "RS256 RS384 RS512 PS256 PS384 PS512"),
        ("P-256", 32, "ES256"),
        ("P-384", 48, "ES384"),
        ("P-521", 66, "ES512"),
    ] {
        tools.certificate("issuer", key, "");
        let public = tools.run("openssl pkey -in issuer.key -pubout -outform DER");
        // Counts from the end of the public key. The modulus keeps its sign byte, as some issuers write it.
        let part = |from: usize, to: usize| BASE64.encode(&public[public.len() - from..public.len() - to]);
        let jwk = match bytes {
            0 => json!({"kty": "RSA", "n": part(262, 5), "e": "AQAB"}),
            _ => json!({"kty": "EC", "crv": key, "x": part(2 * bytes, bytes), "y": part(bytes, 0)}),
        };
        for algorithm in algorithms.split(' ') {
            let signed = format!("{}.{claims}", BASE64.encode(json!({"alg": algorithm}).to_string()));
            let padding = if algorithm.starts_with('P') {
                "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:-1"
            } else {
                ""
            };
            let signature = tools.run(&format!(
                "printf {signed} | openssl dgst -sha{} -sign issuer.key {padding}",
                &algorithm[2..]
            ));
            let mut signature = if bytes == 0 { signature } else { without_der(&signature, bytes) };
            let verify = |field: (&str, &str), signature: &[u8]| {
                let mut jwk = jwk.clone();
                jwk[field.0] = field.1.into();
                let keys = KeySet::read(json!({"keys": [jwk]}).to_string().as_bytes()).unwrap();
                keys.verify(&format!("{signed}.{}", BASE64.encode(signature)), &expected, 0).err()
            };
            assert_eq!(verify(("alg", algorithm), &signature), None, "{algorithm}");
            assert_eq!(verify(("alg", "RSA-OAEP"), &signature), Some(WRONG_SIGNATURE));
            assert_eq!(verify(("crv", "secp256k1"), &signature), (bytes > 0).then_some(WRONG_SIGNATURE));
            signature[9] ^= 1;
            assert_eq!(verify(("use", "sig"), &signature), Some(WRONG_SIGNATURE), "{algorithm}");
        }
    }
}
