//! The ids of idempotent producers: drawn at random, or made from a name.
//!
//! A named producer numbers its records without a gap: a new epoch continues with the next sequence number.
//! All other producers begin again at 0.

use crate::partitioner::murmur2;

const NAMED_BIT: i64 = 1 << 62;

/// An id from a random number. With 62 random bits, two producers do not get the same one.
pub const fn random_producer_id(random: u64) -> i64 {
    (random >> 2) as i64
}

/// The id of the producer with this name.
pub fn named_producer_id(name: &str) -> i64 {
    let hash = u64::from(murmur2(name.as_bytes()) as u32) << 32 | u64::from(crc32c::crc32c(name.as_bytes()));
    random_producer_id(hash) | NAMED_BIT
}

/// Whether the id was made from a name.
pub const fn is_named(producer: i64) -> bool {
    producer >= 0 && producer & NAMED_BIT != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_shows_whether_it_was_made_from_a_name() {
        assert!(!is_named(-1) && !is_named(random_producer_id(u64::MAX)));
        let ids = ["import", "import-2", ""].map(named_producer_id);
        assert!(ids.into_iter().all(is_named));
        assert!(ids[0] != ids[1]);
        // This id must never change: brokers have stored sequence numbers under it since commit ee1e531.
        assert_eq!(named_producer_id("till-7"), 0x77db_bc6b_155e_6050);
    }
}
