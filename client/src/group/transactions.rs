//! The offsets of a member in a transaction.
//!
//! Invariant: if a transaction with offsets does not commit, the member reads again from its last commit.
//! Otherwise its next commit would pass over the records of that transaction. Tested by
//! `an_aborted_transaction_rewinds_its_consumer`.

use std::sync::Arc;

use ringlog_protocol::messages::TransactionReply;

use super::consumer::GroupConsumer;
use super::membership::Commit;
use crate::consumer::inbox::Inbox;
use crate::error::TransactionError;
use crate::platform::marks::mutant;

/// Rewinds a member when it is dropped, unless the transaction with its offsets is committed.
#[derive(Debug)]
pub(crate) struct Rewind {
    inbox: Arc<Inbox>,
    /// The member's count of resets when its offsets joined the transaction. If that has changed, the member
    /// is rewound already.
    resets: Option<u64>,
}

impl Rewind {
    /// The transaction has ended.
    pub fn ended(mut self, is_committed: bool) {
        self.resets.take_if(|_| is_committed);
    }
}

impl Drop for Rewind {
    fn drop(&mut self) {
        self.inbox.with(|queues| {
            if self.resets == Some(queues.resets()) && !mutant("abort-unnoticed") {
                queues.rewind(false);
            }
        });
    }
}

impl GroupConsumer {
    /// The offsets for a transaction, which keeps `consumers` until its end.
    #[inline]
    pub(crate) fn offsets_for(
        &mut self,
        transaction: (Arc<str>, TransactionReply),
        consumers: &mut Vec<Rewind>,
    ) -> Result<Commit, TransactionError> {
        if !self.committer.member.plan.commits().is_manual {
            return Err(TransactionError::CommitsItself);
        }
        self.empty_hand();
        let inbox = Arc::clone(&self.committer.member.inbox);
        let (snapshot, resets, must_abort) =
            inbox.with(|queues| (queues.snapshot(|_| true), Some(queues.resets()), queues.must_abort()));
        if must_abort {
            self.rewind();
            return Err(TransactionError::PartitionsLost);
        }
        let is_known = |known: &Rewind| Arc::ptr_eq(&known.inbox, &inbox) && known.resets == resets;
        if !snapshot.offsets.is_empty() && !consumers.iter().any(is_known) {
            consumers.push(Rewind { inbox, resets });
        }
        Ok(Commit { snapshot, transaction: Some(transaction) })
    }

    /// The error that explains why the member has lost its partitions. A process that was replaced must not
    /// try again: it would take the transactional id away from its successor.
    pub(crate) fn cause_of_loss(&self) -> TransactionError {
        self.committer.member.replaced().map_or(TransactionError::PartitionsLost, TransactionError::from)
    }

    pub(crate) async fn commit_in_transaction(&mut self, commit: Commit) -> Result<(), TransactionError> {
        if self.committer.send(commit).await? {
            return Ok(());
        }
        self.rewind();
        Err(TransactionError::PartitionsLost)
    }
}
