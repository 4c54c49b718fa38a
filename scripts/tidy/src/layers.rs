//! Checks which crate may depend on which. Each row may use only rows above it, and only those in its list.
//! Dependencies of tests count too.

use crate::tree::Tree;

/// These test helpers depend on no crate of the product, so every crate may use them.
const FOR_TESTS: &[&str] = &["ringlog-credentials", "ringlog-depth", "ringlog-fuzz", "ringlog-processes"];

/// The simulated machines. The tests of every crate may use them, but no library of the product.
const SIMULATION: &str = "ringlog-reactor-sim";

const BASE: &str = "ringlog-broker-base";
const CLUSTER: &str = "ringlog-broker-cluster";
const CONNECTION: &str = "ringlog-broker-native-connection";
const CONTROL: &str = "ringlog-broker-control";
const ENGINE: &str = "ringlog-broker-engine";
const GATEWAY: &str = "ringlog-broker-gateway";
const HTTP: &str = "ringlog-broker-http";
const OFFSITE: &str = "ringlog-broker-offsite";
/// What each crate in `broker/` may use besides its own list.
const BELOW_THE_BROKER: &[&str] = &[
    "ringlog-reactor",
    "ringlog-protocol",
    "ringlog-security",
    "ringlog-kafka",
    "ringlog-replication",
    "ringlog-storage",
    "ringlog-remote",
];

