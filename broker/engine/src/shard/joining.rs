//! Producers that wait to learn whether a partition is part of their transaction.
//!
//! Before the first batch of a transaction, the owner of the partition asks the transaction's coordinator. If
//! the transaction ends before the answer comes, the answer does not count: the batch would come after the
//! marker, and no other marker would follow (KIP-890).

use std::cell::RefCell;
use std::collections::BTreeSet;

use ringlog_reactor::marks::mutant;
use ringlog_storage::PartitionId;

/// The producers whose request to the transaction coordinator is in flight, each with its partition.
#[derive(Default)]
pub struct Joining {
    asking: RefCell<BTreeSet<(PartitionId, i64)>>,
}

impl Joining {
    /// Notes that a producer's request to the coordinator begins.
    pub fn begin(&self, partition: PartitionId, producer: i64) {
        self.asking.borrow_mut().insert((partition, producer));
    }

    /// Notes that the transaction of a producer has ended in a partition.
    pub fn ended(&self, partition: PartitionId, producer: i64) {
        self.asking.borrow_mut().remove(&(partition, producer));
    }

    /// Notes the coordinator's answer. Returns false if the transaction has ended meanwhile.
    pub fn answered(&self, partition: PartitionId, producer: i64) -> bool {
        self.asking.borrow_mut().remove(&(partition, producer)) || mutant("late-answer-counts")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionId = PartitionId { topic: 1, partition: 2 };

    fn counts(end: impl Fn(&Joining)) -> bool {
        let joining = Joining::default();
        joining.begin(PARTITION, 7);
        end(&joining);
        joining.answered(PARTITION, 7)
    }

    #[test]
    fn an_answer_after_the_end_of_the_transaction_does_not_count() {
        assert!(counts(|_| ()));
        assert!(counts(|joining| joining.ended(PARTITION, 8)));
        assert!(!counts(|joining| joining.ended(PARTITION, 7)));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_late_answer_that_counts_is_found() {
        let simulation = ringlog_reactor_sim::Simulation::new(1);
        simulation.set_mutant(Some("late-answer-counts"));
        assert!(simulation.run(async { counts(|joining| joining.ended(PARTITION, 7)) }));
    }
}
