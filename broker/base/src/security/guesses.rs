//! Limits how fast one machine can try passwords of one user.
//!
//! A pause only after wrong passwords would not help, because a missing quick answer would reveal the result.
//! So a right password waits as long as a wrong one. Other users of that machine, and that user on other
//! machines, do not wait.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use ringlog_reactor::{Instant, now};

use super::by_machine::machine_of;
use super::unserved::short;
use crate::limits::{GUESS_EVERY, MAX_GUESSED_USERS, MAX_LOGIN_PAUSE, QUICK_GUESSES};

/// The recent wrong passwords, by machine and user.
#[derive(Debug, Default)]
pub struct Guesses(Mutex<BTreeMap<(IpAddr, String), Debt>>);

#[derive(Debug)]
struct Debt {
    /// When the debt is paid off. Each wrong password adds one [`GUESS_EVERY`].
    paid_at: Instant,
    user_exists: bool,
}

/// A password that was checked.
#[derive(Clone, Copy, Debug)]
pub struct Guess<'a> {
    pub address: IpAddr,
    pub user: &'a str,
    pub user_exists: bool,
    pub is_right: bool,
}

impl Guesses {
    /// Counts a password, and returns how long its answer waits. `None`: it gets no answer.
    pub fn count(&self, guess: Guess<'_>) -> Option<Duration> {
        let (mut all, now) = (self.0.lock().expect("no holder panics"), now());
        let key = (machine_of(guess.address), short(guess.user));
        let paid_at = all.get(&key).map_or(now, |debt| debt.paid_at.max(now));
        let wait = (paid_at - now).saturating_sub(GUESS_EVERY * QUICK_GUESSES);
        if wait > MAX_LOGIN_PAUSE {
            return None;
        }
        if !guess.is_right {
            if all.len() >= MAX_GUESSED_USERS {
                // Guesses for unknown users must not displace those for real users.
                all.retain(|_, debt| debt.user_exists && debt.paid_at > now);
                while all.len() > MAX_GUESSED_USERS / 2 {
                    all.pop_first();
                }
            }
            all.insert(key, Debt { paid_at: paid_at + GUESS_EVERY, user_exists: guess.user_exists });
        }
        Some(wait)
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn invented_names_displace_no_user_and_the_table_is_bounded() {
        Simulation::new(1).run(async {
            let guesses = Guesses::default();
            let wrong = Guess { address: [1; 4].into(), user: "alice", user_exists: true, is_right: false };
            let waits = Vec::from_iter(std::iter::from_fn(|| guesses.count(wrong)).take(100));
            let quick = waits.iter().filter(|wait| wait.is_zero()).count();
            assert_eq!((quick as u32, waits.last()), (QUICK_GUESSES + 1, Some(&MAX_LOGIN_PAUSE)));
            for user_exists in [false, true] {
                assert_eq!(guesses.count(Guess { is_right: true, ..wrong }), None);
                for name in 0..2 * MAX_GUESSED_USERS {
                    guesses.count(Guess { user: &format!("b{name}"), user_exists, ..wrong });
                    assert!(guesses.0.lock().unwrap().len() <= MAX_GUESSED_USERS);
                }
            }
        });
    }
}