/// The folder of the crate, its package, and the packages that it may use.
const LAYERS: &[(&str, &str, &[&str])] = &[
    ("testing/credentials", "ringlog-credentials", &[]),
    ("testing/depth", "ringlog-depth", &[]),
    ("testing/fuzz", "ringlog-fuzz", &[]),
    ("testing/processes", "ringlog-processes", &[]),
    ("reactor/macros", "ringlog-macros", &[]),
    ("reactor/portable", "ringlog-portable", &["ringlog-macros"]),
    ("reactor", "ringlog-reactor", &["ringlog-portable"]),
    ("reactor/sim", SIMULATION, &["ringlog-reactor"]),
    ("testing/reactor", "ringlog-reactor-tests", &["ringlog-portable", "ringlog-reactor"]),
    ("protocol", "ringlog-protocol", &[]),
    ("testing/protocol", "ringlog-protocol-tests", &["ringlog-protocol"]),
    ("security", "ringlog-security", &["ringlog-portable", "ringlog-reactor"]),
    ("protocol/kafka", "ringlog-kafka", &[]),
    ("replication", "ringlog-replication", &["ringlog-reactor", "ringlog-protocol"]),
    ("queue", "ringlog-queue", &["ringlog-reactor"]),
    ("schemas", "ringlog-schemas", &["ringlog-reactor"]),
    ("storage", "ringlog-storage", &["ringlog-reactor", "ringlog-protocol"]),
    ("testing/storage", "ringlog-storage-tests", &["ringlog-reactor", "ringlog-protocol", "ringlog-storage"]),
    (
        "remote",
        "ringlog-remote",
        &["ringlog-reactor", "ringlog-protocol", "ringlog-security", "ringlog-storage"],
    ),
    (
        "client",
        "ringlog-client",
        &["ringlog-portable", "ringlog-reactor", "ringlog-protocol", "ringlog-security"],
    ),
    (
        "testing/client",
        "ringlog-client-tests",
        &["ringlog-reactor", "ringlog-protocol", "ringlog-security", "ringlog-client"],
    ),
    ("client/flags", "ringlog-flags", &["ringlog-reactor", "ringlog-security", "ringlog-client"]),
    ("broker/base", BASE, &[]),
    ("broker/cluster", CLUSTER, &[BASE]),
    ("broker/control", CONTROL, &[BASE, CLUSTER]),
    ("broker/engine", ENGINE, &[BASE, CLUSTER, CONTROL, "ringlog-queue"]),
    ("broker/offsite", OFFSITE, &[BASE, CLUSTER, CONTROL, ENGINE, "ringlog-queue"]),
    // Without `CONTROL`, a protocol cannot bypass the operations: see broker/control/src/inside.rs.
    ("broker/native/connection", CONNECTION, &[BASE, ENGINE]),
    ("broker/native", "ringlog-broker-native", &[BASE, ENGINE, OFFSITE, CONNECTION]),
    ("broker/kafka/connection", "ringlog-broker-kafka-connection", &[BASE, ENGINE]),
    ("broker/kafka", "ringlog-broker-kafka", &[BASE, ENGINE, "ringlog-broker-kafka-connection"]),
    ("broker/gateway", GATEWAY, &[BASE, ENGINE, "ringlog-client"]),
    // Without `ENGINE`, the HTTP crate reaches records only as a client.
    ("broker/http", HTTP, &[BASE, "ringlog-schemas", "ringlog-client"]),
    (
        "broker/admin",
        "ringlog-broker-admin",
        &[BASE, CLUSTER, CONTROL, ENGINE, OFFSITE, HTTP, "ringlog-client"],
    ),
    (
        "broker/node",
        "ringlog-broker-node",
        &[
            BASE,
            CLUSTER,
            CONTROL,
            ENGINE,
            OFFSITE,
            "ringlog-broker-native",
            "ringlog-broker-kafka",
            GATEWAY,
            "ringlog-broker-admin",
        ],
    ),
    (
        "broker/commands",
        "ringlog-broker-commands",
        &[BASE, HTTP, "ringlog-broker-admin", "ringlog-client", "ringlog-flags"],
    ),
    ("broker/demo", "ringlog-broker-demo", &["ringlog-client"]),
    (
        "broker",
        "ringlog",
        &[
            BASE,
            CLUSTER,
            CONTROL,
            ENGINE,
            "ringlog-broker-native",
            "ringlog-broker-kafka",
            GATEWAY,
            HTTP,
            "ringlog-broker-admin",
            "ringlog-broker-node",
            "ringlog-broker-commands",
            "ringlog-broker-demo",
            "ringlog-schemas",
            "ringlog-client",
            "ringlog-flags",
            "ringlog-macros",
        ],
    ),
    ("testing", "ringlog-testing", &["ringlog-reactor", "ringlog-client", "ringlog"]),
    (
        "sim",
        "ringlog-sim",
        &[
            "ringlog-reactor",
            "ringlog-protocol",
            "ringlog-security",
            "ringlog-kafka",
            "ringlog-replication",
            "ringlog-storage",
            "ringlog-client",
            "ringlog",
            SIMULATION,
        ],
    ),
    (
        "loadgen",
        "ringlog-loadgen",
        &["ringlog-reactor", "ringlog-protocol", "ringlog-client", "ringlog-flags"],
    ),
    (
        "perf/instructions",
        "ringlog-instructions",
        &[
            "ringlog-reactor",
            "ringlog-protocol",
            "ringlog-kafka",
            "ringlog-storage",
            "ringlog-client",
            SIMULATION,
        ],
    ),
    (
        "perf",
        "ringlog-perf",
        &[
            "ringlog-reactor",
            "ringlog-protocol",
            "ringlog-security",
            "ringlog-kafka",
            "ringlog-replication",
            "ringlog-storage",
            "ringlog-client",
            "ringlog-loadgen",
        ],
    ),
    ("scripts/tidy", "ringlog-tidy", &[]),
];

/// Checks the manifests.
pub fn check(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for (path, text) in tree.texts("/Cargo.toml") {
        let folder = path.trim_end_matches("/Cargo.toml");
        let Some((_, package, allowed)) = LAYERS.iter().find(|(known, _, _)| *known == folder) else {
            findings
                .push(format!("{path}: a crate without a row in the table of scripts/tidy/src/layers.rs"));
            continue;
        };
        for (table, dependency) in workspace_dependencies(text) {
            let is_below = folder.starts_with("broker") && BELOW_THE_BROKER.contains(&dependency);
            let is_for_tests =
                FOR_TESTS.contains(&dependency) || (dependency == SIMULATION && table == "dev-dependencies");
            if !allowed.contains(&dependency) && !is_below && !is_for_tests {
                findings.push(format!("{path}: {package} must not use {dependency}"));
            }
        }
    }
    findings.extend(impure(tree));
    findings
}

