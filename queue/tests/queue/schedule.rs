//! Random walks over a schedule, whose leader fails between any two steps.

use ringlog_queue::{Move, Progress, Schedule, Target, Waiting};
use ringlog_reactor::random_u64;
use ringlog_reactor_sim::Simulation;

fn below(end: u64) -> i64 {
    (random_u64() % end) as i64
}

/// The state that survives the failure of a leader.
#[derive(Default)]
struct Disk {
    /// The due time and the number of each record in the schedule log.
    schedule: Vec<(i64, usize)>,
    start: i64,
    /// The numbers in the log of records.
    records: Vec<usize>,
    /// The ids of the moves whose batches are appended.
    moves: Vec<u64>,
    progress: Option<Vec<u8>>,
}

impl Disk {
    fn waiting(&self, offset: i64) -> Waiting {
        Waiting { due_ms: self.schedule[offset as usize].0, offset }
    }

    fn next_leader(&self) -> Schedule {
        let progress = self.progress.as_ref().map(|bytes| Progress::decode(bytes).unwrap().0);
        let mut schedule = Schedule::new(progress.unwrap_or_default(), |_| i64::MAX);
        schedule.end(schedule.open_move().is_some_and(|open| self.moves.contains(&open.id)));
        schedule
    }

    /// Reads, and moves one batch. `None`: the leader has failed.
    fn step(&mut self, schedule: &mut Schedule, now_ms: i64, fails: impl Fn() -> bool) -> Option<()> {
        let survives = || (!fails()).then_some(());
        if let Some(from) = schedule.wanted(now_ms).map(|from| from.max(self.start)) {
            let end = (from + 1 + below(30)).min(self.schedule.len() as i64);
            schedule.scan((from..end).map(|offset| self.waiting(offset)), end);
        }
        let (most, mut target) = (1 + below(4) as usize, Target::Records);
        let mut moved = Vec::from_iter(schedule.due(now_ms).take(most));
        if moved.is_empty() {
            target = Target::Schedule;
            moved.extend(schedule.stragglers().take(most).map(|offset| self.waiting(offset)));
        }
        if moved.is_empty() {
            self.progress = Some(schedule.progress().encode(0));
            self.start = self.start.max(schedule.start());
            return survives();
        }
        let id = random_u64();
        schedule.begin(Move { id, target, from: 0 }, moved.clone(), now_ms);
        survives()?;
        self.progress = Some(schedule.progress().encode(0));
        survives()?;
        for Waiting { offset, .. } in moved {
            let (due_ms, number) = self.schedule[offset as usize];
            match target {
                Target::Schedule => self.schedule.push((due_ms, number)),
                Target::Records if due_ms > now_ms => panic!("23 in time: {number} is early"),
                Target::Records => self.records.push(number),
            }
        }
        self.moves.push(id);
        survives()?;
        schedule.end(true);
        Some(())
    }
}

fn walk() {
    let (mut disk, mut schedule, mut now_ms, mut sent) = (Disk::default(), Schedule::default(), 10_000, 0);
    for _ in 0..300 {
        for _ in 0..below(4) {
            let delay_ms = [0, -below(500), below(50), below(200), below(20_000)][below(5) as usize];
            disk.schedule.push((now_ms + delay_ms, sent));
            sent += 1;
        }
        // The clock sometimes goes back.
        now_ms += below(120) - 20;
        if disk.step(&mut schedule, now_ms, || below(25) == 0).is_none() {
            schedule = disk.next_leader();
        }
    }
    (0..2 * sent).for_each(|_| _ = disk.step(&mut schedule, now_ms + 30_000, || false));
    disk.records.sort_unstable();
    assert!(disk.records.into_iter().eq(0..sent), "23 in time: each record appears once");
    assert_eq!(disk.start, disk.schedule.len() as i64, "the whole log can be removed");
    assert!(disk.progress.unwrap().len() <= 6 + 2 * 24, "the steps are joined");
}

#[test]
fn each_record_is_moved_once_and_in_time_whenever_the_leader_fails() {
    (0..200).for_each(|seed| Simulation::new(seed).run(async { walk() }));
}
