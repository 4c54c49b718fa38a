//! What the samples of a group or a queue show together: how its lag changes, and for how long it has made no
//! progress.

use ringlog_broker_http::figures::Reader;
use ringlog_reactor::wall_clock_ms;

use super::lag::TopicLag;

/// The growth of a lag is measured over about this many seconds.
const TREND_OVER: f64 = 60.0;

/// What is remembered about one reader of one topic. Times are seconds since the start of the recorder.
pub struct Trend {
    /// The timestamp of the oldest unread record, and since when it has not changed.
    oldest: (Option<i64>, f64),
    /// The number of dead letters that are not stored yet, and since when it has not fallen.
    archiving: (u64, f64),
    /// The lag at two earlier times, the older first.
    earlier: [(f64, TopicLag); 2],
}

impl Trend {
    pub fn new(lag: TopicLag, at: f64) -> Trend {
        Trend { oldest: (lag.oldest_ms, at), archiving: (0, at), earlier: [(at, lag); 2] }
    }

    /// Takes the next sample, and completes the figures of its reader.
    pub fn follow(&mut self, reader: &mut Reader, lag: TopicLag, at: f64) {
        if self.oldest.0 != lag.oldest_ms || lag.oldest_ms.is_none() || reader.members == 0 {
            self.oldest = (lag.oldest_ms, at);
        }
        let still_wait = (1..=reader.archiving).contains(&self.archiving.0);
        self.archiving = (reader.archiving, if still_wait { self.archiving.1 } else { at });
        if at - self.earlier[1].0 >= TREND_OVER / 2.0 {
            self.earlier = [self.earlier[1], (at, lag)];
        }
        let (seconds, earlier) = (at - self.earlier[0].0, self.earlier[0].1);
        reader.growth = (lag.records - earlier.records) as f64 / seconds.max(1.0);
        let counts = lag.read_and_written(&earlier).filter(|_| seconds >= 1.0);
        reader.rates = counts.map(|(read, written)| (read as f64 / seconds, written as f64 / seconds));
        reader.standing = if reader.is_queue { at - self.oldest.1 } else { lag.standing() };
        reader.archiving_for = at - self.archiving.1;
        reader.lag = Some((lag.records, lag.seconds(wall_clock_ms())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_letters_wait_also_without_workers_and_lag() {
        let mut trend = Trend::new(TopicLag::default(), 0.0);
        let samples = [(0.0, 0), (10.0, 1), (20.0, 3), (90.0, 3), (100.0, 2), (110.0, 0), (120.0, 0)];
        let waited = samples.map(|(at, archiving)| {
            let mut reader = Reader { is_queue: true, archiving, ..Reader::default() };
            trend.follow(&mut reader, TopicLag::default(), at);
            reader.archiving_for
        });
        assert_eq!(waited, [0.0, 0.0, 10.0, 80.0, 0.0, 0.0, 0.0]);
    }
}