/// Finds uses of the reactor in crates of pure state machines, except for `marks` and `cold`.
fn impure(tree: &Tree) -> Vec<String> {
    let is_pure =
        |path: &str| ["replication/src/", "queue/src/"].iter().any(|folder| path.starts_with(folder));
    let sources = tree.texts(".rs").filter(|(path, _)| is_pure(path));
    let lines = sources.flat_map(|(path, text)| (1..).zip(text.lines()).map(move |line| (path, line)));
    lines
        .filter(|(_, (_, line))| !line.trim_start().starts_with("//"))
        .filter(|(_, (_, line))| {
            line.split("ringlog_reactor")
                .skip(1)
                .any(|rest| !rest.starts_with("::marks") && !rest.starts_with("::cold"))
        })
        .map(|(path, (number, _))| {
            format!("{path}:{number}: of the reactor, this crate may use only `marks` and `cold`")
        })
        .collect()
}

/// The packages of this workspace in any dependency table of a manifest, each after the name of its table.
fn workspace_dependencies(manifest: &str) -> Vec<(&str, &str)> {
    let mut inside = None;
    let mut found = Vec::new();
    for line in manifest.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            let mut parts = section.rsplit('.');
            let last = parts.next().unwrap_or_default();
            inside = last.ends_with("dependencies").then_some(last);
            // `[dependencies.ringlog-client]` has the name of the package in its heading.
            if let Some(table) = parts.next().filter(|part| part.ends_with("dependencies"))
                && is_ours(last)
            {
                found.push((table, last));
            }
        } else if let Some(table) = inside {
            let name = line.split(['.', '=', ' ']).next().unwrap_or_default();
            if is_ours(name) {
                found.push((table, name));
            }
        }
    }
    found
}

fn is_ours(name: &str) -> bool {
    LAYERS.iter().any(|(_, package, _)| *package == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_may_use_the_rows_it_lists() {
        let manifest =
            "[package]\nname = \"ringlog-storage\"\n[dependencies]\nringlog-reactor.workspace = true\n";
        assert!(check(&Tree::of(&[("storage/Cargo.toml", manifest)])).is_empty());
    }

    #[test]
    fn a_layer_that_reaches_up_is_found() {
        let manifest = "[dependencies]\nringlog-client.workspace = true\n";
        let findings = check(&Tree::of(&[("storage/Cargo.toml", manifest)]));
        assert_eq!(findings, ["storage/Cargo.toml: ringlog-storage must not use ringlog-client"]);
    }

    #[test]
    fn a_protocol_may_not_use_another_one() {
        let manifest =
            "[dependencies]\nringlog-storage.workspace = true\nringlog-broker-native.workspace = true\n";
        assert_eq!(check(&Tree::of(&[("broker/kafka/Cargo.toml", manifest)])).len(), 1);
    }

    #[test]
    fn a_development_dependency_counts() {
        let manifest = "[dev-dependencies]\nringlog = { path = \"../broker\" }\n";
        assert_eq!(check(&Tree::of(&[("client/Cargo.toml", manifest)])).len(), 1);
    }

    #[test]
    fn only_tests_may_use_the_simulated_machines() {
        let findings = |manifest| check(&Tree::of(&[("storage/Cargo.toml", manifest)])).len();
        assert_eq!(findings("[dev-dependencies]\nringlog-reactor-sim.workspace = true\n"), 0);
        assert_eq!(findings("[dependencies]\nringlog-reactor-sim.workspace = true\n"), 1);
    }

    #[test]
    fn a_dependency_with_its_own_heading_counts() {
        let manifest = "[dependencies.ringlog]\npath = \"../broker\"\n";
        assert_eq!(check(&Tree::of(&[("reactor/Cargo.toml", manifest)])).len(), 1);
    }

    #[test]
    fn replication_takes_marks_of_the_reactor_and_nothing_else() {
        let marks = "use ringlog_reactor::marks::{mutant, reached};\n";
        let clock = "use ringlog_reactor::now;\n";
        assert!(check(&Tree::of(&[("replication/src/leader.rs", marks)])).is_empty());
        assert_eq!(check(&Tree::of(&[("replication/src/leader.rs", clock)])).len(), 1);
        assert!(check(&Tree::of(&[("storage/src/journal/commit.rs", clock)])).is_empty());
    }

    #[test]
    fn a_crate_without_a_row_is_found() {
        assert_eq!(check(&Tree::of(&[("extra/Cargo.toml", "[package]\n")])).len(), 1);
    }
}
