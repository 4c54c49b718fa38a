//! Certificates with chains, and their renewals.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ringlog_broker::config::{BrokerConfig, SecurityConfig};
use ringlog_broker::limits::SECRETS_READ_EVERY;
use ringlog_broker_base::security::node::NodeSecurity;
use ringlog_credentials::{Authority, Flaw};
use ringlog_reactor::{fs, sleep, spawn, wall_clock_ms};
use ringlog_security::tls::{Acceptor, Authorities, Connector, Identity};

use super::simulate;

const ALWAYS: Range<i32> = 1970..4000;
const HOST: &[&str] = &["localhost"];
const YEAR_MS: i64 = 31_556_952_000;

/// The files `broker`, `clients`, `node` and `nodes`, and a node that reads them.
struct Node(Arc<NodeSecurity>);

impl Node {
    async fn start(texts: [&str; 4]) -> Result<Node, String> {
        let names = ["/broker", "/clients", "/node", "/nodes"];
        for (name, text) in names.into_iter().zip(texts) {
            fs::replace(name, text.as_bytes()).await.unwrap();
        }
        let [tls_cert, tls_ca, peer_cert, peer_ca] = names.map(|name| Some(name.into()));
        let security = SecurityConfig { tls_cert, tls_ca, peer_cert, peer_ca, ..SecurityConfig::default() };
        let config =
            BrokerConfig { security, advertise: Some("localhost:1".into()), ..crate::config() }.into();
        let (node, files) = NodeSecurity::load(&config).await.map_err(|error| error.to_string())?;
        spawn(Arc::clone(&node).reload(files)).detach();
        Ok(Node(node))
    }

    async fn replace(&self, files: &[(&str, &str)]) {
        for (name, text) in files {
            fs::replace(name, text.as_bytes()).await.unwrap();
        }
        sleep(2 * SECRETS_READ_EVERY).await;
    }

    /// Whether a certificate is accepted from a client, from a node that connects, and from one that listens.
    fn accepts(&self, root: &Authority, pem: &str) -> [bool; 3] {
        let shown = Identity::from_pem(pem.as_bytes(), pem.as_bytes()).unwrap();
        let connector = Connector::new(&Authorities::from_pem(root.pem().as_bytes()).unwrap(), Some(&shown));
        let secrets = self.0.secrets();
        let (acceptor, dialer) = secrets.for_nodes.as_ref().unwrap();
        let as_client = connector.try_with(&secrets.acceptor(&self.0.config.all_listeners()[0]).unwrap());
        [as_client, connector.try_with(acceptor), dialer.try_with(&Acceptor::new(&shown, None))]
            .map(|outcome| outcome.is_ok())
    }

    /// The year in which the first certificate of a file expires.
    fn end_of(&self, file: &str) -> i64 {
        let secrets = self.0.secrets();
        let (_, validity_ms) = secrets.expirations().find(|(path, _)| *path == Path::new(file)).unwrap();
        1970 + (validity_ms.end() + YEAR_MS / 2) / YEAR_MS
    }

    fn warnings(&self) -> String {
        self.0.secrets().warnings(&self.0.config).join("\n")
    }
}

#[test]
fn a_certificate_of_a_client_is_no_node_after_any_reload() {
    const CLIENT: [bool; 3] = [true, false, false];
    const NODE: [bool; 3] = [false, true, true];
    simulate(&["certificate-for-both-ports"], async |_| {
        let [root, apps, next, nodes] = ["root", "apps", "next", "nodes"].map(Authority::new);
        let [apps_ca, next_ca, nodes_ca] = [&apps, &next, &nodes].map(|ca| ca.signed_by(&root, ALWAYS));
        let (shop, broker) = (apps.issue("shop", HOST) + &apps_ca, root.issue("broker", HOST));
        let (own, other) = (nodes.issue("node", HOST) + &nodes_ca, next.issue("other", HOST) + &next_ca);
        let refused = Node::start([&broker, &apps_ca, &shop, &root.pem()]).await.err().unwrap();
        assert!(refused.contains("CA of the other port"), "{refused}");
        let node = Node::start([&broker, &apps_ca, &own, &root.pem()]).await.unwrap();
        assert_eq!([&shop, &own].map(|pem| node.accepts(&root, pem)), [CLIENT, NODE]);
        assert!(node.warnings().contains("`CN=root` in --peer-ca has signed"), "{}", node.warnings());
        // Only the CAs for clients can be used.
        node.replace(&[("/clients", &next_ca), ("/node", ""), ("/broker", "")]).await;
        assert_eq!([&shop, &other, &own].map(|pem| node.accepts(&root, pem)), [[false; 3], CLIENT, NODE]);
        // The files do not overlap, but one of them does with the CAs that stay in use.
        node.replace(&[("/clients", &root.pem()), ("/nodes", &nodes_ca)]).await;
        assert_eq!([&other, &own].map(|pem| node.accepts(&root, pem)), [CLIENT, NODE]);
        node.replace(&[("/node", &own)]).await;
        assert_eq!([&shop, &other, &own].map(|pem| node.accepts(&root, pem)), [CLIENT, CLIENT, NODE]);
        assert_eq!(node.warnings(), "");
        // The chain of the node names its own CA.
        node.replace(&[("/clients", &apps_ca), ("/nodes", &own)]).await;
        assert_eq!([&shop, &other, &own].map(|pem| node.accepts(&root, pem)), [CLIENT, [false; 3], NODE]);
    });
}

