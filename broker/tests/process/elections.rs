//! `ringlog cluster elect` and `ringlog cluster recover`, for a partition with one replica.

use std::fs;

use super::cluster::Cluster;
use super::helpers::{Ran, Running, folder, many_lines, patiently, ringlog, run, run_with_input};

const ELECT: [&str; 5] = ["cluster", "elect", "t", "--partition", "0"];

/// Creates the topic `t` with 1,000 records. Returns its node, and the records.
fn fill(cluster: &Cluster) -> (usize, String) {
    let lines = many_lines(1_000);
    cluster.run(&["topic", "create", "t", "--partitions", "1", "--replicas", "1"]);
    run_with_input(&mut cluster.ringlog(&["produce", "t"]), lines.as_bytes()).ok();
    (cluster.leader_of("t"), lines)
}

/// Exchanges the data directory of a node with a spare one, which is empty at first.
fn swap_directory(cluster: &mut Cluster, node: usize) {
    drop(cluster.brokers[node - 1].take());
    let [own, spare, moved] =
        [node.to_string().as_str(), "spare", "moved"].map(|name| cluster.data.path().join(name));
    fs::create_dir_all(&spare).unwrap();
    for (from, to) in [(&own, &moved), (&spare, &own), (&moved, &spare)] {
        fs::rename(from, to).unwrap();
    }
    cluster.brokers[node - 1] = Some(Running::spawn(&mut cluster.serve(node)));
}

/// Repeats `ringlog cluster elect` until it prints these words.
fn elect_until(cluster: &Cluster, flags: &[&str], words: &str) -> Ran {
    let mut last = String::new();
    let ran = patiently(|pause| {
        std::thread::sleep(10 * pause);
        let ran = run(cluster.ringlog(&ELECT).args(flags));
        last.clone_from(&ran.stderr);
        ran.stderr.contains(words).then_some(ran)
    });
    ran.unwrap_or_else(|| panic!("{last}"))
}

#[test]
fn an_election_names_what_the_store_has_and_goes_on_from_there() {
    let (parent, mut cluster) = (folder(), Cluster::start());
    let (store, away) = (parent.path().join("store"), parent.path().join("away"));
    fs::create_dir(&store).unwrap();
    cluster.run(&["remote", "set", &format!("file://{}", store.display())]);
    let (node, lines) = fill(&cluster);
    let is_made =
        |_| run(&mut cluster.ringlog(&["remote", "point"])).stderr.contains("made an exact").then_some(());
    patiently(is_made).expect("an exact point");
    swap_directory(&mut cluster, node);
    let lack = format!("offsets 0 to 1000 of partition 0 of topic `t`; node {node} lacks 1000 of them");
    let shown = elect_until(&cluster, &[], &lack).code(1);
    for words in [
        "`ringlog restore --topic t --as t-saved --partial --at 2",
        "at least until 2",
        "nothing was changed",
    ] {
        assert!(shown.stderr.contains(words), "{}", shown.stderr);
    }

    fs::rename(&store, &away).unwrap();
    let refused = run(cluster.ringlog(&ELECT).arg("--accept-loss")).code(1);
    assert!(refused.last_words().contains("--accept-loss --without-store"), "{}", refused.stderr);
    assert!(refused.stderr.contains("`ringlog restore --topic t --as t-saved"), "{}", refused.stderr);
    fs::rename(&away, &store).unwrap();

    let elected = run(cluster.ringlog(&ELECT).arg("--accept-loss")).ok();
    assert!(elected.last_words().contains("which ends at offset 1000"), "{}", elected.stderr);
    assert!(cluster.run(&["consume", "t", "--until-end"]).text() == lines);

    cluster.brokers.clear();
    let shown =
        run(ringlog().args(["cluster", "recover", "--data"]).arg(cluster.data.path().join("1"))).code(1);
    assert!(shown.stderr.contains("They stay until 1d after `ringlog remote set`"), "{}", shown.stderr);
}

#[test]
fn the_disk_of_the_only_replica_leads_again_without_a_flag_after_a_start_without_it() {
    let mut cluster = Cluster::start();
    let (node, lines) = fill(&cluster);
    swap_directory(&mut cluster, node);
    elect_until(&cluster, &[], "offsets 0 to 0").code(1);
    swap_directory(&mut cluster, node);
    elect_until(&cluster, &[], "no record is lost").ok();
    assert!(cluster.run(&["consume", "t", "--until-end"]).text() == lines);
}
