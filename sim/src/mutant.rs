//! What a mutant is, and which tests must find it.

use crate::plan::Incident;
use crate::plans::draw::draw;

/// A bug that can be switched on.
#[derive(Clone, Copy, Debug)]
pub struct Mutant {
    /// The name of its switch in the code.
    pub name: &'static str,
    /// What the mutant does wrong.
    pub what: &'static str,
    /// The invariant that it breaks.
    pub breaks: &'static str,
    /// The tests that must find it.
    pub finder: Finder,
}

/// The tests that must find a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finder {
    /// Runs of whole nodes, within fifty seeds.
    Nodes,
    /// Runs with a cluster of several brokers.
    Clusters,
    /// Only runs whose plans have services.
    Services,
    /// Runs with this incident of a cluster.
    Incident(Incident),
    /// Random walks of one partition's replicas, and of the metadata quorum, in `replication/tests/`.
    Replication,
    /// Random walks of one queue, in `queue/tests/`.
    Queue,
    /// Tests of the object store alone, in `remote/src/tests/`.
    Remote,
    /// Tests of the storage alone, in `testing/storage/`. Whole nodes reach these states too rarely.
    Storage,
    /// Unit tests of the client, in `client/src/`. Whole nodes rarely refuse a batch between two that they
    /// accept, and a history does not show which records an application did not get.
    Client,
    /// Tests of the broker, in `broker/`.
    Broker,
    /// Tests of ACLs and authentication alone, in `security/tests/`.
    Security,
    /// Tests on a real machine, which `scripts/machine-mutants` names. The simulation has no HTTP.
    Machine,
}

/// A mutant that runs of whole nodes must find.
pub const fn mutant(name: &'static str, what: &'static str, breaks: &'static str) -> Mutant {
    Mutant { name, what, breaks, finder: Finder::Nodes }
}

impl Mutant {
    /// The seeds that may find the mutant, from `first` on.
    pub fn seeds(&self, first: u64) -> impl Iterator<Item = u64> + Send + use<> {
        let finder = self.finder;
        (first..).filter(move |seed| match finder {
            Finder::Clusters => draw(*seed).nodes.len() > 1,
            Finder::Services => draw(*seed).services,
            Finder::Incident(incident) => draw(*seed).incidents.contains(&incident),
            _ => true,
        })
    }

    /// Whether runs of whole nodes must find it.
    pub fn is_for_runs(&self) -> bool {
        matches!(self.finder, Finder::Nodes | Finder::Clusters | Finder::Services | Finder::Incident(_))
    }

    /// Names other tests that must find it.
    pub const fn found_by(self, finder: Finder) -> Mutant {
        Mutant { finder, ..self }
    }
}
