//! Marks and mutants in production code, for tests in the simulation. A mark counts a rare state. A mutant is
//! a bug that a test can switch on. Outside of a simulation, marks do nothing.

use crate::core;

/// Counts a rare state, for `Simulation::reached`. Tests use it to prove that they reach this state.
/// Only for rarely executed code.
pub fn reached(mark: &'static str) {
    core::try_with(|core| {
        if let Some(machine) = core.machine() {
            machine.reach(mark);
        }
    });
}

/// Adds a line to the trace of the simulation, and to its hash.
pub fn note(text: &str) {
    core::try_with(|core| {
        if let Some(machine) = core.machine() {
            machine.note(text);
        }
    });
}

/// The release of the software on this simulated machine, as its test has set it with `Host::set_release`.
/// `None`: the current release, as everywhere outside of a simulation.
pub fn release() -> Option<u8> {
    core::try_with(|core| core.machine().and_then(|machine| machine.release())).flatten()
}

/// The limit `real`, or `short` in a simulation whose test has called `Simulation::shorten_limits`. For
/// limits that take a test too long to reach.
pub fn shortened<T>(real: T, short: T) -> T {
    let is_short = core::try_with(|core| core.machine().is_some_and(|machine| machine.has_short_limits()));
    if is_short == Some(true) { short } else { real }
}

/// Whether the mutant `name` is switched on. In a simulation, `Simulation::set_mutant` or `Host::set_mutant`
/// switches it on; on a real machine, the variable `RINGLOG_REAL_MUTANT` does. A test that passes with the
/// mutant is too weak.
#[cfg(feature = "mutants")]
pub fn mutant(name: &'static str) -> bool {
    static REAL: std::sync::LazyLock<Option<String>> =
        std::sync::LazyLock::new(|| std::env::var("RINGLOG_REAL_MUTANT").ok());
    let simulated = core::try_with(|core| core.machine().map(|machine| machine.has_mutant(name)));
    simulated.flatten().unwrap_or_else(|| REAL.as_deref() == Some(name))
}

/// Whether the mutant `name` is switched on. Always false without the feature `mutants`.
#[cfg(not(feature = "mutants"))]
#[inline(always)]
pub const fn mutant(_name: &'static str) -> bool {
    false
}
