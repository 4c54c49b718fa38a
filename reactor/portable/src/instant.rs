//! A time on a monotonic clock, with arithmetic that never panics.

use std::fmt;
use std::marker::PhantomData;
use std::ops::{Add, Sub};
use std::time::Duration;

/// A monotonic clock.
pub trait Clock {
    /// Nanoseconds since a fixed start.
    fn nanos() -> u64;
}

/// A time on the clock `C`, in nanoseconds since a fixed start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant<C>(u64, PhantomData<C>);

impl<C: Clock> Instant<C> {
    /// Reads the clock.
    pub fn now() -> Self {
        Instant(C::nanos(), PhantomData)
    }

    /// Nanoseconds since the start of the clock. Only differences are meaningful.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// The time since `earlier`; zero if `earlier` is later.
    pub fn saturating_since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// The time since this instant.
    pub fn elapsed(self) -> Duration {
        Self::now().saturating_since(self)
    }
}

impl<C> Add<Duration> for Instant<C> {
    type Output = Self;

    /// Saturates at the end of the clock's range, after about 584 years.
    fn add(self, by: Duration) -> Self {
        Instant(self.0.saturating_add(u64::try_from(by.as_nanos()).unwrap_or(u64::MAX)), PhantomData)
    }
}

impl<C: Clock> Sub for Instant<C> {
    type Output = Duration;

    /// The time since `earlier`; zero if `earlier` is later.
    fn sub(self, earlier: Self) -> Duration {
        self.saturating_since(earlier)
    }
}

impl<C> fmt::Debug for Instant<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Instant").field(&self.0).finish()
    }
}
