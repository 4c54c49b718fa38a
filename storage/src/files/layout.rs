//! The names of all files and folders.

use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::types::PartitionId;

const LOG: &str = ".log";
const INDEX: &str = ".index";
const UNSYNCED_DIR: &str = ".unsynced-";
const DAMAGED_DIR: &str = ".damaged-";
/// The suffix of a directory with corrupt journals.
pub(crate) const DAMAGED_JOURNALS: &str = ".damaged";
const GENERATION_DIGITS: usize = 10;
const OFFSET_DIGITS: usize = 20;
/// The most bytes of a topic's name that are used in the name of its folder. A file name has at most 255
/// bytes, and `@` with the longest id needs 21.
const NAME_BYTES: usize = 255 - 21;
/// The directory of the side files, in the data directory.
pub const SIDE_FILES: &str = "side-files";
const SIDE: &str = ".side";
const INCOMPLETE: &str = ".incomplete";
/// The most bytes of a topic's name that are used in the name of a side file. The rest of the file name needs
/// at most 86 bytes.
const SIDE_NAME_BYTES: usize = 255 - 86;

/// The folder of all journals.
pub(crate) fn journals_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("journal")
}

/// The folder of a generation's journals.
pub(crate) fn generation_dir(data_dir: &Path, generation: u64) -> PathBuf {
    journals_dir(data_dir).join(format!("{generation:0GENERATION_DIGITS$}"))
}

/// The generation in a folder's name, if it is the folder of a generation.
pub(crate) fn generation_number(name: &str) -> Option<u64> {
    if name.len() >= GENERATION_DIGITS && name.bytes().all(|digit| digit.is_ascii_digit()) {
        name.parse().ok()
    } else {
        None
    }
}

/// The directory where corrupt journals of a generation are kept.
pub(crate) fn damaged_generation_dir(data_dir: &Path, generation: u64) -> PathBuf {
    journals_dir(data_dir).join(format!("{generation:0GENERATION_DIGITS$}{DAMAGED_JOURNALS}"))
}

/// The folder of one shard's journal.
pub(crate) fn shard_dir(data_dir: &Path, generation: u64, shard: u32) -> PathBuf {
    generation_dir(data_dir, generation).join(format!("shard-{shard}"))
}

/// The two copies of a shard's checkpoint, in the order in which they are written.
pub(crate) fn checkpoint_files(shard_dir: &Path) -> [PathBuf; 2] {
    [shard_dir.join("checkpoint"), shard_dir.join("checkpoint.copy")]
}

/// The file with the high watermarks of a shard's replicas.
pub(crate) fn watermarks_file(shard_dir: &Path) -> PathBuf {
    shard_dir.join("watermarks")
}

pub(crate) fn journal_file(shard_dir: &Path, number: u32) -> PathBuf {
    shard_dir.join(format!("journal-{number}"))
}

/// The number in a file's name, if it is a complete journal file.
pub(crate) fn journal_file_number(name: &str) -> Option<u32> {
    name.strip_prefix("journal-")?.parse().ok()
}

/// The folder of all topics.
pub(crate) fn topics_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("topics")
}

/// The folder of a topic. The id makes it unique. The name only helps operators, and is shortened if the
/// result would be too long for a file name.
pub(crate) fn topic_dir(data_dir: &Path, name: &str, id: u64) -> PathBuf {
    let cut = name.len().min(NAME_BYTES);
    // A topic's name is ASCII, so it can be shortened at any byte.
    topics_dir(data_dir).join(format!("{}@{id}", &name[..cut]))
}

/// The id in a folder's name, if it is the folder of a topic.
pub(crate) fn topic_id(name: &str) -> Option<u64> {
    let digits = name.rsplit_once('@')?.1;
    digits.parse().ok().filter(|id: &u64| id.to_string() == digits)
}

pub(crate) fn partition_dir(data_dir: &Path, topic_name: &str, id: PartitionId) -> PathBuf {
    topic_dir(data_dir, topic_name, id.topic).join(id.label())
}

pub(crate) fn segment_file(partition_dir: &Path, base_offset: i64) -> PathBuf {
    partition_dir.join(format!("{base_offset:0OFFSET_DIGITS$}{LOG}"))
}

pub(crate) fn index_file(partition_dir: &Path, base_offset: i64) -> PathBuf {
    partition_dir.join(format!("{base_offset:0OFFSET_DIGITS$}{INDEX}"))
}

/// The name of a segment that was put aside because no checkpoint knows it. `attempt` makes the name unique.
pub(crate) fn unsynced_file(partition_dir: &Path, base_offset: i64, attempt: u32) -> PathBuf {
    partition_dir.join(format!("{base_offset:0OFFSET_DIGITS$}{LOG}.unsynced-{attempt}"))
}

/// The temporary name of the segment that begins at a cut, until the cut record is on stable storage. A start
/// handles such a file as one that was put aside.
pub(crate) fn prepared_file(partition_dir: &Path, base_offset: i64) -> PathBuf {
    partition_dir.join(format!("{base_offset:0OFFSET_DIGITS$}{LOG}.unsynced-new"))
}

