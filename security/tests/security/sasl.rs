//! The SASL mechanisms.

use std::collections::BTreeSet;

use ringlog_credentials::Authority;
use ringlog_fuzz::Target;
use ringlog_security::sasl::credential::{Credential, Hash, Secret, read_secret};
use ringlog_security::sasl::jwt::{Expected, KeySet};
use ringlog_security::sasl::scram::{Client, Server};
use ringlog_security::sasl::single::{bearer, read_bearer, read_plain};
use serde_json::{Value, json};

/// A broker that waits for the proof, the proof, and the answer that the client expects.
fn exchange(hash: Hash, credential: &Credential, password: &str) -> (Server, String, String) {
    let client = Client::new(hash, "a=2C,b");
    let (server, challenge) = Server::begin(hash, client.first().as_bytes(), |_| credential.clone()).unwrap();
    assert_eq!(server.user, "a=2C,b");
    let (proof, answer) = client.prove(challenge.as_bytes(), password.as_bytes()).unwrap();
    (server, proof, answer)
}

#[test]
fn a_replaced_password_is_valid_until_its_time() {
    for hash in Hash::ALL {
        let old = Credential::new(hash, b"old");
        let mut new = old.with_password(hash, b"new");
        new.keep_old(&old, 10);
        for (password, now_ms, is_valid) in
            [("new", 10, true), ("old", 9, true), ("old", 10, false), ("", 0, false)]
        {
            let (server, proof, answer) = exchange(hash, &new, password);
            assert_eq!(server.finish(proof.as_bytes(), now_ms).ok(), is_valid.then_some(answer));
            assert_eq!(new.has_password(hash, password.as_bytes(), now_ms), is_valid);
            let (later, ..) = exchange(hash, &new, password);
            assert!(later.finish(proof.as_bytes(), now_ms).is_err(), "a proof counts once");
        }
    }
}

#[test]
pub fn an_unknown_user_looks_like_a_known_one() {
    let (unknown, known) = (
        |name| Credential::of_unknown(Hash::Sha256, name, b"s", |_| None),
        Credential::new(Hash::Sha256, b"p"),
    );
    assert_eq!(unknown("a"), unknown("a"));
    assert_ne!(unknown("a"), unknown("b"));
    assert_eq!((unknown("a").salt.0.len(), unknown("a").rounds), (known.salt.0.len(), known.rounds));
    let (server, proof, _) = exchange(Hash::Sha256, &unknown("a"), "");
    assert!(server.finish(proof.as_bytes(), 0).is_err());
}

#[test]
fn an_unknown_user_has_the_rounds_and_the_form_of_salt_of_a_user_of_any_tool() {
    let of_java = ["1d8k0x3n5q7w9e2r4t6y8u0i1o", "d8k0x3n5q7w9e2r4t6y8u0i1o"].map(str::as_bytes);
    let known = [of_java[0], of_java[1], &[200; 26], &[200; 25], &[b'1'; 20]]
        .map(|salt| Credential::from_salted(Hash::Sha256, b"", salt, 5000 + salt.len() as u32));
    let form = |one: &Credential| {
        let is_text = one.salt.0.len() > 20 && one.salt.0.iter().all(u8::is_ascii_alphanumeric);
        (
            one.rounds,
            one.salt.0.len(),
            is_text,
            is_text && one.salt.0.len() == 26 && one.salt.0[..] < b"1o"[..],
        )
    };
    let unknown =
        |name: u32| Credential::of_unknown(Hash::Sha256, &name.to_string(), b"s", |at| known.get(at % 5));
    let forms = BTreeSet::from_iter((0..200).map(|name| form(&unknown(name))));
    assert_eq!(forms, known.iter().map(form).collect());
    assert_eq!(BTreeSet::from_iter((0..200).map(|name| unknown(name).salt.0)).len(), 200);
}

#[test]
fn salts_have_all_the_letters_that_those_of_java_have() {
    let of_java = Credential::from_salted(Hash::Sha256, b"", b"1d8k0x3n5q7w9e2r4t6y8u0i1o", 4096);
    let salts = (0..1000)
        .map(|name| Credential::of_unknown(Hash::Sha256, &name.to_string(), b"s", |_| Some(&of_java)).salt.0);
    let salts = Vec::from_iter(salts);
    let letters_at = |at: usize| BTreeSet::from_iter(salts.iter().map(|salt| salt[at])).len();
    assert_eq!([0, 1, 2, 25].map(letters_at), [1, 24, 36, 36]);
}

#[test]
fn a_proof_for_another_header_is_refused() {
    let (client, credential) = (Client::new(Hash::Sha256, "a"), Credential::new(Hash::Sha256, b"p"));
    for (header, is_valid) in [("n,,", true), ("y,,", false), ("n,a=a,", false)] {
        let first = client.first().replacen("n,,", header, 1);
        let (server, challenge) =
            Server::begin(Hash::Sha256, first.as_bytes(), |_| credential.clone()).unwrap();
        let (proof, _) = client.prove(challenge.as_bytes(), b"p").unwrap();
        assert_eq!(server.finish(proof.as_bytes(), 0).is_ok(), is_valid, "{header}");
    }
}

