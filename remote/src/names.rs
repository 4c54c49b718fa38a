//! The names of the objects. Numbers have a fixed width, so that a listing has them in order.

use std::fmt;
use std::ops::Range;

use ringlog_storage::{Branch, PartitionId};

use crate::bucket::Object;

/// The folder with one small object for each home.
pub const CLUSTERS: &str = "clusters";

/// The folder into which one cluster writes.
pub fn home(home: u64) -> String {
    format!("{home:016x}")
}

/// The number of the home with this folder.
pub fn parse_home(folder: &str) -> Option<u64> {
    u64::from_str_radix(folder, 16).ok().filter(|id| home(*id) == folder)
}

/// The object that names the cluster of a home.
pub fn identity(id: u64) -> String {
    format!("{CLUSTERS}/{}", home(id))
}

/// The folder of the restore points.
pub fn points(id: u64) -> String {
    format!("{}/points", home(id))
}

/// The object that marks a home as taken over by another cluster. A listing has it after the points.
pub fn ended(id: u64) -> String {
    format!("{}/ended", points(id))
}

/// An object by which a replaced cluster says that it still runs. A listing has it after [`ended`].
pub fn sign(id: u64, number: u64) -> String {
    format!("{}/running-{number:016x}", points(id))
}

/// The folder of the journals.
pub fn journals(id: u64) -> String {
    format!("{}/journal", home(id))
}

/// A name to list from: all journals of this point and of later ones have greater names.
pub fn before_journals(id: u64, point: u64) -> String {
    format!("{}/{point:012}", journals(id))
}

/// A journal that a shard has written for a point.
pub fn journal(id: u64, point: u64, writer: u64, number: usize) -> String {
    format!("{}-{writer:016x}-{number:06}", before_journals(id, point))
}

/// The folder of the shares.
pub fn shares(id: u64) -> String {
    format!("{}/shares", home(id))
}

/// What one shard contributes to a point.
pub fn share(id: u64, point: u64, writer: u64) -> String {
    format!("{}/{point:012}-{writer:016x}", shares(id))
}

/// A branch of a log, without its offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Folder {
    /// The home.
    pub home: u64,
    /// The log, with the id that its topic had in that home.
    pub log: PartitionId,
    /// The `epoch` and the `copied_ms` of the [`Branch`]. A later branch has greater ones.
    pub branch: (i32, i64),
}

impl Folder {
    /// The folder of a branch of this log, which may have another topic id now.
    pub fn of(branch: Branch, log: PartitionId) -> Folder {
        let log = PartitionId { topic: branch.topic, ..log };
        Folder { home: branch.home, log, branch: (branch.epoch, branch.copied_ms) }
    }

    /// Whether an earlier release has begun the branch. It may then have two histories: see `overlaps.rs`.
    pub fn may_have_two_histories(&self) -> bool {
        self.branch.1 == 0
    }

    /// A name to list from: all segments that end after this offset have greater names.
    pub fn before(&self, offset: i64) -> String {
        format!("{self}/{:019}", offset.saturating_add(1))
    }
}

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Folder { log, branch: (epoch, copied_ms), .. } = self;
        write!(f, "{}/logs/{}/{}/{epoch}-{copied_ms}", home(self.home), log.topic, log.label())
    }
}

/// A remote segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentName {
    /// The branch of the segment.
    pub folder: Folder,
    /// The offsets of the segment. Segments may overlap.
    pub offsets: Range<i64>,
    /// The largest timestamp in the segment, or 0 if that is before 1970.
    pub newest_ms: i64,
    /// When the upload began, in Unix milliseconds. So a repeated upload has another name, and no object
    /// changes.
    pub uploaded_ms: i64,
}

impl SegmentName {
    /// The time that counts for retention. A record with a wrong timestamp does not keep the others.
    pub fn retention_ms(&self) -> i64 {
        if self.newest_ms > 0 { self.newest_ms.min(self.uploaded_ms) } else { self.uploaded_ms }
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SegmentName { folder, offsets, newest_ms, uploaded_ms } = self;
        write!(f, "{folder}/{:019}-{:019}-{newest_ms}-{uploaded_ms}", offsets.end, offsets.start)
    }
}

