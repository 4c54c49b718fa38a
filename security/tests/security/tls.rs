//! Handshakes, records and the names in certificates.

use bytes::Bytes;
use ringlog_credentials::{Authority, Flaw};
use ringlog_fuzz::{Random, Target, mutate};
use ringlog_security::tls::certificate::subject;
use ringlog_security::tls::names::NameRules;
use ringlog_security::tls::{Acceptor, Authorities, Connector, Identity, Session, TlsError, begins_with_tls};

pub fn identity(pem: &str) -> Identity {
    Identity::from_pem(pem.as_bytes(), pem.as_bytes()).unwrap()
}

fn trusted(authority: &Authority) -> Authorities {
    Authorities::from_pem(authority.pem().as_bytes()).unwrap()
}

fn connect(connector: &Connector, acceptor: &Acceptor) -> Result<(Session, Session), TlsError> {
    let (mut client, mut server) = (connector.connect("broker")?, acceptor.accept());
    while client.is_handshaking() || server.is_handshaking() {
        server.decrypt(&client.take_output(), |_| unreachable!())?;
        client.decrypt(&server.take_output(), |_| unreachable!())?;
    }
    Ok((client, server))
}

#[test]
fn a_certificate_must_be_valid_trusted_and_for_the_host() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let good = identity(&ours.issue("a", &["broker"]));
    let wrong = [
        (other.issue("a", &["broker"]), "trusted authority"),
        (ours.issue_until("a", &["broker"], 2000), "expired"),
        (ours.issue("a", &["elsewhere"]), "elsewhere"),
    ];
    let mutual = Acceptor::new(&good, Some((&trusted(&ours), true)));
    for (pem, words) in wrong {
        let server = Acceptor::new(&identity(&pem), None);
        let error = connect(&Connector::new(&trusted(&ours), None), &server).unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
        let is_node = words == "elsewhere";
        assert_eq!(connect(&Connector::for_nodes(&trusted(&ours), &good), &server).is_ok(), is_node);
        assert_eq!(
            connect(&Connector::for_nodes(&trusted(&ours), &identity(&pem)), &mutual).is_ok(),
            is_node
        );
    }
    assert!(connect(&Connector::new(&trusted(&ours), None), &mutual).is_err());
}

/// The errors of the server and of the client, when the server refuses this certificate.
fn refusals(server: &Authority, shown: Option<&str>) -> [String; 2] {
    let acceptor = Acceptor::new(&identity(&server.issue("a", &["broker"])), Some((&trusted(server), true)));
    let connector = Connector::new(&trusted(server), shown.map(identity).as_ref());
    let (mut client, mut server) = (connector.connect("broker").unwrap(), acceptor.accept());
    server.decrypt(&client.take_output(), |_| ()).unwrap();
    client.decrypt(&server.take_output(), |_| ()).unwrap();
    let refusal = server.decrypt(&client.take_output(), |_| ()).unwrap_err();
    assert!(!refusal.is_retryable());
    [refusal, client.decrypt(&server.take_output(), |_| ()).unwrap_err()].map(|error| error.to_string())
}

#[test]
fn both_sides_say_why_a_certificate_is_refused() {
    let [ours, middle] = ["ours", "middle"].map(Authority::new);
    let below = |flaw| middle.issue("a", &["a"]) + &middle.with_flaw(&ours, flaw);
    let (mut of_ca, key) = (rcgen::CertificateParams::default(), rcgen::KeyPair::generate().unwrap());
    of_ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    for (shown, of_server, of_client) in [
        (None, "it has no certificate", "it wants a client certificate"),
        (Some(middle.issue("a", &[])), "trusted authority", "does not trust the authority"),
        (Some(ours.issue_until("a", &[], 2000)), "has expired", "this side's certificate has expired"),
        (Some(ours.issue_for("a", &[], 3000..3001)), "is not valid yet", "this side's certificate"),
        (Some(below(Flaw::NoCa)), "(CA:FALSE)", "refuses this side's certificate"),
        (Some(below(Flaw::OtherNames)), "name constraints", "refuses this side's certificate"),
        (Some(of_ca.self_signed(&key).unwrap().pem() + &key.serialize_pem()), "(CA:TRUE)", "refuses"),
    ] {
        let [server, client] = refusals(&ours, shown.as_deref());
        assert!(server.contains(of_server) && client.contains(of_client), "{server}; {client}");
    }
    let own = identity(&(middle.issue("a", &["broker"]) + &middle.with_flaw(&ours, Flaw::OnlyClients)));
    let error = connect(&Connector::new(&trusted(&ours), None), &Acceptor::new(&own, None)).unwrap_err();
    assert!(error.to_string().starts_with("its certificate is invalid: "), "{error}");
    let error = Acceptor::new(&own, None).accept().decrypt(b"GET / HTTP/1.1", |_| ()).unwrap_err();
    assert_eq!(error.to_string(), "it sends bytes that are not TLS");
}

