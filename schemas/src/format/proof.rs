//! The search that all checks of compatibility share.
//!
//! A *claim* states that a part of the reader can read a part of the writer. A format lists what each claim
//! *needs*: mostly other claims. Schemas can be recursive, so claims can need each other in a cycle. A claim
//! holds unless a failure can be derived for it.
//!
//! The search visits each claim once and uses no recursion. So a long chain of types needs no stack, and a
//! type that is reached on many paths needs no more time than others.

use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::Hash;

use super::errors::shortened;
use crate::limits::{MAX_COMPARISON_STEPS, MAX_REASONS};

/// The steps that the search itself spends on a need, and on each claim in it.
const STEPS_PER_NEED: usize = 4;
/// The most steps of a path that a reason shows.
const MAX_PATH_STEPS: usize = 16;

/// A condition of a claim.
pub enum Need<C> {
    /// The claim fails for this reason.
    Never(String),
    /// Another claim must hold. The text is the step on the path to it, and is empty for the same place.
    Also(String, C),
    /// One of these claims must hold. The text is the reason if none does.
    OneOf(Vec<C>, String),
}

/// The steps that a check may still take.
pub struct Budget(usize);

/// The budget is used up.
pub struct TooComplex;

impl Budget {
    pub fn spend(&mut self, steps: usize) -> Result<(), TooComplex> {
        self.0 = self.0.checked_sub(steps).ok_or(TooComplex)?;
        Ok(())
    }
}

/// A need, with the indexes of its claims. The need fails when all these claims have failed.
struct Condition {
    owner: usize,
    claims: Vec<usize>,
    left: usize,
    step: String,
    reason: Option<String>,
}

#[derive(Default)]
struct Node {
    conditions: Vec<usize>,
    needed_by: Vec<usize>,
    has_failed: bool,
}

#[derive(Default)]
struct Graph {
    nodes: Vec<Node>,
    conditions: Vec<Condition>,
}

/// The reasons why `root` fails, each with its path. `needs` lists the conditions of a claim.
pub fn failures<C: Clone + Eq + Hash>(
    root: C,
    needs: impl FnMut(&C, &mut Budget) -> Result<Vec<Need<C>>, TooComplex>,
) -> Vec<String> {
    let Ok(mut graph) = explore(root, needs) else {
        let limit = MAX_COMPARISON_STEPS;
        return vec![format!("the schemas are too complex: comparing them takes more than {limit} steps")];
    };
    graph.spread_failures();
    graph.reasons()
}

fn explore<C: Clone + Eq + Hash>(
    root: C,
    mut needs: impl FnMut(&C, &mut Budget) -> Result<Vec<Need<C>>, TooComplex>,
) -> Result<Graph, TooComplex> {
    let mut budget = Budget(MAX_COMPARISON_STEPS);
    let mut graph = Graph { nodes: vec![Node::default()], conditions: Vec::new() };
    let mut numbers = HashMap::from([(root.clone(), 0)]);
    let mut open = vec![(0, root)];
    while let Some((owner, claim)) = open.pop() {
        for need in needs(&claim, &mut budget)? {
            let (claims, step, reason) = match need {
                Need::Never(reason) => (Vec::new(), String::new(), Some(reason)),
                Need::Also(step, claim) => (vec![claim], step, None),
                Need::OneOf(claims, reason) => (claims, String::new(), Some(reason)),
            };
            let text_bytes = step.len() + reason.as_ref().map_or(0, String::len);
            budget.spend(STEPS_PER_NEED * (1 + claims.len()) + text_bytes / 16)?;
            let mut condition = Condition { owner, claims: Vec::new(), left: claims.len(), step, reason };
            for claim in claims {
                let number = *numbers.entry(claim).or_insert_with_key(|claim| {
                    open.push((graph.nodes.len(), claim.clone()));
                    graph.nodes.push(Node::default());
                    graph.nodes.len() - 1
                });
                graph.nodes[number].needed_by.push(graph.conditions.len());
                condition.claims.push(number);
            }
            graph.nodes[owner].conditions.push(graph.conditions.len());
            graph.conditions.push(condition);
        }
    }
    Ok(graph)
}

impl Graph {
    fn spread_failures(&mut self) {
        let impossible = self.conditions.iter().filter(|condition| condition.left == 0);
        let mut failed: Vec<usize> = impossible.map(|condition| condition.owner).collect();
        while let Some(number) = failed.pop() {
            if std::mem::replace(&mut self.nodes[number].has_failed, true) {
                continue;
            }
            for &index in &self.nodes[number].needed_by {
                let condition = &mut self.conditions[index];
                condition.left -= 1;
                if condition.left == 0 {
                    failed.push(condition.owner);
                }
            }
        }
    }

    /// Follows the failed conditions from the root, so that each reason has its shortest path.
    fn reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        let mut reached = HashSet::from([0]);
        let mut open = VecDeque::from([(0, Vec::<&str>::new())]);
        while let Some((number, path)) = open.pop_front() {
            let conditions = self.nodes[number].conditions.iter().map(|&index| &self.conditions[index]);
            for condition in conditions.filter(|condition| condition.left == 0) {
                if let Some(reason) = &condition.reason {
                    let steps: Vec<String> = path.iter().map(|step| shortened(step, 100)).collect();
                    let reason = format!("at /{}: {reason}", steps.join("/"));
                    if !reasons.contains(&reason) {
                        reasons.push(reason);
                    }
                    if reasons.len() == MAX_REASONS {
                        return reasons;
                    }
                }
                for &claim in condition.claims.iter().filter(|_| condition.reason.is_none()) {
                    if reached.insert(claim) {
                        open.push_back((claim, longer(&path, &condition.step)));
                    }
                }
            }
        }
        reasons
    }
}

/// A path with one more step. The end of a very long path is left out.
fn longer<'a>(path: &[&'a str], step: &'a str) -> Vec<&'a str> {
    let mut path = path.to_vec();
    match path.len() {
        _ if step.is_empty() => {}
        ..MAX_PATH_STEPS => path.push(step),
        MAX_PATH_STEPS => path.push("…"),
        _ => {}
    }
    path
}
