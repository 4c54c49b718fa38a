//! Tests of the storage through its public interface. They are one program, so that `common` is compiled and
//! linked once.

mod at_random;
mod check;
mod common;
mod compaction;
mod crash;
mod damage;
mod misplaced;
#[cfg(feature = "mutants")]
mod mutants;
mod not_now;
mod replica;
mod restart;
mod resumed;
mod retention;
mod rot;
mod scenarios;
mod side_files;
mod watermarks;
