//! Data directories that brokers of earlier versions have written. Everything that those brokers acknowledged
//! is readable after a start, even if the start was killed at any point.

#[path = "../../process/compat/archive.rs"]
mod archive;
mod faults;
mod folder;
mod promises;

use ringlog_broker::check::check;
use ringlog_broker_base::metadata::load::Metadata;

use super::*;
pub(super) use folder::OldFolder;
use promises::Promises;

const DATA: &str = "/data";
/// How many steps of a start are tried.
const SOME_STEPS: usize = 6;

/// Starts a broker and checks all promises. New records are added to them.
async fn live(cores: usize, mut promises: Promises) -> Promises {
    let node = SimNode::start(cores).await;
    let client = node.client().await;
    promises.check(&client).await;
    promises.write_more(&client).await;
    promises
}

#[test]
fn a_check_finds_no_damage_in_folders_of_earlier_versions() {
    for folder in OldFolder::all(false) {
        Simulation::with_disk(1, folder.disk("")).run(async {
            let found = check(Path::new(DATA), &mut |_| ()).await.unwrap();
            assert!(found.report.is_sound(), "{}: {:?}", folder.name, found.report.findings);
        });
    }
}

#[test]
fn folders_of_earlier_versions_are_whole_with_any_number_of_cores() {
    for folder in OldFolder::all(false) {
        let disk = folder.disk("");
        for (cores, next) in [(1, 3), (2, 2), (3, 1)] {
            println!("{} with {cores} cores, and then with {next}", folder.name);
            let disk = disk.copy();
            let promises = Simulation::with_disk(1, disk.clone()).run(live(cores, folder.promises.clone()));
            // New records are only in the journal.
            disk.crash();
            Simulation::with_disk(2, disk).run(live(next, promises));
        }
    }
}

/// The paused mirror of `scripts/compat/make mirrors` still exists, with its records and its group, and can
/// be promoted.
pub(super) async fn promote_old_mirror(client: &Client) {
    let admin = client.admin();
    let mirror = admin.mirrors().await.unwrap().remove(0);
    assert_eq!((&*mirror.name, mirror.stage.word(), &*mirror.spec.topics), ("old", "paused", "copied"));
    admin.change_mirror("old", ringlog_client::MirrorAction::PromoteNow).await.unwrap();
    while admin.mirrors().await != Ok(Vec::new()) {
        sleep(Duration::from_secs(1)).await;
    }
    assert!(admin.group("billing").await.unwrap().offsets.into_values().eq([4]));
    let producer = client.producer("copied").build().await.unwrap();
    assert_eq!(producer.send(ringlog_client::Record::new("11")).await.unwrap().await.unwrap().offset, 10);
}

#[test]
fn the_mirror_of_an_earlier_version_goes_on() {
    let folder = OldFolder::all(false).into_iter().find(|folder| folder.name.ends_with("-mirror")).unwrap();
    Simulation::with_disk(1, folder.disk("")).run(async {
        let node = SimNode::start(2).await;
        promote_old_mirror(&node.client().await).await;
    });
}

/// A start that other brokers can see.
async fn start() {
    let node = SimNode::start(2).await;
    node.client().await;
}

/// The steps of the first start: the numbers of polls after which the files have other names or lengths.
fn steps(old: &SimDisk) -> Vec<u64> {
    let disk = old.copy();
    let (mut polls, mut files, mut steps) = (0, disk.files(), vec![0]);
    let watch = || {
        polls += 1;
        let found = disk.files();
        if found != files {
            files = found;
            steps.push(polls);
        }
    };
    Simulation::with_disk(0, disk.clone()).run_watched(u64::MAX, watch, start());
    steps
}

/// With `RINGLOG_ALL_STEPS=1`, this tries all steps, which takes minutes.
#[test]
fn folders_of_earlier_versions_stay_whole_wherever_their_first_start_is_killed() {
    let all = ringlog_depth::has_all_steps();
    for folder in OldFolder::all(false).iter().filter(|folder| all || !folder.name.ends_with("-stopped")) {
        let old = folder.disk("");
        let steps = steps(&old);
        let stride =
            if all { 1 } else { steps.len().div_ceil(ringlog_depth::pick(SOME_STEPS / 2, SOME_STEPS)) };
        for (number, polls) in steps.iter().enumerate().step_by(stride) {
            println!("{}, killed at step {number} of {}", folder.name, steps.len());
            let disk = old.copy();
            assert!(Simulation::with_disk(0, disk.clone()).run_for(*polls, start()).is_none());
            // In every other run the power fails too.
            if number / stride % 2 == 0 {
                disk.crash();
            }
            Simulation::with_disk(1, disk).run(live(1 + number % 3, folder.promises.clone()));
        }
    }
}

#[test]
fn a_folder_keeps_its_ids_and_a_new_one_gets_others() {
    let ids = |seed: u64, disk: &SimDisk| {
        Simulation::with_disk(seed, disk.clone()).run(async {
            drop(SimNode::start(1).await);
            let Metadata { node, .. } = Metadata::load(Path::new(DATA)).await.unwrap().metadata;
            (node.cluster, node.data_id)
        })
    };
    let [one, other] = [SimDisk::new(1), SimDisk::new(2)];
    let (cluster, data_id) = ids(1, &one);
    assert_eq!(ids(2, &one), (cluster, data_id));
    assert!(ids(3, &other) != (cluster, data_id) && cluster != data_id);
}