#[test]
fn a_secret_is_one_line_and_is_never_printed() {
    assert_eq!(read_secret("\u{feff}a b\r\n".as_bytes()), Ok("a b"));
    assert_eq!(read_secret(b"a\nb"), Err("it has more than one line"));
    assert_eq!(format!("{:?}", Secret(b"a".to_vec())), "[secret]");
}

#[test]
fn what_the_mechanisms_do_not_have_is_refused() {
    for first in [
        "p=tls-unique,,n=a,r=1",
        "n,a=b,n=a,r=1",
        "n,,m=x,n=a,r=1",
        "n,,n=a\0,r=1",
        "n,,n=a,r=1,tokenauth=true",
    ] {
        assert!(Server::begin(Hash::Sha256, first.as_bytes(), |_| unreachable!()).is_err(), "{first}");
    }
    assert_eq!(read_plain(b"a\0a\0p"), Ok(("a", &b"p"[..])));
    for message in ["b\0a\0p", "\0\0p", "\0a\0", "\0a\0p\0", "a"] {
        assert!(read_plain(message.as_bytes()).is_err(), "{message:?}");
    }
}

fn issuer() -> (Authority, Expected, Value) {
    let expected = Expected {
        issuer: "i".into(),
        audience: "a".into(),
        groups_claim: Some("groups".into()),
        ..Expected::default()
    };
    (
        Authority::new("i"),
        expected,
        json!({"iss": "i", "aud": ["b", "a"], "sub": "u", "exp": 160, "groups": ["h", "g"]}),
    )
}

#[test]
pub fn only_a_valid_token_of_the_issuer_is_taken() {
    let (issuer, expected, claims) = issuer();
    let keys = KeySet::read(issuer.key_set().as_bytes()).unwrap();
    let verify = |token: String| keys.verify(&token, &expected, 100_000);
    let found = verify(issuer.token("EdDSA", &claims)).unwrap();
    assert_eq!((&*found.user, found.groups, found.valid_ms), ("u", vec!["g".into(), "h".into()], 60_000));
    assert!(
        verify(issuer.token("none", &claims)).is_err() && verify(issuer.token("HS256", &claims)).is_err()
    );
    assert!(verify(Authority::new("i").token("EdDSA", &claims)).is_err());
    for (name, value) in [
        ("iss", json!("j")),
        ("aud", json!("b")),
        ("sub", json!("")),
        ("exp", json!(70)),
        ("exp", json!(-1e300)),
        ("exp", json!(null)),
        ("nbf", json!(131)),
        ("aud", json!(null)),
        ("typ", json!("ID")),
        ("typ", json!("Refresh")),
        ("typ", json!("Offline")),
        ("token_use", json!("id")),
        ("at_hash", json!("a")),
        ("c_hash", json!("a")),
        ("cnf", json!({"jkt": "a"})),
        ("cnf", json!({"x5t#S256": "short"})),
        ("events", json!({"http://schemas.openid.net/event/backchannel-logout": {}})),
    ] {
        let mut claims = claims.clone();
        claims[name] = value;
        assert!(verify(issuer.token("EdDSA", &claims)).is_err(), "{claims}");
    }
}

#[test]
fn groups_are_found_in_the_forms_of_usual_issuers() {
    let (issuer, expected, _) = issuer();
    let keys = KeySet::read(issuer.key_set().as_bytes()).unwrap();
    for (name, mut claims, groups, has_unknown) in [
        ("realm_access.roles", json!({"realm_access": {"roles": ["b", "a"]}}), "a,b", false),
        ("kubernetes.io.namespace", json!({"kubernetes.io": {"namespace": "shop"}}), "shop", false),
        ("https://example.com/groups", json!({"https://example.com/groups": ["a"]}), "a", false),
        ("scope", json!({"scope": "write  read"}), "read,write", false),
        ("groups", json!({"groups": "Domain Users"}), "Domain Users", false),
        ("groups", json!({"groups": null}), "", false),
        ("groups", json!({"_claim_names": {"groups": "src1"}}), "", true),
        ("groups", json!({"hasgroups": true}), "", true),
        ("roles", json!({"hasgroups": true, "events": {"seen": 1}}), "", false),
        ("roles", json!({"roles": ["a"], "_claim_names": {"groups": "src1"}}), "a", false),
        ("groups", json!({"groups": ["a", {"id": "b"}]}), "a", true),
    ] {
        (claims["iss"], claims["aud"], claims["sub"], claims["exp"]) =
            ("i".into(), "a".into(), "u".into(), 9.into());
        let expected = Expected { groups_claim: Some(name.into()), ..expected.clone() };
        let found = keys.verify(&issuer.token("EdDSA", &claims), &expected, 0).unwrap();
        assert_eq!((&*found.groups.join(","), found.has_unknown_groups), (groups, has_unknown), "{claims}");
    }
}

