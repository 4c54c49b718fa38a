//! Tests single rules of leaders and followers. `explore.rs` tests them together.

use ringlog_replication::epochs::{EpochStart, Epochs, MAX_EPOCHS};
use ringlog_replication::follower::{Follower, Next, Refusal};
use ringlog_replication::isr::{InSyncState, Member};
use ringlog_replication::leader::{
    LONGEST_PROBATION_MS, Leader, Leadership, MAX_LAG_MS, MAX_SILENCE_MS, NotEnoughReplicas, UsualDelay,
    remove_stalled_from_logs, review_logs,
};
use ringlog_replication::messages::{Answer, Attach, Attachment, Ends, Level, Log};
use ringlog_replication::minimum::Minimum;

const EPOCH: i32 = 7;
const EPOCHS: &[EpochStart] = &[EpochStart { epoch: 5, first_offset: 0 }];

const fn ends(log_end: i64, durable_end: i64) -> Ends {
    Ends { log_end, durable_end }
}

fn log(end: i64) -> Log<'static> {
    let epochs = if end == 0 { &[] } else { EPOCHS };
    Log { start: 0, high_watermark: 0, ends: ends(end, end), epochs }
}

fn members(nodes: &[u32]) -> Vec<Member> {
    nodes.iter().map(|node| Member { node: *node, incarnation: 1 }).collect()
}

/// Node 1 leads with a log of ten records. The others are followers.
fn leader(min_in_sync: usize, followers: &[u32], in_sync: &[u32]) -> Leader {
    let leadership = Leadership {
        node: 1,
        leader_epoch: EPOCH,
        level: Level::Disk,
        minimum: Minimum::of(min_in_sync),
        followers: followers.to_vec(),
        in_sync: InSyncState { version: 1, members: members(in_sync) },
    };
    Leader::new(leadership, &log(10), 0)
}

const ATTACHMENT: Attachment = Attachment { incarnation: 1, number: 1 };

fn attach(leader: &mut Leader, node: u32, end: i64) -> Answer {
    let attach = Attach { node, attachment: ATTACHMENT, leader_epoch: EPOCH, log: log(end) };
    leader.attach(&attach, &log(10), 0)
}

#[test]
fn a_leader_alone_commits_what_it_has_itself() {
    let mut leader = leader(1, &[], &[1]);
    assert_eq!(leader.high_watermark(), 10);
    leader.appended(12, 0);
    assert_eq!(leader.watermarks(), ends(12, 10));
    leader.synced(12);
    assert_eq!(leader.high_watermark(), 12);
}

#[test]
fn the_slowest_in_sync_replica_decides() {
    let mut leader = leader(2, &[2, 3], &[1, 2, 3]);
    attach(&mut leader, 2, 10);
    assert_eq!(leader.high_watermark(), 0, "node 3 has not reported");
    attach(&mut leader, 3, 10);
    leader.appended(20, 0);
    leader.synced(20);
    assert!(leader.progress(2, ATTACHMENT, ends(20, 18), 0));
    assert!(leader.progress(3, ATTACHMENT, ends(15, 12), 0));
    assert_eq!(leader.watermarks(), ends(15, 12));
}

#[test]
fn too_few_in_sync_replicas_commit_and_take_nothing() {
    let leader = leader(2, &[2], &[1]);
    assert_eq!(leader.high_watermark(), 0);
    assert_eq!(leader.admit(), Err(NotEnoughReplicas));
}

#[test]
fn uncommitted_epochs_are_not_merged() {
    let count = i32::try_from(MAX_EPOCHS).expect("a small number");
    let mut epochs = Epochs::default();
    (0..count).for_each(|epoch| epochs.appended(epoch, i64::from(epoch)));
    let end = i64::from(count);
    let log = Log { start: 0, high_watermark: 0, ends: ends(end, end), epochs: epochs.starts() };
    let leadership = Leadership {
        node: 1,
        leader_epoch: count,
        level: Level::Disk,
        minimum: Minimum::of(1),
        followers: vec![2],
        in_sync: InSyncState { version: 1, members: members(&[1, 2]) },
    };
    let mut leader = Leader::new(leadership, &log, 0);
    assert_eq!(leader.admit(), Err(NotEnoughReplicas), "node 2 may have the first epoch alone");
    let first = Log { ends: ends(1, 1), epochs: &epochs.starts()[..1], ..log };
    let attach = Attach { node: 2, attachment: ATTACHMENT, leader_epoch: count, log: first };
    assert_eq!(leader.attach(&attach, &log, 0), Answer::From(1));
    assert_eq!(leader.admit(), Err(NotEnoughReplicas), "node 2 has nothing of the second epoch");
    let second = Log { ends: ends(2, 2), epochs: &epochs.starts()[..2], ..log };
    let attachment = Attachment { number: ATTACHMENT.number + 1, ..ATTACHMENT };
    let attach = Attach { node: 2, attachment, leader_epoch: count, log: second };
    assert_eq!(leader.attach(&attach, &log, 0), Answer::From(2));
    assert_eq!(leader.admit(), Ok(()), "now the first two epochs may become one");
}

