//! The state of an idempotent producer in a partition, as it is stored in a checkpoint.

use std::collections::VecDeque;

use super::fields::{FormatError, array_at, i64_at, put, u32_at};
use crate::limits::REMEMBERED_BATCHES;
use crate::partition::producers::{ProducedBatch, ProducerState};

/// Bytes before the batches.
pub const HEADER_BYTES: usize = 24;
/// Bytes of each batch.
pub const BATCH_BYTES: usize = 16;

const ID: usize = 0;
const EPOCH: usize = 8;
const BATCHES: usize = 10;
const NEXT_SEQUENCE: usize = 12;
const LAST_WRITE: usize = 16;

const SEQUENCE: usize = 0;
const LAST_OFFSET_DELTA: usize = 4;
const BASE_OFFSET: usize = 8;

const _: () = assert!(LAST_WRITE + 8 == HEADER_BYTES && BASE_OFFSET + 8 == BATCH_BYTES);

/// Adds a producer to `out`.
pub fn encode_into(out: &mut Vec<u8>, id: i64, state: &ProducerState) {
    let from = out.len();
    out.resize(from + HEADER_BYTES + state.batches.len() * BATCH_BYTES, 0);
    let (header, batches) = out[from..].split_at_mut(HEADER_BYTES);
    put(header, ID, &id.to_le_bytes());
    put(header, EPOCH, &state.epoch.to_le_bytes());
    put(header, BATCHES, &(state.batches.len() as u16).to_le_bytes());
    put(header, NEXT_SEQUENCE, &state.next_sequence.to_le_bytes());
    put(header, LAST_WRITE, &state.last_write_ms.to_le_bytes());
    for (batch, slot) in state.batches.iter().zip(batches.chunks_exact_mut(BATCH_BYTES)) {
        put(slot, SEQUENCE, &batch.sequence.to_le_bytes());
        put(slot, LAST_OFFSET_DELTA, &((batch.last_offset - batch.base_offset) as u32).to_le_bytes());
        put(slot, BASE_OFFSET, &batch.base_offset.to_le_bytes());
    }
}

/// Takes a producer from the front of `bytes`. All its batches must end before `next_offset`.
pub fn take(bytes: &mut &[u8], next_offset: i64) -> Result<(i64, ProducerState), FormatError> {
    let impossible = FormatError::Field("producer");
    let (header, rest) = bytes.split_at_checked(HEADER_BYTES).ok_or(impossible)?;
    let count = u16::from_le_bytes(array_at(header, BATCHES)) as usize;
    let (batches, rest) = rest.split_at_checked(count * BATCH_BYTES).ok_or(impossible)?;
    *bytes = rest;
    let batch = |slot: &[u8]| {
        let base_offset = i64_at(slot, BASE_OFFSET);
        let last_offset = base_offset.checked_add(u32_at(slot, LAST_OFFSET_DELTA).into())?;
        Some(ProducedBatch { sequence: u32_at(slot, SEQUENCE) as i32, base_offset, last_offset })
    };
    let batches: Option<VecDeque<_>> = batches.chunks_exact(BATCH_BYTES).map(batch).collect();
    let state = ProducerState {
        epoch: i16::from_le_bytes(array_at(header, EPOCH)),
        next_sequence: u32_at(header, NEXT_SEQUENCE) as i32,
        last_write_ms: i64_at(header, LAST_WRITE),
        batches: batches.ok_or(impossible)?,
    };
    let id = i64_at(header, ID);
    let mut end = 0;
    let follows = |batch: &ProducedBatch| {
        let follows = batch.sequence >= 0 && batch.base_offset >= end && batch.last_offset < next_offset;
        end = batch.last_offset.saturating_add(1);
        follows
    };
    let is_sane = id >= 0 && state.epoch >= 0 && state.next_sequence >= 0 && count <= REMEMBERED_BATCHES;
    if is_sane && state.batches.iter().all(follows) { Ok((id, state)) } else { Err(impossible) }
}
