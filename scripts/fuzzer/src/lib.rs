//! A fuzzer for decoders. The targets are ordinary tests next to the code that they test. This crate is the
//! engine.
//!
//! A target starts with valid inputs: those that the test creates, and those of a real broker in
//! `fuzz/corpus/<target>/` of its package. They are changed in ways that break decoders: flipped bits,
//! extreme numbers, wrong lengths and counts, parts copied from another input, missing ends. In half of the
//! cases the target corrects checksums and lengths afterwards, so that the code after those checks is reached
//! too. An input that is refused with a new error message is kept and changed further. The messages replace
//! coverage data, which an ordinary build of the tests does not have. Decision 0043 in `docs/decisions/` says
//! why this is no library.
//!
//! For every input, the engine checks that there is no panic and that the memory stays within the target's
//! limit. The target itself checks that an accepted input was decoded correctly.
//!
//! Variables: `RINGLOG_FUZZ_SECONDS`: how long each target runs, with a random seed. Without it, each target
//! takes at most a second, and every run is the same. `RINGLOG_FUZZ_SEED`: repeats a run. `scripts/fuzz` runs
//! all targets.
#![forbid(unsafe_code)]

mod corpus;
mod mutate;
mod random;

use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::time::{Duration, Instant};

pub use mutate::mutate;
pub use random::Random;

/// The number of inputs in a short run.
const ROUNDS: u64 = 20_000;
/// The most inputs that are kept because of a new error message.
const MAX_KEPT: usize = 1_024;
/// The largest size of an input.
const MAX_BYTES: usize = 1 << 20;
/// A short run has fewer rounds if the valid inputs are larger than this on average.
const LARGE_BYTES: usize = 4 << 10;

/// Whether a target accepts an input. `Err` has the reason for a refusal.
pub type Verdict = Result<(), String>;

type Mend<'a> = Box<dyn Fn(&mut Vec<u8>) + 'a>;

/// A decoder, and its valid inputs.
pub struct Target<'a> {
    name: &'static str,
    seeds: Vec<Vec<u8>>,
    mend: Option<Mend<'a>>,
    base_bytes: usize,
    bytes_per_byte: usize,
    rounds: u64,
}

impl<'a> Target<'a> {
    /// A target without inputs.
    pub fn new(name: &'static str) -> Target<'a> {
        Target {
            name,
            seeds: Vec::new(),
            mend: None,
            base_bytes: 64 << 10,
            bytes_per_byte: 64,
            rounds: ROUNDS,
        }
    }

    /// Adds valid inputs that the test creates.
    pub fn seeds<T: Into<Vec<u8>>>(mut self, seeds: impl IntoIterator<Item = T>) -> Target<'a> {
        self.seeds.extend(seeds.into_iter().map(Into::into));
        self
    }

    /// Adds valid inputs of a real broker: the files in `fuzz/corpus/<target>/` of the package. `package` is
    /// the package's folder, from `env!("CARGO_MANIFEST_DIR")`.
    ///
    /// # Panics
    /// If there are no files.
    pub fn corpus(mut self, package: &str) -> Target<'a> {
        self.seeds.extend(corpus::read(package, self.name));
        self
    }

    /// Sets a function that corrects a changed input, for example its checksum, so that later checks are
    /// reached.
    pub fn mending(mut self, mend: impl Fn(&mut Vec<u8>) + 'a) -> Target<'a> {
        self.mend = Some(Box::new(mend));
        self
    }

    /// Sets the memory limit: a fixed part, and a part for each byte of the input. The default is 64 KiB and
    /// 64 bytes.
    pub fn allowing(mut self, base_bytes: usize, bytes_per_byte: usize) -> Target<'a> {
        (self.base_bytes, self.bytes_per_byte) = (base_bytes, bytes_per_byte);
        self
    }

    /// Sets the number of inputs in a short run, for slow targets.
    pub fn rounds(mut self, rounds: u64) -> Target<'a> {
        self.rounds = rounds;
        self
    }

    /// Runs the decoder on all inputs. `check` must accept the valid inputs.
    ///
    /// # Panics
    /// If the decoder panics or uses too much memory, or if no input was refused, because then nothing was
    /// tested.
    pub fn run(self, check: impl Fn(&[u8]) -> Verdict) {
        assert!(!self.seeds.is_empty(), "a target needs valid inputs");
        for seed in &self.seeds {
            let verdict = self.feed(&check, seed, "the corpus");
            assert!(verdict.is_ok(), "fuzz {}: a valid input was refused: {verdict:?}", self.name);
        }
        let budget = Budget::new(self.rounds.min(self.rounds * LARGE_BYTES as u64 / self.mean_bytes()));
        let mut random = Random::new(budget.seed);
        let mut pool = Pool::new(self.seeds.clone());
        let (mut cases, mut taken) = (0, 0);
        while budget.lasts(cases) {
            let input = self.next(&mut random, &pool.inputs);
            let verdict = self.feed(&check, &input, &format!("seed {}", budget.seed));
            cases += 1;
            match verdict {
                Ok(()) => taken += 1,
                Err(words) => pool.keep_if_new(&words, input),
            }
        }
        println!(
            "fuzz {}: {cases} cases, {taken} taken, {} ways to refuse, seed {}",
            self.name,
            pool.heard.len(),
            budget.seed
        );
        assert!(taken < cases, "fuzz {}: nothing was refused, so nothing was tested", self.name);
    }

    fn mean_bytes(&self) -> u64 {
        let bytes: usize = self.seeds.iter().map(Vec::len).sum();
        (bytes / self.seeds.len()).max(LARGE_BYTES) as u64
    }

    fn next(&self, random: &mut Random, pool: &[Vec<u8>]) -> Vec<u8> {
        let mut input = pool[random.below(pool.len())].clone();
        for _ in 0..=random.below(3) {
            let other = random.below(pool.len());
            mutate(random, &mut input, &pool[other]);
        }
        input.truncate(MAX_BYTES);
        if let Some(mend) = &self.mend
            && random.below(2) == 0
        {
            mend(&mut input);
        }
        input
    }

    /// Runs the decoder on one input. If it fails, the input is written to a file, which can be added to the
    /// corpus.
    fn feed(&self, check: &impl Fn(&[u8]) -> Verdict, input: &[u8], origin: &str) -> Verdict {
        let mut verdict = Ok(());
        let guarded = AssertUnwindSafe(|| allocation_counter::measure(|| verdict = check(input)));
        match catch_unwind(guarded) {
            Ok(used) => {
                let limit = (self.base_bytes + self.bytes_per_byte * input.len()) as u64;
                if used.bytes_max > limit {
                    let kept = self.save(input);
                    panic!(
                        "fuzz {}: {} bytes of memory for an input of {} bytes, the limit is {limit}: {origin}, {kept}",
                        self.name,
                        used.bytes_max,
                        input.len()
                    );
                }
                verdict
            }
            Err(panic) => {
                eprintln!(
                    "fuzz {}: the panic above was caused by an input from {origin}, {}",
                    self.name,
                    self.save(input)
                );
                resume_unwind(panic)
            }
        }
    }

    fn save(&self, input: &[u8]) -> String {
        let path: PathBuf =
            std::env::temp_dir().join(format!("ringlog-fuzz-{}-{:016x}", self.name, random::hash(input)));
        match std::fs::write(&path, input) {
            Ok(()) => format!("kept as {}", path.display()),
            Err(error) => format!("which could not be written to a file ({error}): {input:02x?}"),
        }
    }
}

