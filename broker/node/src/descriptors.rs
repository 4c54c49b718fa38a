//! How the process shares its limit of open files.
//!
//! Invariants:
//! - The descriptors for cores, storage and clients together are within the limit. So clients cannot
//!   take the descriptors of the storage, and the storage cannot take those of the clients.
//! - Every limit that leaves each of them its minimum works, with lower speed. A lower limit is refused at
//!   the start.

use ringlog_broker_base::limits::{MAX_CONNECTIONS, MAX_HANDSHAKES, connections_for};
use ringlog_storage::limits::MIN_OPEN_FILES;

/// The descriptors of the process: the standard streams, the lock, the listening socket, and the ring, event
/// and signals of the thread that waits for signals.
const PROCESS: usize = 8;
/// For each shard, a ring and an event, and one more, which covers the further ports.
const SHARD: usize = 3;
/// Descriptors for the metadata files, folders that belong to no shard, and descriptors that were inherited
/// or that libraries open.
const SPARE: usize = 16;
/// The minimum for clients: see [`Share::of`].
const MIN_CLIENTS: usize = 24;
const MIN_HANDSHAKES: usize = 4;

/// How many descriptors each part may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The descriptors for clients after their handshake.
    pub connections: usize,
    /// The descriptors for clients during their handshake.
    pub handshakes: usize,
    /// The descriptors for the storage of one shard, without its journal files.
    pub storage: usize,
}

/// The limit of open files is too low.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the limit of open files is {limit}, and {shards} {} {needed} at least; raise it (ulimit -n {enough}, or \
     LimitNOFILE={enough} for systemd){}",
    if *shards == 1 { "shard needs" } else { "shards need" },
    if *shards == 1 { "" } else { ", or run fewer shards with --cores" },
)]
pub struct TooFewFiles {
    limit: usize,
    shards: usize,
    needed: usize,
    enough: usize,
}

/// The descriptors of a broker without clients and open segments.
fn fixed(shards: usize, journal_files: usize) -> usize {
    PROCESS + SPARE + shards * (SHARD + journal_files)
}

/// The lowest limit of open files that a broker can run with.
pub fn needed(shards: usize, journal_files: usize) -> usize {
    fixed(shards, journal_files) + MIN_CLIENTS + shards * MIN_OPEN_FILES
}

impl Share {
    /// All descriptors for clients.
    pub fn clients(&self) -> usize {
        // The kernel may accept as many connections again before the broker sees them.
        self.connections + 2 * self.handshakes
    }

    /// Shares `limit` descriptors. Half of those above the minimum are for clients, up to the maximum of
    /// connections; the rest are for the storage.
    ///
    /// # Errors
    /// If the limit is below the minimum.
    pub fn of(limit: usize, shards: usize, journal_files: usize) -> Result<Share, TooFewFiles> {
        Share::for_clients(limit, shards, journal_files, None)
    }

    /// Shares `limit` descriptors. If an operator has `wanted` a number of connections, clients get up to
    /// seven eighths of those above the minimum.
    pub(crate) fn for_clients(
        limit: usize,
        shards: usize,
        journal_files: usize,
        wanted: Option<usize>,
    ) -> Result<Share, TooFewFiles> {
        let needed = needed(shards, journal_files);
        if limit < needed {
            return Err(TooFewFiles { limit, shards, needed, enough: needed.max(ENOUGH_FILES) });
        }
        let rest = limit - fixed(shards, journal_files);
        let most = rest - shards * MIN_OPEN_FILES;
        let clients = if wanted.is_some() { rest - rest / 8 } else { rest / 2 }.max(MIN_CLIENTS).min(most);
        let handshakes = (clients / 8).clamp(MIN_HANDSHAKES, MAX_HANDSHAKES);
        let connections =
            (clients - 2 * handshakes).min(wanted.unwrap_or(connections_for(MAX_CONNECTIONS, shards)));
        let share = Share { connections, handshakes, storage: 0 };
        let share = Share { storage: (rest - share.clients()) / shards, ..share };
        assert!(share.clients() + shards * share.storage <= rest, "all parts together are within the limit");
        assert!(share.storage >= MIN_OPEN_FILES && share.connections > 0, "each part has its minimum");
        Ok(share)
    }
}

/// Enough for all clients and partitions of a busy broker with up to eight shards.
pub const ENOUGH_FILES: usize = 65_536;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_share_is_within_the_limit_and_has_its_least() {
        for shards in [1, 2, 3, 16, 256] {
            for journal_files in [1, 4, 64] {
                let needed = needed(shards, journal_files);
                assert_eq!(Share::of(needed - 1, shards, journal_files).unwrap_err().needed, needed);
                for limit in (needed..needed + 300).chain([1 << 16, 1 << 20, 1 << 30]) {
                    let share = Share::of(limit, shards, journal_files).unwrap();
                    let Share { connections, handshakes, storage } = share;
                    let all = fixed(shards, journal_files) + share.clients() + shards * storage;
                    assert!(all <= limit, "{share:?} of {limit}");
                    assert!(storage >= MIN_OPEN_FILES && connections >= 16 && handshakes >= 4, "{share:?}");
                    let most = connections_for(MAX_CONNECTIONS, shards);
                    assert!(connections <= most && handshakes <= MAX_HANDSHAKES, "{share:?}");
                }
            }
        }
    }

    #[test]
    fn two_thousand_clients_can_use_all_shards_with_the_limit_of_the_unit() {
        let unit = include_str!("../../../packages/debian/ringlog.service");
        let limit = unit.lines().find_map(|line| line.strip_prefix("LimitNOFILE=")?.parse().ok()).unwrap();
        for shards in [1, 8, 9, 64, 96] {
            assert!(Share::of(limit, shards, 4).unwrap().connections >= 2_000 * shards, "{shards}");
        }
    }

    #[test]
    fn a_limit_that_is_too_low_is_named_with_the_one_that_is_needed() {
        let refused = Share::of(16, 2, 4).unwrap_err().to_string();
        assert!(refused.contains("is 16, and 2 shards need 70 at least"), "{refused}");
    }
}
