//! Exact numbers. As floats, the bounds 2^63 - 1 and 2^63 would be equal, and 0.3 would not be a multiple of
//! 0.1.

use std::cmp::Ordering;
use std::fmt;

/// The number `0.digits × 10^exponent`. The digits have no zero at either end, and zero itself has none.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Decimal {
    is_negative: bool,
    digits: String,
    exponent: i64,
}

impl Decimal {
    /// Reads a number of JSON.
    pub fn of(text: &str) -> Decimal {
        let (mantissa, power) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let power = power.parse().unwrap_or(if power.starts_with('-') { i32::MIN } else { i32::MAX });
        let unsigned = mantissa.trim_start_matches('-');
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all = format!("{whole}{fraction}");
        let significant = all.trim_start_matches('0');
        if significant.is_empty() {
            return Decimal::default();
        }
        Decimal {
            is_negative: mantissa.starts_with('-'),
            digits: significant.trim_end_matches('0').to_owned(),
            exponent: i64::from(power) + significant.len() as i64 - fraction.len() as i64,
        }
    }

    pub fn digit_count(&self) -> usize {
        self.digits.len()
    }

    /// The power of ten of the last digit.
    fn unit(&self) -> i64 {
        self.exponent - self.digits.len() as i64
    }

    pub fn is_integer(&self) -> bool {
        self.unit() >= 0
    }

    /// Whether this number is a multiple of `divisor`. Also false if a number has too many digits to decide
    /// that.
    pub fn is_multiple_of(&self, divisor: &Decimal) -> bool {
        if self.digits.is_empty() || self == divisor {
            return true;
        }
        let (Ok(number), Ok(factor @ 1..)) = (self.digits.parse::<u128>(), divisor.digits.parse::<u64>())
        else {
            return false;
        };
        let factor = u128::from(factor);
        let zeros = self.unit() - divisor.unit();
        // A divisor of 64 bits has at most 64 factors 2 or 5, so further zeros change nothing.
        zeros >= 0 && (0..zeros.min(64)).fold(number % factor, |rest, _| rest * 10 % factor) == 0
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Decimal) -> Ordering {
        let size = (!self.digits.is_empty(), self.exponent, &self.digits);
        let by_size = size.cmp(&(!other.digits.is_empty(), other.exponent, &other.digits));
        other.is_negative.cmp(&self.is_negative).then(if self.is_negative {
            by_size.reverse()
        } else {
            by_size
        })
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Decimal) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.is_negative { "-" } else { "" };
        let digits = &self.digits;
        let zeros = |count: i64| "0".repeat(count.unsigned_abs() as usize);
        match self.exponent {
            _ if digits.is_empty() => out.write_str("0"),
            1..=30 if self.is_integer() => write!(out, "{sign}{digits}{}", zeros(self.unit())),
            point @ 1..=30 => {
                write!(out, "{sign}{}.{}", &digits[..point as usize], &digits[point as usize..])
            }
            -10..=0 => write!(out, "{sign}0.{}{digits}", zeros(self.exponent)),
            _ => write!(out, "{sign}{digits}e{}", self.unit()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_ordered_and_printed_exactly() {
        let texts =
            ["-1e40", "-10", "-9.5", "0", "0.007", "0.5", "1", "9223372036854775807", "9223372036854775808"];
        assert!(texts.map(Decimal::of).is_sorted_by(|one, other| one < other));
        assert_eq!(texts.map(|text| Decimal::of(text).to_string()), texts);
        assert_eq!(
            ["-0.0", "1.50E+2", "100e-2"].map(|text| Decimal::of(text).to_string()),
            ["0", "150", "1"]
        );
    }

    #[test]
    fn multiples_are_exact() {
        for (number, divisor, is_multiple) in [
            ("0.3", "0.1", true),
            ("1", "0.25", true),
            ("1e300", "3", false),
            ("0.5", "1", false),
            ("10", "4", false),
        ] {
            assert_eq!(Decimal::of(number).is_multiple_of(&Decimal::of(divisor)), is_multiple, "{number}");
        }
    }
}
