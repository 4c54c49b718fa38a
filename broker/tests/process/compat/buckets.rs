//! The object stores in `compat/buckets`, each with the data directories of its brokers.

use std::fs::File;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::super::cluster::Cluster;
use super::super::helpers::{Broker, Ran, folder};
use super::archive::compat;

/// The names of objects are too long for the simple reader of the other archives.
fn unpacked(archive: File) -> TempDir {
    let to = folder();
    let mut tar = Command::new("tar").arg("-xC").arg(to.path()).stdin(Stdio::piped()).spawn().unwrap();
    zstd::stream::copy_decode(archive, tar.stdin.take().unwrap()).unwrap();
    assert!(tar.wait().unwrap().success());
    to
}

fn numbers_from(first: u32) -> String {
    String::from_iter((first..=3000).map(|number| format!("{number}\n")))
}

#[test]
fn the_store_of_an_earlier_version_is_restored_and_its_brokers_go_on_with_it() {
    for archive in std::fs::read_dir(compat("buckets")).unwrap() {
        let (old, data) = (unpacked(File::open(archive.unwrap().path()).unwrap()), folder());
        let (store, drill) = (old.path().join("store"), Broker::start(data.path()));
        drill.run(&["restore", "--from", store.to_str().unwrap(), "--drill"]);
        assert_eq!(drill.run(&["consume", "orders", "--until-end"]).text(), numbers_from(1));
        assert_eq!(
            drill.run(&["consume", "orders", "--group", "billing", "--until-end"]).text(),
            numbers_from(41)
        );
        assert_eq!(drill.run(&["consume", "jobs", "--queue", "workers", "--until-end"]).text(), "3\n4\n5\n");
        drill.run(&["remote", "check", "--read"]);
        // The offsets of groups in these folders expire with the calendar, and so do their restore points.
        let go_on = |run: &dyn Fn(&[&str]) -> Ran| {
            run(&["remote", "set", store.to_str().unwrap()]);
            assert_eq!(run(&["consume", "orders", "--until-end"]).text(), numbers_from(1));
        };
        if old.path().join("data").exists() {
            let broker = Broker::start(&old.path().join("data"));
            go_on(&|arguments| broker.run(arguments));
        } else {
            let cluster = Cluster::start_in(old, None, &[]);
            go_on(&|arguments| cluster.run(arguments));
        }
    }
}
