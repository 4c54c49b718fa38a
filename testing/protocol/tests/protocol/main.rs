//! Tests of the protocol through its public interface. They are one program, so that it is linked once.
#![forbid(unsafe_code)]

mod batch_golden;
mod batch_records;
mod batch_walk;
mod frames;
mod invalid_batches;
mod invalid_frames;
mod wire_golden;