#[test]
fn a_member_leaves_after_its_lag_or_silence_and_counts_until_the_quorum_has_agreed() {
    let mut leader = leader(1, &[2], &[1, 2]);
    attach(&mut leader, 2, 10);
    leader.appended(20, 100);
    leader.synced(20);
    assert_eq!(leader.review(100 + MAX_LAG_MS, |_| 100 + MAX_LAG_MS), None);
    let proposal = leader.review(101 + MAX_LAG_MS, |_| 101 + MAX_LAG_MS).expect("it lags");
    assert_eq!(proposal.state.members, members(&[1]));
    assert_eq!(leader.high_watermark(), 10);
    leader.replicas_committed(
        &[2],
        InSyncState { version: 2, members: members(&[1]) },
        Minimum::of(1),
        101 + MAX_LAG_MS,
    );
    assert_eq!(leader.high_watermark(), 20);

    let mut leader = self::leader(1, &[2], &[1, 2]);
    attach(&mut leader, 2, 10);
    assert_eq!(leader.review(MAX_SILENCE_MS, |_| 0), None);
    assert!(leader.review(MAX_SILENCE_MS + 1, |_| 0).is_some());
}

/// A replica's reports are always older than the leader's last sync.
#[test]
fn a_replica_one_round_trip_behind_can_join_under_steady_load() {
    let mut leader = leader(1, &[2], &[1]);
    attach(&mut leader, 2, 10);
    let proposal = (1..1_000).find_map(|now_ms| {
        let end = 10 + i64::try_from(now_ms).expect("small");
        leader.appended(end, now_ms);
        assert!(leader.progress(2, ATTACHMENT, ends(end - 2, end - 2), now_ms));
        leader.synced(end);
        if now_ms.is_multiple_of(100) { leader.review(now_ms, |_| now_ms) } else { None }
    });
    assert_eq!(proposal.expect("it is near").state.members, members(&[1, 2]));
}

#[test]
fn a_follower_that_reports_more_than_there_is_counts_for_nothing() {
    let mut leader = leader(2, &[2], &[1, 2]);
    attach(&mut leader, 2, 5);
    assert!(!leader.progress(2, ATTACHMENT, ends(11, 11), 0));
    assert!(leader.progress(2, ATTACHMENT, ends(10, 10), 0), "it is not attached any more");
    assert_eq!(leader.high_watermark(), 5);
    assert!(leader.review(MAX_LAG_MS + 1, |_| MAX_LAG_MS + 1).is_some(), "and leaves the set");
}

#[test]
fn an_earlier_session_is_fenced() {
    let mut leader = leader(2, &[2], &[1, 2]);
    assert_eq!(attach(&mut leader, 2, 5), Answer::From(5));
    assert_eq!(attach(&mut leader, 2, 5), Answer::Fenced);
    assert_eq!(attach(&mut leader, 4, 5), Answer::Fenced, "node 4 has no replica");
}

fn follower(high_watermark: i64) -> Follower {
    let mut follower = Follower::new(2, EPOCH, Level::Disk, high_watermark);
    follower.attach(ATTACHMENT, log(10));
    follower
}

#[test]
fn a_follower_takes_batches_at_its_end_and_of_fitting_epochs() {
    let mut follower = follower(0);
    assert_eq!(follower.check_append(ATTACHMENT, (10, 5), (10, Some(5))), Err(Refusal::OldAttachment));
    assert_eq!(follower.answered(ATTACHMENT, Answer::From(10), 10), Next::Follow);
    assert_eq!(follower.check_append(ATTACHMENT, (10, 5), (10, Some(5))), Ok(()));
    assert_eq!(follower.check_append(ATTACHMENT, (11, 5), (10, Some(5))), Err(Refusal::Gap));
    assert_eq!(follower.check_append(ATTACHMENT, (10, 4), (10, Some(5))), Err(Refusal::Epoch));
    assert_eq!(follower.check_append(ATTACHMENT, (10, EPOCH + 1), (10, Some(5))), Err(Refusal::Epoch));
}

#[test]
fn a_follower_never_cuts_acknowledged_records() {
    assert_eq!(follower(8).answered(ATTACHMENT, Answer::CutTo(8), 10), Next::Cut(8));
    assert_eq!(follower(8).answered(ATTACHMENT, Answer::CutTo(7), 10), Next::Diverged);
    assert_eq!(follower(8).answered(ATTACHMENT, Answer::ResetAt(0), 10), Next::Diverged);
}