#[test]
fn a_renewal_is_taken_only_when_clients_would_accept_it() {
    simulate(&[], async |simulation| {
        let [root, middle, nodes] = ["root", "middle", "nodes"].map(Authority::new);
        let next_year = 1972 + (wall_clock_ms() / YEAR_MS) as i32;
        let (ca, past) = (middle.signed_by(&root, 1970..3000), middle.signed_by(&root, 1970..1971));
        let (leaf, own) = (middle.issue("broker", HOST), nodes.issue_until("node", HOST, next_year));
        let node = Node::start([&(leaf.clone() + &ca), &root.pem(), &own, &nodes.pem()]).await.unwrap();
        assert_eq!((node.end_of("/broker"), node.warnings()), (3000, String::new()));
        let renewed = |host, years| middle.issue_for("broker", &[host], years);
        for wrong in [
            renewed(HOST[0], 1970..2900) + &past,
            renewed(HOST[0], 1970..2900) + &middle.signed_by(&root, 2800..3000),
            renewed(HOST[0], 1970..2900),
            renewed("elsewhere", 1970..2900) + &ca,
            renewed(HOST[0], next_year..2900) + &past + &ca,
        ] {
            node.replace(&[("/broker", &wrong), ("/node", &nodes.issue_for("node", HOST, 2800..2900))]).await;
            assert_eq!((node.end_of("/broker"), node.end_of("/node")), (3000, next_year.into()));
        }
        simulation.set_clock_skew(3 * YEAR_MS);
        node.replace(&[]).await;
        assert_eq!(node.end_of("/broker"), 2900);
        assert_eq!(node.warnings(), "the certificate in /node has expired; replace the file");
    });
}

#[test]
fn an_expired_certificate_stops_a_start_and_the_start_of_a_root_in_its_file_does_not_count() {
    simulate(&[], async |_| {
        let [root, nodes] = ["root", "nodes"].map(Authority::new);
        let (own, expired) = (nodes.issue("node", HOST), root.issue_until("broker", HOST, 1971));
        let refused = Node::start([&expired, &root.pem(), &own, &nodes.pem()]).await.err().unwrap();
        assert!(refused.contains("the certificate in /broker has expired"), "{refused}");
        let broker = root.issue("broker", HOST) + &root.signed_by(&root, 3000..3001);
        let node = Node::start([&broker, &root.pem(), &own, &nodes.pem()]).await.unwrap();
        assert!(!node.warnings().contains("/broker"), "{}", node.warnings());
        let broker = nodes.issue("broker", HOST) + &nodes.signed_by(&root, 3000..3001);
        let node = Node::start([&broker, &root.pem(), &own, &nodes.pem()]).await.unwrap();
        assert!(node.warnings().contains("`CN=nodes`, which is not valid yet"), "{}", node.warnings());
    });
}

#[test]
fn any_renewal_is_better_than_an_expired_certificate() {
    simulate(&[], async |simulation| {
        let [root, nodes] = ["root", "nodes"].map(Authority::new);
        let (broker, own) = (root.issue_until("broker", HOST, 2100), nodes.issue("node", HOST));
        let node = Node::start([&broker, &root.pem(), &own, &nodes.pem()]).await.unwrap();
        simulation.set_clock_skew(140 * YEAR_MS);
        node.replace(&[("/broker", &root.issue_until("broker", &["elsewhere"], 2900))]).await;
        assert_eq!(node.end_of("/broker"), 2900);
    });
}

#[test]
fn cas_for_clients_that_cannot_be_read_stop_a_start() {
    simulate(&[], async |_| {
        let [root, nodes] = ["root", "nodes"].map(Authority::new);
        let (broker, own) = (root.issue("broker", HOST), nodes.issue("node", HOST));
        let refused = Node::start([&broker, "half a file", &own, &nodes.pem()]).await.err().unwrap();
        assert!(refused.contains("/clients"), "{refused}");
    });
}

#[test]
fn the_end_of_an_intermediate_or_a_ca_is_found() {
    simulate(&[], async |simulation| {
        let [root, middle, apps, nodes] = ["root", "middle", "apps", "nodes"].map(Authority::new);
        let [middle_ca, apps_ca] = [&middle, &apps].map(|ca| ca.signed_by(&root, 1970..2100));
        let broker = middle.issue("broker", HOST) + &middle_ca;
        let own = middle.issue("node", HOST) + &middle.signed_by(&nodes, 1970..2100);
        let node = Node::start([&broker, &apps_ca, &own, &nodes.pem()]).await.unwrap();
        assert_eq!(["/broker", "/clients", "/node"].map(|file| node.end_of(file)), [2100; 3]);
        simulation.set_clock_skew(130 * YEAR_MS - wall_clock_ms() - YEAR_MS / 24);
        let warnings = node.warnings();
        for words in
            ["/broker depends on `CN=middle`, which", "/node depends on `CN=middle`, which", "/clients"]
        {
            assert!(warnings.contains(&format!("{words} expires within")), "{warnings}");
        }
    });
}

