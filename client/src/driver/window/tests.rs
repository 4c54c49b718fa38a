use super::*;
use crate::error::ErrorCode;

fn too_large() -> Refusal {
    Refusal { code: ErrorCode::BatchTooLarge, retryable: false, message: "too large".into() }
}

fn new(batch: u32) -> Returned<u32> {
    Returned { batch, in_doubt: false }
}

fn with_sent(count: u32) -> Window<u32> {
    let mut window = Window::default();
    (0..count).for_each(|batch| window.sent(new(batch)));
    window
}

fn answer(window: &mut Window<u32>, id: u64, answer: Answer) -> Completed<u32> {
    let mut completed = Vec::new();
    window.answer(id, answer, &mut completed);
    completed
}

fn taken(window: &mut Window<u32>) -> Vec<(u32, bool)> {
    std::iter::from_fn(|| window.take_resend()).map(|again| (again.batch, again.in_doubt)).collect()
}

#[test]
fn nothing_new_is_sent_while_a_refused_batch_has_not_gone_again() {
    let mut window = with_sent(2);
    assert!(answer(&mut window, 1, Answer::RefusedForNow).is_empty());
    assert!(!window.is_open(5), "one has come back");
    assert!(!window.collect_resends(), "the other is away");
    assert!(answer(&mut window, 2, Answer::GapBefore).is_empty());
    assert!(window.collect_resends());
    assert!(window.take_gap().is_none(), "the first is sent again, and then there is no gap");
    assert_eq!(taken(&mut window), [(0, false), (1, false)]);
}

#[test]
fn after_a_refusal_one_at_a_time_goes_until_one_is_accepted() {
    let mut window = with_sent(1);
    answer(&mut window, 1, Answer::RefusedForNow);
    window.collect_resends();
    assert!(window.is_open(5));
    let batch = window.take_resend().expect("it came back");
    window.sent(batch);
    assert!(!window.is_open(5), "probing");
    assert_eq!(answer(&mut window, 2, Answer::Accepted(7)), [(0, Ok(7))]);
    window.sent(new(1));
    assert!(window.is_open(5));
}

#[test]
fn what_may_be_in_the_log_is_sent_again_as_it_was() {
    let mut window = with_sent(3);
    answer(&mut window, 1, Answer::Lost);
    answer(&mut window, 2, Answer::Lost);
    answer(&mut window, 3, Answer::NotSent);
    assert!(window.collect_resends());
    assert!(window.take_gap().is_none());
    assert_eq!(taken(&mut window), [(0, true), (1, true), (2, false)]);
}

#[test]
fn without_a_stamp_a_lost_batch_is_not_sent_again() {
    let mut window = with_sent(1);
    assert_eq!(answer(&mut window, 1, Answer::Unknown), [(0, Err(DeliveryError::OutcomeUnknown))]);
    assert!(window.is_open(5));
}

#[test]
fn a_refusal_settles_its_own_batch_and_what_waits_is_numbered_again() {
    let mut window = with_sent(3);
    let refused = Err(DeliveryError::Refused(too_large()));
    assert_eq!(answer(&mut window, 2, Answer::Refused(too_large())), [(1, refused)]);
    assert!(!window.is_open(5), "the third will come back");
    assert_eq!(answer(&mut window, 1, Answer::Accepted(7)), [(0, Ok(7))]);
    assert!(answer(&mut window, 3, Answer::GapBefore).is_empty());
    assert!(window.collect_resends());
    assert_eq!(window.take_gap().map(|batches| batches.map(|batch| *batch).collect()), Some(vec![2]));
    assert!(window.is_open(5));
}

#[test]
fn what_is_in_doubt_is_not_numbered_again() {
    let mut window = with_sent(3);
    answer(&mut window, 1, Answer::Refused(too_large()));
    answer(&mut window, 2, Answer::Lost);
    answer(&mut window, 3, Answer::Lost);
    window.collect_resends();
    assert!(window.take_gap().is_none());
    assert!(window.is_open(5), "they are sent as they were, to learn what became of them");
    let again = window.take_resend().expect("two wait");
    window.sent(again);
    answer(&mut window, 4, Answer::GapBefore);
    window.collect_resends();
    assert!(window.take_gap().is_none(), "the other is still in doubt");
}

#[test]
fn a_batch_in_doubt_is_given_up_with_all_others_that_are() {
    let mut window = with_sent(3);
    answer(&mut window, 1, Answer::Lost);
    answer(&mut window, 2, Answer::Lost);
    answer(&mut window, 3, Answer::NotSent);
    window.collect_resends();
    let given_up: Vec<_> = window.give_up_first().iter().map(|again| (again.batch, again.in_doubt)).collect();
    assert_eq!(given_up, [(0, true), (1, true)]);
    assert_eq!(window.take_gap().map(Iterator::count), Some(1));
}

fn xorshift(state: &mut u64) -> u64 {
    *state ^= *state << 13;
    *state ^= *state >> 7;
    *state ^= *state << 17;
    *state
}

/// A batch of one record with its stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stamped {
    number: u32,
    epoch: i32,
    sequence: u32,
}

/// What a broker does with the batches of one producer.
#[derive(Default)]
struct Log {
    batches: Vec<Stamped>,
    epoch: i32,
    next: u32,
}