#[test]
fn a_follower_shows_what_is_committed_and_durable() {
    let mut follower = follower(0);
    follower.heard(ATTACHMENT, 10, 0, ends(10, 10));
    assert_eq!(follower.high_watermark(), 0, "the logs are not compared");
    follower.answered(ATTACHMENT, Answer::From(10), 10);
    follower.heard(ATTACHMENT, 12, 3, ends(13, 11));
    assert_eq!((follower.high_watermark(), follower.start()), (11, 3));
    follower.stored(ends(13, 13));
    assert_eq!(follower.high_watermark(), 12);
}

#[test]
fn a_replica_that_has_lost_its_disk_joins_only_with_its_new_one() {
    let mut leader = leader(1, &[2], &[1]);
    let later = Attachment { incarnation: 5, number: 9 };
    let before = Attach { node: 2, attachment: later, leader_epoch: EPOCH, log: log(10) };
    assert_eq!(leader.attach(&before, &log(10), 0), Answer::From(10));
    leader.forget(2, 0);
    assert!(leader.progress(2, later, ends(10, 10), 0), "the old report is ignored");
    assert_eq!(leader.review(0, |_| 0), None, "the old disk does not count");
    // The generations of the new disk begin at 1 again.
    assert_eq!(attach(&mut leader, 2, 0), Answer::From(0));
    assert_eq!(leader.review(0, |_| 0), None, "the new disk is empty");
    assert!(leader.progress(2, ATTACHMENT, ends(10, 10), 0));
    assert!(leader.review(0, |_| 0).is_some(), "now it has everything");
}

#[test]
fn a_new_leader_does_not_know_what_others_have_until_they_attach() {
    let mut leader = leader(2, &[2, 3, 4], &[1, 2, 3]);
    assert!(!leader.has_compared_logs());
    attach(&mut leader, 2, 10);
    assert!(!leader.has_compared_logs(), "node 3 may have more");
    attach(&mut leader, 3, 10);
    assert!(leader.has_compared_logs(), "node 4 is not in sync, so it cannot be the next leader");
}

/// The leader was restored from a snapshot in which the partition was empty, and has taken other records.
#[test]
fn committed_records_of_an_epoch_that_the_leader_never_had_are_not_taken_for_its_own() {
    let epochs = &[EpochStart { epoch: 2, first_offset: 0 }];
    let theirs = Log { start: 0, high_watermark: 5, ends: ends(5, 5), epochs };
    let mut follower = Follower::new(2, EPOCH, Level::Disk, 5);
    let answer = leader(1, &[2], &[1]).attach(&follower.attach(ATTACHMENT, theirs), &log(10), 0);
    assert_eq!(answer, Answer::CutTo(0));
    assert_eq!(follower.answered(ATTACHMENT, answer, 5), Next::Diverged);
}

/// Nodes 1 and 2 store one more record at this time. Node 3 does too, unless it has stalled.
fn commit_one(leader: &mut Leader, end: i64, has_stalled: bool, now_ms: u64) {
    leader.appended(end, now_ms);
    leader.synced(end);
    for node in 2..=3 - u32::from(has_stalled) {
        assert!(leader.progress(node, ATTACHMENT, ends(end, end), now_ms));
        leader.compare_followers(now_ms);
    }
}

/// Reviews the set, and commits the proposal at once. Returns the number of members in it.
fn review_and_commit(leader: &mut Leader, now_ms: u64) -> Option<usize> {
    leader.remove_stalled(now_ms, |_| 20);
    let mut state = leader.review(now_ms, |_| now_ms)?.state;
    state.version += 1;
    leader.replicas_committed(&[2, 3], state.clone(), leader.minimum().clone(), now_ms);
    Some(state.members.len())
}

fn three_in_sync(min_in_sync: usize) -> Leader {
    let mut leader = leader(min_in_sync, &[2, 3], &[1, 2, 3]);
    attach(&mut leader, 2, 10);
    attach(&mut leader, 3, 10);
    leader
}

#[test]
fn a_stalled_follower_leaves_only_if_enough_others_have_the_records() {
    for (min_in_sync, left_ms, proposed) in [(1, Some(1), Some(2)), (2, Some(1), Some(2)), (3, None, None)] {
        let mut leader = three_in_sync(min_in_sync);
        commit_one(&mut leader, 11, true, 100);
        assert_eq!((leader.next_stall_ms(119, |_| 20), review_and_commit(&mut leader, 119)), (left_ms, None));
        assert_eq!(review_and_commit(&mut leader, 120), proposed);
        assert_eq!(leader.high_watermark(), if proposed.is_some() { 11 } else { 10 });
    }
}

