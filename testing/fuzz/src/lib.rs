//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Fuzz targets for decoders. They are ordinary tests next to the code that they test.
//!
//! A target starts with valid inputs: those that the test creates, and those of a real broker in
//! `fuzz/corpus/<target>/` of its package. With `scripts/fuzz`, bolero gives it to libFuzzer, which sees
//! coverage. Under `cargo test`, it gets the same changed inputs each time: 500, or 20,000 at full depth.
//! In both cases the target can correct checksums and lengths afterwards, so that the code after those checks
//! is reached too.
//!
//! No input may cause a panic, or need more memory than the target's limit. The target itself checks that an
//! accepted input was decoded correctly.
#![forbid(unsafe_code)]

mod corpus;
mod mutate;
mod random;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

pub use mutate::mutate;
pub use random::Random;

/// The number of inputs in a short run at full depth.
const ROUNDS: u64 = 20_000;
/// At the default depth, the number of inputs is divided by this, but is at least `FEWEST_ROUNDS`.
const QUICK_DIVISOR: u64 = 40;
const FEWEST_ROUNDS: u64 = 50;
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

    /// Sets the number of inputs in a short run at full depth, for slow targets.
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
            let verdict = self.feed(&check, seed);
            assert!(verdict.is_ok(), "fuzz {}: a valid input was refused: {verdict:?}", self.name);
        }
        #[cfg(fuzzing)]
        self.run_with_coverage(check);
        #[cfg(not(fuzzing))]
        self.run_shortly(check);
    }

    /// Ends the process, if this is the target that `scripts/fuzz` has chosen among those of its test.
    #[cfg(fuzzing)]
    fn run_with_coverage(&self, check: impl Fn(&[u8]) -> Verdict) {
        use std::sync::atomic::{AtomicUsize, Ordering};
        static EARLIER: AtomicUsize = AtomicUsize::new(0);
        let variable = |name| std::env::var(name).expect("`scripts/fuzz` runs this build");
        if variable("RINGLOG_FUZZ_TARGET") != EARLIER.fetch_add(1, Ordering::Relaxed).to_string() {
            return;
        }
        println!("fuzz target {}", self.name);
        corpus::write(variable("RINGLOG_FUZZ_CORPUS").as_ref(), &self.seeds);
        let all = AssertUnwindSafe((self, check));
        bolero::check!().with_shrink_time(Default::default()).for_each(|input: &[u8]| {
            let (this, check) = &*all;
            let _ = this.feed(check, input);
            if let Some(mend) = &this.mend {
                let mut mended = input.to_vec();
                mend(&mut mended);
                let _ = this.feed(check, &mended);
            }
        });
    }

    #[cfg_attr(fuzzing, expect(dead_code))]
    fn run_shortly(&self, check: impl Fn(&[u8]) -> Verdict) {
        let mean_bytes = self.seeds.iter().map(Vec::len).sum::<usize>() / self.seeds.len();
        let rounds = self.rounds * LARGE_BYTES as u64 / mean_bytes.max(LARGE_BYTES) as u64;
        let rounds = ringlog_depth::pick((rounds / QUICK_DIVISOR).max(FEWEST_ROUNDS).min(rounds), rounds);
        let mut random = Random::new(1);
        let refused = (0..rounds).filter(|_| self.feed(&check, &self.next(&mut random)).is_err()).count();
        assert!(refused > 0, "fuzz {}: nothing was refused, so nothing was tested", self.name);
    }

    fn next(&self, random: &mut Random) -> Vec<u8> {
        let mut input = self.seeds[random.below(self.seeds.len())].clone();
        for _ in 0..=random.below(4) {
            let other = random.below(self.seeds.len());
            mutate(random, &mut input, &self.seeds[other]);
        }
        input.truncate(MAX_BYTES);
        if let Some(mend) = &self.mend
            && random.below(2) == 0
        {
            mend(&mut input);
        }
        input
    }

    /// Runs the decoder on one input, and shows the start of the input if that fails.
    fn feed(&self, check: &impl Fn(&[u8]) -> Verdict, input: &[u8]) -> Verdict {
        let measured = || {
            let mut verdict = Ok(());
            let used = allocation_counter::measure(|| verdict = check(input)).bytes_max;
            let limit = (self.base_bytes + self.bytes_per_byte * input.len()) as u64;
            assert!(used <= limit, "{used} bytes of memory; the limit for this input is {limit}");
            verdict
        };
        catch_unwind(AssertUnwindSafe(measured)).unwrap_or_else(|panic| {
            let start = &input[..input.len().min(LARGE_BYTES)];
            eprintln!("fuzz {}: the input has {} bytes: {start:02x?}", self.name, input.len());
            resume_unwind(panic)
        })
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
        assert!(behind.get() > ringlog_depth::pick(ROUNDS / QUICK_DIVISOR, ROUNDS) / 3);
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
