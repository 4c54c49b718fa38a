//! Runs one seed, and returns the outcome.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use ringlog_reactor_sim::Simulation;

use crate::check;
use crate::cluster;
use crate::context::SharedHistory;
use crate::history::{Event, History, Outcome};
use crate::invariant::{Invariant, Violation};
use crate::machines::Scenario;
use crate::panics;
use crate::plan::{Incident, Plan};
use crate::plans::draw::{draw, draw_bare};

/// Marks that no run may reach, because they show a violation by the broker.
const NEVER: &[&str] = &["broker broke the protocol"];

/// What to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Order {
    /// Determines the run.
    pub seed: u64,
    /// A mutant that is switched on.
    pub mutant: Option<&'static str>,
    /// Whether to run twice and compare the traces.
    pub twice: bool,
    /// How many of the last events are kept. Keeping events slows a run down.
    pub events: usize,
    /// The run has only this incident, on a cluster with little other work.
    pub bare: Option<Incident>,
}

impl Order {
    /// One run of a seed.
    pub fn of(seed: u64) -> Order {
        Order { seed, mutant: None, twice: false, events: 0, bare: None }
    }

    /// The plan of the run.
    pub fn plan(&self) -> Plan {
        self.bare.map_or_else(|| draw(self.seed), |incident| draw_bare(self.seed, incident))
    }
}

/// The outcome of a run.
#[derive(Clone, Debug)]
pub struct RunOutcome {
    /// The order that was run.
    pub order: Order,
    /// All violations, at most one for each invariant.
    pub violations: Vec<Violation>,
    /// The hash of every choice and every completion.
    pub trace_hash: u64,
    /// Rare states, and how often they were reached.
    pub reached: BTreeMap<&'static str, u64>,
    /// The last events, as text.
    pub events: Vec<String>,
    /// Records that were acknowledged.
    pub acked: u64,
    /// Records that were read.
    pub read: u64,
}

/// Runs a seed and checks its history.
pub fn run(order: Order) -> RunOutcome {
    let (mut outcome, _) = run_with_history(order);
    if order.twice && outcome.violations.is_empty() {
        // The second run has other memory addresses, which must not change anything.
        let elsewhere: Vec<Vec<u8>> = (1..64).map(|size| Vec::with_capacity(size * 1_000 + 8)).collect();
        let again = run_with_history(order).0;
        drop(elsewhere);
        outcome.violations.extend(same(outcome.trace_hash, again.trace_hash).err());
    }
    outcome
}

/// Compares the trace hashes of two runs of one seed.
///
/// # Errors
/// If they differ.
pub fn same(one: u64, other: u64) -> Result<(), Violation> {
    if one == other {
        return Ok(());
    }
    let seen = format!("the trace of the first run has the hash {one:016x}, that of the second {other:016x}");
    Err(Violation::new(Invariant::Determinism, seen))
}

/// Runs a seed once, and also returns the history.
pub fn run_with_history(order: Order) -> (RunOutcome, History) {
    run_plan(order, order.plan())
}

/// Runs a plan.
pub fn run_plan(order: Order, plan: Plan) -> (RunOutcome, History) {
    let world = Rc::new(Simulation::new(order.seed));
    if order.events > 0 {
        world.keep_events(order.events);
    }
    world.set_mutant(order.mutant);
    let shared = SharedHistory::new(plan.trust(), plan.is_calm());
    if plan.disk.capacity_bytes.is_some() {
        shared.history().borrow_mut().has_small_disk();
    }
    if plan.nodes.len() > 1 {
        shared.history().borrow_mut().has_cluster();
    }
    let watch = panics::watch();
    let plan = Rc::new(plan);
    let scenarios = Scenario::all(&world, Rc::clone(&shared), &plan);
    let played = catch_unwind(AssertUnwindSafe(|| {
        world.run(async {
            match &scenarios[..] {
                [alone] => alone.clone().run().await,
                cluster => cluster::run(cluster).await,
            }
        })
    }));
    let mut panics = watch.seen();
    if played.is_err() && panics.is_empty() {
        panics.push("a panic without a message".to_owned());
    }
    let mut history = shared.history().take();
    for mark in NEVER.iter().filter(|mark| world.reached().contains_key(*mark)) {
        let end = history.events().last().map_or(0, |(at, _)| *at);
        history.push(end, Event::Broken(format!("{mark}, as a client has detected")));
    }
    let outcome = RunOutcome {
        order,
        violations: violations(&history, &panics),
        trace_hash: world.trace_hash(),
        reached: world.reached(),
        events: world.last_events(),
        acked: count(&history, |event| matches!(event, Event::Resolved(_, Outcome::Acked(..)))),
        read: count(&history, |event| matches!(event, Event::Read { .. })),
    };
    (outcome, history)
}

/// All violations of a run.
pub fn violations(history: &History, panics: &[String]) -> Vec<Violation> {
    let panicked = panics.first().map(|words| Violation::new(Invariant::NoPanic, words.clone()));
    panicked.into_iter().chain(check::violations(history)).collect()
}

/// The number of events for which `is_one` is true.
fn count(history: &History, is_one: impl Fn(&Event) -> bool) -> u64 {
    history.events().iter().filter(|(_, event)| is_one(event)).count() as u64
}