/// The times at which node 3 rejoins during one minute, if it is late for one review out of `every`.
fn joins_ms(every: u64) -> Vec<u64> {
    let mut leader = three_in_sync(2);
    let joins = |step: &u64| {
        commit_one(&mut leader, 11 + *step as i64, step.is_multiple_of(every), step * 100);
        review_and_commit(&mut leader, step * 100 + 50) == Some(3)
    };
    (0..600).filter(joins).map(|step| step * 100).collect()
}

#[test]
fn each_stall_doubles_the_time_that_a_follower_must_keep_up() {
    assert_eq!(joins_ms(100)[..5], [1_100, 12_100, 24_100, 38_100, 48_100]);
}

#[test]
fn a_follower_that_never_keeps_up_for_long_is_not_out_for_ever() {
    assert_eq!(joins_ms(7), [LONGEST_PROBATION_MS + 200]);
}

#[test]
fn a_few_stalls_hardly_change_the_usual_delay() {
    let mut usual = UsualDelay::new(0);
    [5_000, 0, 300, 1].into_iter().for_each(|ms| usual.add(ms));
    assert_eq!(usual.limit_ms(20), 20);
    (0..30).for_each(|_| usual.add(40));
    assert_eq!(usual.limit_ms(20), 400);
}

/// A second log with ten records, to which these followers have attached with all of them.
fn further_log(first: &Leader, followers: &[u32]) -> Leader {
    let mut further = first.beside(&log(10), Level::Disk, 0);
    followers.iter().for_each(|node| _ = attach(&mut further, *node, 10));
    further
}

fn proposed(logs: &mut [&mut Leader], now_ms: u64) -> Option<Vec<Member>> {
    review_logs(logs, now_ms, |_| now_ms).map(|proposal| proposal.state.members)
}

#[test]
fn a_replica_that_lags_in_one_log_leaves_all() {
    let mut records = three_in_sync(2);
    let mut state = further_log(&records, &[2, 3]);
    commit_one(&mut state, 11, true, 100);
    assert_eq!(proposed(&mut [&mut records, &mut state], 101 + MAX_LAG_MS), Some(members(&[1, 2])));
}

#[test]
fn a_replica_joins_when_one_of_its_starts_has_all_logs() {
    let mut records = leader(1, &[2], &[1]);
    let mut state = further_log(&records, &[2]);
    let attachment = Attachment { incarnation: 2, number: 1 };
    let restarted = Attach { node: 2, attachment, leader_epoch: EPOCH, log: log(10) };
    records.attach(&restarted, &log(10), 0);
    assert_eq!(proposed(&mut [&mut records, &mut state], 0), None);
    state.attach(&restarted, &log(10), 0);
    let joined = proposed(&mut [&mut records, &mut state], 0).expect("a proposal");
    assert_eq!(joined[1], Member { node: 2, incarnation: 2 });
}

#[test]
fn a_log_that_is_added_during_a_proposal_waits_for_the_proposed_member() {
    let mut records = leader(1, &[2], &[1]);
    attach(&mut records, 2, 10);
    assert_eq!(proposed(&mut [&mut records], 0), Some(members(&[1, 2])));
    let mut state = records.beside(&log(0), Level::Disk, 0);
    state.appended(1, 0);
    state.synced(1);
    assert_eq!(state.high_watermark(), 0, "node 2 may be the next leader already");
}

#[test]
fn stalls_in_two_logs_remove_only_one_follower() {
    let mut records = three_in_sync(2);
    let mut state = further_log(&records, &[2, 3]);
    commit_one(&mut records, 11, true, 100);
    state.appended(11, 100);
    state.synced(11);
    assert!(state.progress(3, ATTACHMENT, ends(11, 11), 100) && state.compare_followers(100));
    let logs = &mut [&mut records, &mut state];
    assert_eq!(remove_stalled_from_logs(logs, 120, |_| 20), [3]);
    assert_eq!(proposed(logs, 120), Some(members(&[1, 2])));
}

#[test]
fn the_only_follower_in_another_rack_is_not_removed_for_a_stall() {
    for (racks, members) in [(["a", "a", "b"], None), (["a", "b", "b"], Some(2))] {
        let mut leader = three_in_sync(2);
        let in_sync = InSyncState { version: 1, members: self::members(&[1, 2, 3]) };
        leader.replicas_committed(&[2, 3], in_sync, Minimum::of(2).in_racks(2, (1..).zip(racks)), 0);
        commit_one(&mut leader, 11, true, 100);
        assert_eq!(review_and_commit(&mut leader, 200), members, "{racks:?}");
    }
}