/// How long a run lasts.
struct Budget {
    rounds: u64,
    until: Option<Instant>,
    seed: u64,
}

impl Budget {
    fn new(rounds: u64) -> Budget {
        let seconds: Option<f64> = variable("RINGLOG_FUZZ_SECONDS");
        let until = seconds.map(|seconds| Instant::now() + Duration::from_secs_f64(seconds));
        let usual = if until.is_some() { random::fresh_seed() } else { 1 };
        Budget { rounds, until, seed: variable("RINGLOG_FUZZ_SEED").unwrap_or(usual) }
    }

    fn lasts(&self, cases: u64) -> bool {
        match self.until {
            // The clock is read only for every 64th input, because that takes longer than many decoders.
            Some(until) => !cases.is_multiple_of(64) || Instant::now() < until,
            None => cases < self.rounds,
        }
    }
}

fn variable<T: std::str::FromStr>(name: &str) -> Option<T> {
    let value = std::env::var(name).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{name} is `{value}`: expected a number")))
}

/// The inputs to change: the valid ones, and those that were refused with a new message.
struct Pool {
    inputs: Vec<Vec<u8>>,
    sound: usize,
    heard: HashSet<String>,
}

impl Pool {
    fn new(inputs: Vec<Vec<u8>>) -> Pool {
        Pool { sound: inputs.len(), inputs, heard: HashSet::new() }
    }

    /// Keeps an input if its error message is new. Numbers in the message are ignored.
    fn keep_if_new(&mut self, words: &str, input: Vec<u8>) {
        let plain: String = words.chars().filter(|letter| !letter.is_ascii_hexdigit()).collect();
        if self.inputs.len() - self.sound < MAX_KEPT && self.heard.insert(plain) {
            self.inputs.push(input);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A decoder for two bytes of length, followed by that many bytes.
    fn decode(bytes: &[u8]) -> Verdict {
        let length = u16::from_le_bytes(*bytes.first_chunk().ok_or("short")?);
        if bytes.len() == 2 + usize::from(length) { Ok(()) } else { Err("another length".to_owned()) }
    }

    fn target<'a>() -> Target<'a> {
        Target::new("self-test").seeds([vec![3, 0, 1, 2, 3], vec![0, 0]])
    }

    #[test]
    fn a_correct_decoder_passes() {
        target().run(decode);
    }

    #[test]
    fn corrected_inputs_reach_the_code_after_a_check() {
        let behind = std::cell::Cell::new(0);
        let mend = |bytes: &mut Vec<u8>| {
            bytes.resize(bytes.len().max(2), 0);
            let length = (bytes.len() - 2) as u16;
            bytes[..2].copy_from_slice(&length.to_le_bytes());
        };
        target().mending(mend).run(|bytes| decode(bytes).inspect(|()| behind.set(behind.get() + 1)));
        assert!(behind.get() > ROUNDS / 3);
    }

    #[test]
    #[should_panic(expected = "out of range")]
    fn an_unchecked_length_is_found() {
        target().run(|bytes| {
            let length = u16::from_le_bytes(*bytes.first_chunk().ok_or("short")?);
            let _ = &bytes[2..2 + usize::from(length)];
            Err("nothing".to_owned()).or_else(|_: String| decode(bytes))
        });
    }

    #[test]
    #[should_panic(expected = "bytes of memory")]
    fn an_allocation_for_an_unchecked_count_is_found() {
        target().run(|bytes| {
            let count = u16::from_le_bytes(*bytes.first_chunk().ok_or("short")?);
            let room: Vec<u64> = Vec::with_capacity(usize::from(count));
            if room.capacity() < usize::from(count) { Err("no room".to_owned()) } else { decode(bytes) }
        });
    }

    #[test]
    #[should_panic(expected = "nothing was refused")]
    fn a_target_that_refuses_nothing_fails() {
        target().run(|_| Ok(()));
    }
}
