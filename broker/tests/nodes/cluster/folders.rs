//! The data directories of nodes of a cluster.

use std::path::Path;

use ringlog_broker::check::{FolderReport, Weight, check};
use ringlog_reactor::fs;

use super::run;

const DATA: &str = "/data";

fn findings(found: &FolderReport, of: &str) -> Vec<Weight> {
    let findings = found.report.findings.iter().filter(|finding| finding.path.ends_with(of));
    findings.map(|finding| finding.weight).collect()
}

#[test]
fn a_check_knows_the_votes_of_a_node_and_finds_damage_in_them() {
    run(1, &[], async |machines| {
        machines.begin().await;
        machines.kill_all();
        machines.hosts[&1].start(|| async {
            let checked = async || check(Path::new(DATA), &mut |_| ()).await.unwrap();
            let found = checked().await;
            assert!(found.report.is_sound(), "{:?}", found.report.findings);
            assert_eq!(findings(&found, "quorum"), []);
            fs::replace("/data/quorum.copy", b"nonsense").await.unwrap();
            assert_eq!(findings(&checked().await, "quorum.copy"), [Weight::AtStart]);
            fs::replace("/data/quorum", b"nonsense").await.unwrap();
            assert_eq!(findings(&checked().await, "quorum"), [Weight::RefusesStart]);
            for copy in ["/data/quorum", "/data/quorum.copy"] {
                fs::remove_file(copy).await.unwrap();
            }
            assert_eq!(findings(&checked().await, "quorum"), [Weight::RefusesStart], "they are missing");
        });
        machines.hosts[&1].ended().await;
    });
}
