//! Certificates with intermediates.

use std::ops::Range;

use rcgen::{CertificateParams, ExtendedKeyUsagePurpose as Usage, Issuer, KeyPair};
use ringlog_credentials::Authority;
use ringlog_fuzz::Target;
use ringlog_security::tls::chain::{Link, authorities, chain};
use ringlog_security::tls::{Acceptor, Authorities, Connector};

use crate::tls::identity;

const ALWAYS: Range<i32> = 1970..4000;
const HOST: &[&str] = &["localhost"];

fn read(pem: &str) -> Authorities {
    Authorities::from_pem(pem.as_bytes()).unwrap()
}

/// Whether a port accepts the certificate from the side that connects. A node that connects must agree.
fn accepts(port: &Authorities, pem: &str) -> bool {
    let (elsewhere, shown) = (Authority::new("elsewhere"), identity(pem));
    let own = identity(&elsewhere.issue("own", HOST));
    let connector = Connector::new(&read(&elsewhere.pem()), Some(&shown));
    let accepted = [true, false]
        .map(|is_required| connector.try_with(&Acceptor::new(&own, Some((port, is_required)))).is_ok());
    let is_reached = Connector::for_nodes(port, &own).try_with(&Acceptor::new(&shown, None)).is_ok();
    assert_eq!(accepted, [is_reached; 2]);
    is_reached
}

#[test]
pub fn no_certificate_is_valid_on_both_ports() {
    let [root, apps, team, nodes] = ["root", "apps", "team", "nodes"].map(Authority::new);
    let links = [
        apps.signed_by(&root, ALWAYS),
        team.signed_by(&apps, ALWAYS),
        nodes.signed_by(&root, ALWAYS),
        apps.signed_by(&root, 1971..3999),
    ];
    // The files of the clients' port and of the nodes' port. In the last pair, `apps` is cross-signed.
    let (root_pem, apps_pem) = (root.pem(), apps.pem());
    let files =
        [(&links[0], &root_pem), (&root_pem, &links[2]), (&links[0], &links[2]), (&apps_pem, &root_pem)];
    for (case, (for_clients, for_nodes)) in files.into_iter().enumerate() {
        let (for_clients, for_nodes) = (read(for_clients), read(for_nodes));
        let ports = [for_clients.apart_from([&for_nodes]), for_nodes.apart_from([&for_clients])];
        for (issuer, own_port) in [(&apps, 0), (&team, 0), (&nodes, 1)] {
            let leaf = issuer.issue("leaf", HOST);
            assert!(accepts(&ports[own_port], &(leaf.clone() + &links.concat() + &root_pem)), "{case}");
            for chosen in 0..1 << links.len() {
                let sent = links.iter().enumerate().filter(|(at, _)| chosen >> at & 1 == 1);
                let pem = sent.fold(leaf.clone(), |pem, (_, link)| pem + link);
                assert!(!accepts(&ports[1 - own_port], &pem), "{case}, {chosen:b}");
            }
        }
    }
}

#[test]
fn a_certificate_that_shows_a_way_to_both_ports_is_refused() {
    let [clients, nodes, both] = ["clients", "nodes", "both"].map(Authority::new);
    let pem = both.issue("a", HOST) + &both.signed_by(&clients, ALWAYS) + &both.signed_by(&nodes, ALWAYS);
    assert!(accepts(&read(&nodes.pem()), &pem));
    assert!(!accepts(&read(&nodes.pem()).apart_from([&read(&clients.pem())]), &pem));
}

#[test]
fn a_certificate_for_servers_from_the_ca_of_the_clients_is_no_node() {
    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    let [root, apps, mut own] = ["root", "apps", "leaf"].map(|name| {
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        (params.clone(), KeyPair::generate().unwrap())
    });
    let sign = |(params, key): &(CertificateParams, KeyPair), (ca, ca_key): &(CertificateParams, KeyPair)| {
        params.signed_by(key, &Issuer::from_params(ca, ca_key)).unwrap().pem()
    };

    (own.0.is_ca, own.0.extended_key_usages) = (rcgen::IsCa::NoCa, vec![Usage::ServerAuth]);
    let shown = identity(&(sign(&own, &apps) + &sign(&apps, &root) + &own.1.serialize_pem()));
    let reaches =
        |port: &Authorities| Connector::for_nodes(port, &shown).try_with(&Acceptor::new(&shown, None));
    let for_nodes = read(&sign(&root, &root));
    assert!(reaches(&for_nodes).is_ok());
    assert!(reaches(&for_nodes.apart_from([&read(&sign(&apps, &root))])).is_err());
}

#[test]
fn a_ca_with_the_name_of_one_of_the_other_port_is_another_one() {
    let [root, apps, nodes] = ["root", "ca", "ca"].map(Authority::new);
    let for_nodes = read(&root.pem()).apart_from([&read(&apps.pem())]);
    assert!(accepts(&for_nodes, &(nodes.issue("a", HOST) + &nodes.signed_by(&root, ALWAYS))));
}

#[test]
fn an_issuer_with_the_same_name_is_told_apart_by_its_key() {
    let mut params = CertificateParams::default();
    (params.is_ca, params.use_authority_key_identifier_extension) = (rcgen::IsCa::ExplicitNoCa, true);
    let keys = [(); 3].map(|()| KeyPair::generate().unwrap());
    let [old, new] = [0, 1].map(|at| Link::read(params.self_signed(&keys[at]).unwrap().der()).unwrap());
    let leaf = params.signed_by(&keys[2], &Issuer::from_params(&params, &keys[1])).unwrap();
    let leaf = Link::read(leaf.der()).unwrap();
    assert!(leaf.is_issued_by(&new) && !leaf.is_issued_by(&old));
}

#[test]
fn the_extended_key_usage_says_whether_a_certificate_is_for_servers() {
    for (usage, expected) in [(Usage::ServerAuth, true), (Usage::Any, true), (Usage::ClientAuth, false)] {
        let mut params = CertificateParams::default();
        params.extended_key_usages = vec![usage];
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        assert_eq!(Link::read(certificate.der()).unwrap().is_for_servers, expected);
    }
}

#[test]
fn a_chain_has_the_issuers_that_a_client_would_choose() {
    let [root, middle, other] = ["root", "middle", "other"].map(Authority::new);
    let [old, present, future] =
        [1970..2000, 1990..3000, 2900..3500].map(|years| middle.signed_by(&root, years));
    let unused = other.signed_by(&root, 1970..1980);
    let own = identity(&[middle.issue("a", HOST), root.pem(), old, unused, present, future].concat());
    let years = |links: Vec<Link>| -> Vec<i64> {
        links.iter().map(|link| 1970 + (link.validity_ms.end() + 10_000_000_000) / 31_556_952_000).collect()
    };
    assert_eq!(years(chain(own.certificates(), 1_700_000_000_000)), [4000, 3000, 4096]);
    assert_eq!(years(authorities(own.certificates().skip(1))), [4096, 1980, 3500]);
}

#[test]
fn fuzz_chains() {
    let own = identity(&Authority::new("ca").issue("a", HOST));
    let target = Target::new("chain").seeds([own.certificate()]).rounds(3_000);
    target.run(|der| chain([der; 2].into_iter(), 0).first().map(drop).ok_or(String::new()));
}