#[test]
fn the_user_and_the_audience_are_found_in_the_forms_of_usual_issuers() {
    let (issuer, expected, _) = issuer();
    let keys = KeySet::read(issuer.key_set().as_bytes()).unwrap();
    let of_kubernetes = json!({"aud": ["a"], "kubernetes.io": {"serviceaccount": {"name": "shop"}}});
    for (names, audience, mut claims, user) in [
        (
            "preferred_username,azp",
            "azp",
            json!({"azp": "a", "preferred_username": "bob", "typ": "Bearer"}),
            Some("bob"),
        ),
        ("upn,appid", "aud", json!({"aud": "a", "upn": "", "appid": "7c1f", "idtyp": "app"}), Some("7c1f")),
        ("kubernetes.io.serviceaccount.name", "aud", of_kubernetes, Some("shop")),
        (
            "email",
            "aud",
            json!({"aud": "a", "email": "b@example.com", "at_hash": "x"}),
            Some("b@example.com"),
        ),
        ("email", "aud", json!({"aud": "a", "sub": "bob"}), None),
        ("sub", "client_id", json!({"aud": "a", "client_id": "b", "sub": "bob"}), None),
    ] {
        (claims["iss"], claims["exp"]) = ("i".into(), 9.into());
        let (user_claims, audience_claim) =
            (names.split(',').map(str::to_owned).collect(), Some(audience.into()));
        let expected = Expected { user_claims, audience_claim, takes_id_tokens: true, ..expected.clone() };
        let found = keys.verify(&issuer.token("EdDSA", &claims), &expected, 0);
        assert_eq!(found.as_ref().ok().map(|found| &*found.user), user, "{claims}");
    }
}

#[test]
fn keys_that_are_not_understood_spoil_no_other() {
    let (issuer, expected, claims) = issuer();
    let others = r#"[5, {"kty": "RSA", "n": 1}, {"n": null, "alg": "EdDSA", "#;
    let keys = KeySet::read(issuer.key_set().replace("[{", others).as_bytes()).unwrap();
    let verify = |algorithm| keys.verify(&issuer.token(algorithm, &claims), &expected, 0);
    assert!(verify("EdDSA").is_ok() && verify("Ed25519").is_ok());
    assert!(verify("ES256K").unwrap_err().0.contains("not supported"));
}

#[test]
fn a_key_for_encryption_or_a_shared_secret_checks_no_token() {
    let keys = Authority::new("i").key_set();
    assert_eq!(
        [keys.as_bytes(), br#"{"keys":[]}"#].map(|set| KeySet::read_or_empty(set).unwrap().is_empty()),
        [false, true]
    );
    for other in [keys.replace("[{", r#"[{"use": "enc", "#), keys.replace("OKP", "oct")] {
        assert!(KeySet::read(other.as_bytes()).is_err(), "{other}");
    }
}

#[test]
fn fuzz_logins() {
    let (hash, (issuer, expected, claims)) = (Hash::Sha256, issuer());
    let (credential, client) = (Credential::new(hash, b"p"), Client::new(hash, "u"));
    let begin = |first: &[u8]| Server::begin(hash, first, |_| credential.clone());
    Target::new("scram-first")
        .seeds([client.first()])
        .run(|first| Ok(begin(first).map(drop).map_err(|why| why.0)?));
    let challenge = Target::new("scram-challenge").seeds([begin(client.first().as_bytes()).unwrap().1]);
    challenge
        .rounds(1_000)
        .run(|challenge| Ok(client.prove(challenge, b"p").map(drop).map_err(|why| why.0)?));
    let (server, proof, _) = exchange(hash, &credential, "p");
    Target::new("scram-proof").seeds([proof.clone()]).run(|last| {
        server.finish(last, 0).map_err(|why| why.0)?;
        assert_eq!(last, proof.as_bytes());
        Ok(())
    });
    Target::new("plain")
        .seeds(["u\0u\0p"])
        .run(|message| Ok(read_plain(message).map(drop).map_err(|why| why.0)?));
    let (keys, valid) = (KeySet::read(issuer.key_set().as_bytes()).unwrap(), issuer.token("EdDSA", &claims));
    Target::new("bearer").seeds([bearer(&valid)]).run(|message| {
        let (token, _) = read_bearer(message).map_err(|why| why.0)?;
        keys.verify(token, &expected, 0).map_err(|why| why.0)?;
        assert_eq!(token.trim_end_matches('='), valid);
        Ok(())
    });
}

#[test]
fn fuzz_key_sets() {
    let (issuer, expected, claims) = issuer();
    let token = issuer.token("EdDSA", &claims);
    Target::new("jwks")
        .seeds([issuer.key_set()])
        .rounds(2_000)
        .run(|file| Ok(KeySet::read(file)?.verify(&token, &expected, 0).map(drop).map_err(|why| why.0)?));
}
