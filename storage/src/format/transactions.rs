//! The transactions of a partition, as they are stored in a checkpoint: the open ones, those whose marker a
//! cut may remove, and the aborted ones.

use super::fields::{FormatError, i64_at, u32_at};
use crate::partition::transactions::{AbortedTransaction, EndedTransaction, Transactions};

/// Bytes before the transactions: how many of each kind there are.
pub const HEADER_BYTES: usize = 12;
/// Bytes of an open transaction.
pub const OPEN_BYTES: usize = 16;
/// Bytes of an ended transaction whose marker may be removed.
pub const ENDED_BYTES: usize = 24;
/// Bytes of an aborted transaction.
pub const ABORTED_BYTES: usize = 32;

/// Adds the transactions to `out`.
pub fn encode_into(out: &mut Vec<u8>, transactions: &Transactions) {
    let counts = [transactions.open().len(), transactions.ended().len(), transactions.aborted().len()];
    counts.iter().for_each(|count| out.extend_from_slice(&(*count as u32).to_le_bytes()));
    let mut put = |fields: &[i64]| {
        fields.iter().for_each(|field| out.extend_from_slice(&field.to_le_bytes()));
    };
    transactions.open().for_each(|(producer, first)| put(&[producer, first]));
    transactions.ended().for_each(|one| put(&[one.producer, one.first_offset, one.marker]));
    transactions.aborted().for_each(|one| put(&[one.producer, one.first_offset, one.marker, one.later_from]));
}

/// Takes the transactions from the front of `bytes`. All of them are before `next_offset`.
pub fn take(bytes: &mut &[u8], next_offset: i64) -> Result<Transactions, FormatError> {
    let impossible = FormatError::Field("transactions");
    let (header, mut rest) = bytes.split_at_checked(HEADER_BYTES).ok_or(impossible)?;
    let mut take = |count_at: usize, each: usize| {
        let (all, after) = rest.split_at_checked(u32_at(header, count_at) as usize * each)?;
        rest = after;
        Some(all.chunks_exact(each))
    };
    let open = take(0, OPEN_BYTES).ok_or(impossible)?.map(|one| (i64_at(one, 0), i64_at(one, 8)));
    let ended = take(4, ENDED_BYTES).ok_or(impossible)?.map(|one| EndedTransaction {
        producer: i64_at(one, 0),
        first_offset: i64_at(one, 8),
        marker: i64_at(one, 16),
    });
    let aborted = take(8, ABORTED_BYTES).ok_or(impossible)?.map(|one| AbortedTransaction {
        producer: i64_at(one, 0),
        first_offset: i64_at(one, 8),
        marker: i64_at(one, 16),
        later_from: i64_at(one, 24),
    });
    *bytes = rest;
    let transactions = Transactions::restore(open.collect(), ended.collect(), aborted.collect());
    transactions.filter(|all| !all.is_empty() && all.is_before(next_offset)).ok_or(impossible)
}
