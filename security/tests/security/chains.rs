//! Certificates with intermediates.

use std::ops::Range;

use ringlog_fuzz::Target;
use ringlog_security::testing::Authority;
use ringlog_security::tls::chain::{authorities, chain};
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
    // The files of the clients' port and of the nodes' port. With the last, `apps` is cross-signed.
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
fn a_chain_has_the_issuers_that_a_client_would_choose() {
    let [root, middle, other] = ["root", "middle", "other"].map(Authority::new);
    let [old, present, future] =
        [1970..2000, 1990..3000, 2900..3500].map(|years| middle.signed_by(&root, years));
    let unused = other.signed_by(&root, 1970..1980);
    let own = identity(&[middle.issue("a", HOST), root.pem(), old, unused, present, future].concat());
    let years = |links: Vec<ringlog_security::tls::chain::Link>| -> Vec<i64> {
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