/// The temporary name of a compacted segment, until it replaces the old one. A start handles such a file as
/// one that was put aside.
pub(crate) fn compacted_file(partition_dir: &Path, base_offset: i64) -> PathBuf {
    partition_dir.join(format!("{base_offset:0OFFSET_DIGITS$}{LOG}.unsynced-compacted"))
}

/// The directory where the files of a corrupt replica are kept after a reset. `attempt` makes the name
/// unique.
pub(crate) fn damaged_dir(partition_dir: &Path, attempt: u32) -> PathBuf {
    let mut name = partition_dir.as_os_str().to_owned();
    name.push(format!("{DAMAGED_DIR}{attempt}"));
    name.into()
}

/// Whether `name` is that of a [`damaged_dir`].
pub(crate) fn is_damaged_dir(name: &str) -> bool {
    name.contains(DAMAGED_DIR)
}

/// The name of a partition's folder that was put aside because it has no known segment. `attempt` makes the
/// name unique.
pub(crate) fn unsynced_dir(partition_dir: &Path, attempt: u32) -> PathBuf {
    let mut name = partition_dir.as_os_str().to_owned();
    name.push(format!("{UNSYNCED_DIR}{attempt}"));
    name.into()
}

/// The label of the partition in the name of an [`unsynced_dir`].
pub(crate) fn unsynced_dir_of(name: &str) -> Option<&str> {
    let (partition, attempt) = name.split_once(UNSYNCED_DIR)?;
    attempt.parse::<u32>().ok()?;
    PartitionId::with_label(0, partition).map(|_| partition)
}

/// Whether `name` is that of an [`unsynced_file`].
pub(crate) fn is_unsynced_file(name: &str) -> bool {
    name.contains(".log.unsynced-")
}

/// The directory of all side files.
pub(crate) fn side_dir(data_dir: &Path) -> PathBuf {
    data_dir.join(SIDE_FILES)
}

/// The side file with these offsets of a partition. `checksum` distinguishes logs with the same offsets.
pub(crate) fn side_file(
    data_dir: &Path,
    topic_name: &str,
    PartitionId { topic, partition }: PartitionId,
    Range { start, end }: &Range<i64>,
    checksum: u32,
) -> PathBuf {
    let name = &topic_name[..topic_name.len().min(SIDE_NAME_BYTES)];
    side_dir(data_dir).join(format!("{name}@{topic}-{partition}-{start}-{}-{checksum:08x}{SIDE}", end - 1))
}

/// The temporary name of a partition's next side file.
pub(crate) fn incomplete_side_file(data_dir: &Path, id: PartitionId) -> PathBuf {
    side_dir(data_dir).join(format!("{}-{}{INCOMPLETE}", id.topic, id.partition))
}

/// Whether a name in the directory [`SIDE_FILES`] is that of a side file.
pub fn is_side_file(name: &str) -> bool {
    name.ends_with(SIDE)
}

/// Whether `name` is that of an [`incomplete_side_file`].
pub(crate) fn is_incomplete_side_file(name: &str) -> bool {
    name.ends_with(INCOMPLETE)
}

/// The base offset in a file's name, if it is a segment.
pub(crate) fn segment_base(name: &str) -> Option<i64> {
    base_before(name, LOG)
}

/// The base offset in a file's name, if it is an index.
pub(crate) fn index_base(name: &str) -> Option<i64> {
    base_before(name, INDEX)
}

fn base_before(name: &str, suffix: &str) -> Option<i64> {
    let digits = name.strip_suffix(suffix)?;
    let well_formed = digits.len() == OFFSET_DIGITS && digits.bytes().all(|digit| digit.is_ascii_digit());
    if well_formed { digits.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_is_named_by_its_base_offset() {
        let path = segment_file(Path::new("p"), 42);
        assert_eq!(path, Path::new("p/00000000000000000042.log"));
        assert_eq!(segment_base("00000000000000000042.log"), Some(42));
    }

    #[test]
    fn the_folder_of_the_longest_topic_can_be_made() {
        let longest = "n".repeat(ringlog_protocol::limits::MAX_TOPIC_NAME);
        let name = topic_dir(Path::new(""), &longest, u64::MAX);
        assert_eq!(name.file_name().map(|name| name.len()), Some(255));
        assert_ne!(name, topic_dir(Path::new(""), &longest, 1));
    }

    #[test]
    fn the_side_file_of_the_longest_topic_can_be_made() {
        let longest = "n".repeat(ringlog_protocol::limits::MAX_TOPIC_NAME);
        let id = PartitionId { topic: u64::MAX, partition: u32::MAX };
        let path = side_file(Path::new(""), &longest, id, &(i64::MAX - 1..i64::MAX), 0);
        assert_eq!(path.file_name().map(|name| name.len()), Some(255));
    }

    #[test]
    fn other_names_are_no_segments() {
        for name in
            ["42.log", "00000000000000000042.index", "0000000000000000004x.log", "+0000000000000000042.log"]
        {
            assert_eq!(segment_base(name), None, "{name}");
        }
        assert_eq!(segment_base("00000000000000000042.log.unsynced-0"), None);
        assert!(is_unsynced_file("00000000000000000042.log.unsynced-0"));
    }
}