impl Log {
    fn take(&mut self, batch: Stamped) -> Answer {
        if batch.epoch < self.epoch {
            return Answer::Refused(too_large());
        }
        let next = if batch.epoch > self.epoch { 0 } else { self.next };
        let before = self.batches.iter().position(|there| *there == batch);
        match before {
            Some(offset) => Answer::Accepted(offset as i64),
            None if batch.sequence != next => Answer::GapBefore,
            None => {
                (self.epoch, self.next) = (batch.epoch, next + 1);
                self.batches.push(batch);
                Answer::Accepted(self.batches.len() as i64 - 1)
            }
        }
    }
}

/// A broker that refuses at random and answers out of order, and connections that are lost at random. The
/// broker still takes the batches that a lost connection had brought, at any later time. Its answers to them
/// are lost. After some time, the faults end, and each batch must get its result without being given up.
fn refuse_and_lose_at_random(rounds: u32) {
    const BATCHES: u32 = 40;
    const FAULTY_STEPS: u32 = 100;
    let mut seed = 0x5EED_0BED;
    for _ in 0..rounds {
        let mut window: Window<Stamped> = Window::default();
        let (mut log, mut next) = (Log::default(), 0);
        let (mut epoch, mut sequence) = (0, 0);
        let mut connections: Vec<VecDeque<(u64, Stamped)>> = vec![VecDeque::new()];
        let (mut answers, mut results) = (Vec::new(), Vec::new());
        let mut steps = 0;
        while results.len() < BATCHES as usize {
            steps += 1;
            assert!(steps < 100_000, "it comes to no end");
            window.collect_resends();
            let is_faulty = steps < FAULTY_STEPS;
            if is_faulty && window.first_resend().is_some() && xorshift(&mut seed).is_multiple_of(16) {
                let given_up = window.give_up_first();
                let error =
                    |in_doubt| if in_doubt { DeliveryError::OutcomeUnknown } else { DeliveryError::Closed };
                results.extend(given_up.into_iter().map(|again| (again.batch, Err(error(again.in_doubt)))));
            }
            if let Some(waiting) = window.take_gap() {
                (epoch, sequence) = (epoch + 1, 0);
                for batch in waiting {
                    (batch.epoch, batch.sequence) = (epoch, sequence);
                    sequence += 1;
                }
            }
            while window.is_open(5) && (window.first_resend().is_some() || next < BATCHES) {
                let returned = window.take_resend().unwrap_or_else(|| {
                    let batch = Stamped { number: next, epoch, sequence };
                    (next, sequence) = (next + 1, sequence + 1);
                    Returned { batch, in_doubt: false }
                });
                current(&mut connections).push_back((window.next_flight(), returned.batch));
                window.sent(returned);
            }
            if is_faulty && xorshift(&mut seed).is_multiple_of(16) {
                let unanswered = current(&mut connections).iter().map(|(id, _)| *id);
                for id in unanswered.chain(answers.drain(..).map(|(id, _)| id)) {
                    window.answer(id, Answer::Lost, &mut results);
                }
                connections.push(VecDeque::new());
            }
            let place = xorshift(&mut seed) as usize % connections.len();
            if let Some((id, batch)) = connections[place].pop_front() {
                let reply = match xorshift(&mut seed) % 8 {
                    0 if is_faulty => Answer::RefusedForNow,
                    1 if is_faulty => Answer::Refused(too_large()),
                    _ => log.take(batch),
                };
                if place == connections.len() - 1 {
                    answers.push((id, reply));
                }
            }
            if !answers.is_empty() && xorshift(&mut seed).is_multiple_of(2) {
                let (id, reply) = answers.swap_remove(xorshift(&mut seed) as usize % answers.len());
                window.answer(id, reply, &mut results);
            }
        }
        // The last copies arrive after the producer has all its results.
        connections.into_iter().flatten().for_each(|(_, batch)| drop(log.take(batch)));
        check(&log, &results, BATCHES);
    }
}

fn current(connections: &mut [VecDeque<(u64, Stamped)>]) -> &mut VecDeque<(u64, Stamped)> {
    connections.last_mut().expect("there is always one")
}

fn check(log: &Log, results: &Completed<Stamped>, batches: u32) {
    let there: Vec<u32> = log.batches.iter().map(|batch| batch.number).collect();
    assert!(there.is_sorted_by(|a, b| a < b), "in order, each once: {there:?}");
    let mut seen: Vec<u32> = results.iter().map(|(batch, _)| batch.number).collect();
    seen.sort_unstable();
    assert_eq!(seen, (0..batches).collect::<Vec<_>>(), "each has one result");
    for (batch, result) in results {
        let offset = there.iter().position(|number| *number == batch.number);
        match result {
            Ok(acked) => assert_eq!(offset, Some(*acked as usize)),
            Err(DeliveryError::OutcomeUnknown) => {}
            Err(_) => assert_eq!(offset, None, "{batch:?} was said not to be in the log"),
        }
    }
}

#[test]
fn whatever_is_refused_or_lost_the_log_has_each_batch_once_and_in_order() {
    refuse_and_lose_at_random(2_000);
}

#[cfg(feature = "mutants")]
#[test]
fn wrong_orders_and_doubled_batches_are_found() {
    use ringlog_reactor_sim::Simulation;
    use std::panic::catch_unwind;
    let mutants = ["lost-batch-not-in-doubt", "doubtful-renumbered"];
    for mutant in mutants {
        let found = catch_unwind(|| {
            let simulation = Simulation::new(1);
            simulation.set_mutant(Some(mutant));
            simulation.run(async { refuse_and_lose_at_random(200) });
        });
        assert!(found.is_err(), "{mutant}");
    }
}
