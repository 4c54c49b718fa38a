//! Finds subschemas that are equal except for their annotations and the paths of their references.
//!
//! An unchanged subschema is compatible, even if it has keywords that no other rule can judge.

use std::collections::{HashMap, HashSet};

use super::graph::{At, Constant};
use crate::format::proof::{Budget, TooComplex};

type Pair<'a> = (At<'a>, At<'a>);

/// A cache of the comparisons that were made.
#[derive(Default)]
pub struct Same<'a>(HashMap<Pair<'a>, bool>);

impl<'a> Same<'a> {
    pub fn check(&mut self, one: At<'a>, other: At<'a>, budget: &mut Budget) -> Result<bool, TooComplex> {
        // Each pair has the index of the pair that led to it.
        let mut pairs = vec![((one, other), None)];
        let mut seen = HashSet::from([(one, other)]);
        let mut next = 0;
        while let Some(&(pair @ (one, other), _)) = pairs.get(next) {
            budget.spend(2)?;
            let known = self.0.get(&pair).copied();
            if known == Some(false) || (known.is_none() && !look_alike(one, other, budget)?) {
                let path = std::iter::successors(Some(next), |&index| pairs[index].1);
                self.0.extend(path.map(|index| (pairs[index].0, false)));
                return Ok(false);
            }
            for &keyword in one.node().children.keys().filter(|_| known.is_none()) {
                let children = one.children(keyword).zip(other.children(keyword));
                let children = children.map(|((_, one), (_, other))| (one, other));
                pairs.extend(children.filter(|&pair| seen.insert(pair)).map(|pair| (pair, Some(next))));
            }
            next += 1;
        }
        self.0.extend(seen.into_iter().map(|pair| (pair, true)));
        Ok(true)
    }
}

/// Whether two subschemas have the same checks, and children at the same keys.
fn look_alike(one: At<'_>, other: At<'_>, budget: &mut Budget) -> Result<bool, TooComplex> {
    let constant_count = |at: At<'_>| at.checks().constants.as_ref().map(|constants| constants.len());
    let one_node = one.node();
    let other_node = other.node();
    if one_node.steps != other_node.steps || constant_count(one) != constant_count(other) {
        return Ok(false);
    }
    budget.spend(
        one_node.steps + one.checks().constants.iter().flatten().map(Constant::steps).sum::<usize>(),
    )?;
    let mut keys = one_node.children.values().zip(other_node.children.values());
    Ok(!one.checks().is_dynamic
        && one.checks() == other.checks()
        && one_node.children.keys().eq(other_node.children.keys())
        && keys.all(|(one, other)| one.keys().eq(other.keys())))
}