#[test]
fn files_are_read_as_editors_save_them_and_a_key_must_fit() {
    let (one, other) = (Authority::new("ca").issue("a", &[]), Authority::new("ca").issue("a", &[]));
    identity(&format!("\u{feff}{}", one.replace('\n', " \r\n  ")));
    assert!(Identity::from_pem(one.as_bytes(), other.as_bytes()).unwrap_err().to_string().contains("belong"));
}

#[test]
fn files_that_were_joined_without_a_line_feed_have_all_their_certificates() {
    let joined = ["one", "other"].map(|name| Authority::new(name).pem().trim_end().to_owned()).concat();
    assert_eq!(Authorities::from_pem(joined.as_bytes()).unwrap().certificates().count(), 2);
}

#[test]
fn fuzz_tls_records() {
    let (authority, random) = (Authority::new("ca"), &mut Random::new(1));
    let acceptor = Acceptor::new(&identity(&authority.issue("a", &["broker"])), None);
    let connector = Connector::new(&trusted(&authority), None);
    for round in 0..200 {
        let (mut client, mut server) = connect(&connector, &acceptor).unwrap();
        let mut pieces: Vec<Bytes> = [0, 7, 20_000, 1, 300].map(|length| random.bytes(length).into()).into();
        let (sent, mut records, mut received) = (pieces.concat(), Vec::new(), Vec::new());
        while !pieces.is_empty() {
            records.push(client.encrypt(&mut pieces, 1 + random.below(20_000)));
        }
        let last = records.len() - 1;
        match round % 4 {
            1 => records.swap(0, last),
            2 => records.insert(1, records[0].clone()),
            _ => {}
        }
        let mut bytes = records.concat();
        if round % 4 == 3 {
            mutate(random, &mut bytes, &records[last]);
        }
        let mut parts = bytes.chunks(1 + random.below(3_000));
        let read = parts.try_for_each(|part| server.decrypt(part, |plain| received.extend_from_slice(plain)));
        assert!(sent.starts_with(&received), "round {round}");
        assert!(
            round % 4 > 0 || read.is_ok() && sent == received && !server.is_within_record(),
            "round {round}"
        );
    }
    let hello = connector.connect("broker").unwrap().take_output();
    assert!(begins_with_tls(&hello));
    let target = Target::new("tls-hello").seeds([hello]).rounds(2_000).allowing(256 << 10, 64);
    target
        .run(|hello| acceptor.accept().decrypt(hello, |_| unreachable!()).map_err(|error| error.to_string()));
}

#[test]
fn a_subject_becomes_a_user_as_in_kafka() {
    let of = |name| subject(identity(&Authority::new("ca").issue(name, &[])).certificate()).unwrap();
    assert_eq!(of(" a,OU=b "), r"CN=\ a\,OU\=b\ ");
    let rules: NameRules =
        r"RULE:^CN=(.*?),OU=Apps.*$/$1_app/L, RULE:CN=(a\/b)/$1/U, DEFAULT".parse().unwrap();
    let users =
        ["CN=Shop,OU=Apps,O=x", "CN=a/b", "CN=a/b,O=x"].map(|subject| rules.user_of(subject).unwrap());
    assert_eq!(users, ["shop_app", "A/B", "CN=a/b,O=x"]);
    for wrong in ["", "RULE:a/b", "RULE:(?=a)/b/", "DEFAULT,x"] {
        assert!(wrong.parse::<NameRules>().is_err(), "{wrong}");
    }
}

#[test]
fn fuzz_subjects() {
    let own = identity(&Authority::new("ca").issue("a,b", &["c"]));
    Target::new("subject")
        .seeds([own.certificate()])
        .rounds(5_000)
        .run(|der| subject(der).map(drop).ok_or(String::new()));
}

#[test]
fn fuzz_name_rules() {
    let seeds = [r"RULE:^CN=(.*?),OU=Apps.*$/$1_app/L, RULE:CN=(a\/b)/$1/U, DEFAULT"];
    // The crate `regex` limits a compiled pattern to 10 MiB.
    Target::new("name-rules").seeds(seeds).rounds(300).allowing(64 << 20, 64).run(|text| {
        let rules: NameRules = String::from_utf8_lossy(text).parse()?;
        rules.user_of("CN=Shop,OU=Apps,O=x").map(drop).ok_or(String::new())
    });
}
