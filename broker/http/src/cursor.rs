//! The position at which a reader continues. The client keeps this cursor, so any node can continue a read,
//! also after a restart.
//!
//! As text it is the id of the topic in hexadecimal, and then for each partition a dot and its next offset:
//! `1f.17.4`. A reader of chosen partitions has their numbers too: `1f.0-17.3-4`. Clients store such texts,
//! so later versions must read them.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use ringlog_reactor::cold::ColdCollect;

/// The next offsets of a reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// A topic that is created again has another id.
    pub topic_id: u64,
    /// The reader also reads partitions that are added. Partitions without an offset begin at 0.
    pub has_all: bool,
    /// The next offset of each partition.
    pub offsets: BTreeMap<u32, i64>,
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.topic_id)?;
        match self.offsets.last_key_value() {
            Some((last, _)) if self.has_all => (0..=*last)
                .try_for_each(|partition| write!(f, ".{}", self.offsets.get(&partition).unwrap_or(&0))),
            _ => self.offsets.iter().try_for_each(|(partition, offset)| write!(f, ".{partition}-{offset}")),
        }
    }
}

impl FromStr for Cursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Cursor, &'static str> {
        parse(text.trim()).ok_or("expected the cursor of an earlier reply, unchanged")
    }
}

fn parse(text: &str) -> Option<Cursor> {
    let (topic_id, offsets) = text.split_once('.')?;
    let has_all = !offsets.contains('-');
    let offset = |(place, part): (u32, &str)| {
        let (partition, offset) = match has_all {
            true => (place, part),
            false => part
                .split_once('-')
                .and_then(|(partition, offset)| Some((partition.parse().ok()?, offset)))?,
        };
        Some((partition, offset.parse().ok().filter(|offset| *offset >= 0)?))
    };
    let offsets = (0..).zip(offsets.split('.')).map(offset).collect::<Option<Vec<_>>>()?;
    let offsets = offsets.into_iter().collect_cold();
    Some(Cursor { topic_id: u64::from_str_radix(topic_id, 16).ok()?, has_all, offsets })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_keeps_its_text() {
        let all = Cursor { topic_id: 31, has_all: true, offsets: [(0, 17), (2, 4)].into() };
        let chosen = Cursor { has_all: false, ..all.clone() };
        assert_eq!([all.to_string(), chosen.to_string()], ["1f.17.0.4", "1f.0-17.2-4"]);
        assert_eq!("1f.0-17.2-4".parse(), Ok(chosen));
        for wrong in ["", "1f", "1f.", "x.1", "1f.1.0-2", "1f.0--1", "1f.99999999999999999999"] {
            assert!(wrong.parse::<Cursor>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn fuzz_cursor() {
        let seeds = ["1f.17.0.4", "1f.0-17.2-4"].map(|seed| seed.as_bytes().to_vec());
        ringlog_fuzz::Target::new("cursor").seeds(seeds).run(|bytes| {
            let cursor: Cursor = String::from_utf8_lossy(bytes).parse()?;
            assert_eq!(cursor.to_string().parse(), Ok(cursor));
            Ok(())
        });
    }
}