#[test]
fn a_chain_that_clients_refuse_is_found() {
    simulate(&[], async |_| {
        let [root, middle, next, nodes] = ["root", "middle", "next", "nodes"].map(Authority::new);
        let (good, own) = (middle.issue("broker", HOST), nodes.issue("node", HOST));
        let good = good + &middle.signed_by(&root, 1970..3000);
        let node = Node::start([&good, &root.pem(), &own, &nodes.pem()]).await.unwrap();
        let leaf = next.issue_until("broker", HOST, 2900);
        let flawed =
            [Flaw::NoCa, Flaw::OtherNames, Flaw::OnlyClients].map(|flaw| next.with_flaw(&root, flaw));
        let other_key = Authority::new("next").signed_by(&root, ALWAYS);
        for issuer in flawed.iter().chain([&other_key, &String::new()]) {
            node.replace(&[("/broker", &(leaf.clone() + issuer))]).await;
            assert_eq!(node.end_of("/broker"), 3000, "{issuer}");
        }
        // Clients trust `root` itself, so they do not need its expired cross-signature.
        let crossed = next.signed_by(&root, ALWAYS) + &root.signed_by(&Authority::new("old"), 1970..1971);
        node.replace(&[("/broker", &(leaf.clone() + &crossed))]).await;
        assert_eq!(node.end_of("/broker"), 1971);
        // The issuer is a new root, and the file shows it.
        node.replace(&[("/broker", &(leaf.clone() + &next.pem()))]).await;
        assert_eq!((node.end_of("/broker"), node.warnings()), (2900, String::new()));
        let node = Node::start([&(leaf + &flawed[0]), &root.pem(), &own, &nodes.pem()]).await.unwrap();
        assert!(node.warnings().contains("no authority (CA:FALSE)"), "{}", node.warnings());
    });
}

#[test]
fn a_root_that_may_have_cross_signed_clients_gets_a_warning_whose_advice_works() {
    simulate(&[], async |_| {
        let [root, second, apps, nodes] = ["root", "second", "apps", "nodes"].map(Authority::new);
        let (nodes_ca, shop) = (nodes.signed_by(&root, ALWAYS), apps.issue("shop", HOST));
        let (broker, own) = (root.issue("broker", HOST), nodes.issue("node", HOST) + &nodes_ca);
        let chains = [&second, &root].map(|ca| shop.clone() + &apps.signed_by(ca, ALWAYS));
        let node = Node::start([&broker, &second.pem(), &own, &root.pem()]).await.unwrap();
        assert!(node.warnings().contains("--peer-ca has a CA above `CN=nodes`"), "{}", node.warnings());
        node.replace(&[("/nodes", &nodes_ca)]).await;
        assert_eq!(node.warnings(), "");
        assert_eq!(chains.map(|pem| node.accepts(&root, &pem)), [[true, false, false], [false; 3]]);
    });
}

#[test]
fn each_refused_change_is_logged_once() {
    simulate(&[], async |simulation| {
        let [root, nodes] = ["root", "nodes"].map(Authority::new);
        let (broker, own) = (root.issue("broker", HOST), nodes.issue("node", HOST));
        let node = Node::start([&broker, &root.pem(), &own, &nodes.pem()]).await.unwrap();
        for (count, wrong) in [(1, "wrong"), (2, "still wrong")] {
            node.replace(&[("/nodes", wrong)]).await;
            node.replace(&[]).await;
            assert_eq!(simulation.reached()["changed secrets refused"], count);
        }
    });
}

#[test]
fn a_certificate_with_a_short_lifetime_has_its_warning_only_near_its_end() {
    simulate(&[], async |simulation| {
        let [root, apps, nodes] = ["root", "apps", "nodes"].map(Authority::new);
        let broker = root.issue_for_days("broker", HOST, 2100, 8);
        let node =
            Node::start([&broker, &apps.pem(), &nodes.issue("node", HOST), &nodes.pem()]).await.unwrap();
        let end_ms = *node.0.secrets().expirations().next().unwrap().1.end();
        for (hours, words) in [(49, ""), (47, "expires within 2 d"), (5, "expires within 6 h")] {
            simulation.set_clock_skew(0);
            simulation.set_clock_skew(end_ms - wall_clock_ms() - hours * 3_600_000 - 1000);
            assert!(
                node.warnings().contains(words) && node.warnings().is_empty() == words.is_empty(),
                "{}",
                node.warnings()
            );
        }
    });
}
