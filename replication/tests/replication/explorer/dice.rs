//! Random choices that depend only on the seed.

/// xorshift64*.
pub struct Dice(u64);

impl Dice {
    pub fn new(seed: u64) -> Dice {
        let mut dice = Dice(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
        (0..4).for_each(|_| {
            dice.next();
        });
        dice
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 32
    }

    /// A number below `bound`.
    pub fn below(&mut self, bound: usize) -> usize {
        let bound = u64::try_from(bound).expect("a small bound");
        usize::try_from((self.next() * bound) >> 32).expect("it is smaller")
    }

    /// A number between `from` and `to`, both included.
    pub fn between(&mut self, from: usize, to: usize) -> usize {
        from + self.below(to - from + 1)
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// An index into `rates`, with a probability in proportion to its rate.
    pub fn weighted(&mut self, rates: &[usize]) -> usize {
        let mut left = self.below(rates.iter().sum());
        rates
            .iter()
            .position(|rate| {
                left.checked_sub(*rate).is_none_or(|rest| {
                    left = rest;
                    false
                })
            })
            .expect("the sum of all is larger")
    }
}
