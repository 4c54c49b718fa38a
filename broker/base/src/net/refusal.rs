//! The refusals of clients that the command line knows by their text. It then waits for the recovery.

/// The refusal of a node that recovers.
pub const RECOVERS_IN_CLUSTER: &str = "this node recovers its data directory; ask another one, or try again";
/// As [`RECOVERS_IN_CLUSTER`], for a broker without a cluster.
pub const RECOVERS_ALONE: &str = "this broker recovers its data directory; try again";