/// A restore point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PointName {
    /// The home of the cluster that made the point.
    pub home: u64,
    /// The number of the point in its home.
    pub number: u64,
    /// When the point began, in Unix milliseconds.
    pub time_ms: i64,
    /// All partitions took part, and each transaction is whole.
    pub is_exact: bool,
}

impl fmt::Display for PointName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_exact { "exact" } else { "partial" };
        write!(f, "{}/{:012}-{}-{kind}", points(self.home), self.number, self.time_ms)
    }
}

/// What an object in a home is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Name {
    /// A remote segment.
    Segment(SegmentName),
    /// A restore point.
    Point(PointName),
    /// A journal of this home, for the point with this number.
    Journal(u64, u64),
    /// See [`share`].
    Share,
    /// See [`ended`].
    Ended,
    /// See [`sign`].
    Sign,
}

impl Name {
    /// Parses the name of an object. `None` unless Ringlog would write exactly this name.
    pub fn parse(name: &str) -> Option<Name> {
        let path = Vec::from_iter(name.split('/'));
        let hex = |text: &str| u64::from_str_radix(text, 16).ok();
        let home = hex(path[0])?;
        let fields = Vec::from_iter(path.last()?.split('-'));
        let (parsed, written) = match (&path[1..], &fields[..]) {
            (["logs", topic, label, branch, _], [end, base, newest, uploaded]) => {
                let log = PartitionId::with_label(topic.parse().ok()?, label)?;
                let (epoch, copied) = branch.split_once('-')?;
                let segment = SegmentName {
                    folder: Folder { home, log, branch: (epoch.parse().ok()?, copied.parse().ok()?) },
                    offsets: Some(base.parse().ok()?..end.parse().ok()?)
                        .filter(|offsets| !offsets.is_empty())?,
                    newest_ms: newest.parse().ok()?,
                    uploaded_ms: uploaded.parse().ok()?,
                };
                (Name::Segment(segment.clone()), segment.to_string())
            }
            (["points", _], [number, time, kind]) => {
                let point = PointName {
                    home,
                    number: number.parse().ok()?,
                    time_ms: time.parse().ok()?,
                    is_exact: *kind == "exact",
                };
                (Name::Point(point), point.to_string())
            }
            (["points", "ended"], _) => (Name::Ended, ended(home)),
            (["points", _], ["running", number]) => (Name::Sign, sign(home, hex(number)?)),
            (["journal", _], [point, writer, number]) => {
                let point = point.parse().ok()?;
                (Name::Journal(home, point), journal(home, point, hex(writer)?, number.parse().ok()?))
            }
            (["shares", _], [point, writer]) => (Name::Share, share(home, point.parse().ok()?, hex(writer)?)),
            _ => return None,
        };
        (written == name).then_some(parsed)
    }
}

/// A name from a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed<N> {
    /// The name.
    pub name: N,
    /// The size of the object.
    pub bytes: u64,
    /// See [`Object::written_ms`].
    pub written_ms: i64,
}

/// The segments among these objects.
pub fn segments_of(objects: &[Object]) -> impl Iterator<Item = Listed<SegmentName>> + '_ {
    objects.iter().filter_map(|object| match Name::parse(&object.name)? {
        Name::Segment(name) => Some(Listed { name, bytes: object.bytes, written_ms: object.written_ms }),
        _ => None,
    })
}

/// The restore points among these objects.
pub fn points_of(objects: &[Object]) -> impl Iterator<Item = Listed<PointName>> + '_ {
    objects.iter().filter_map(|object| match Name::parse(&object.name)? {
        Name::Point(name) => Some(Listed { name, bytes: object.bytes, written_ms: object.written_ms }),
        _ => None,
    })
}
