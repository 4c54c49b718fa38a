//! Reads the fields of a request without copying them. Each function returns `None` if the field is not
//! valid.

use std::marker::PhantomData;
use std::ops::RangeInclusive;

use bytes::Buf;
use uuid::Uuid;

use crate::fields::{take, varint};
use crate::shape::{MAX_ELEMENTS, MAX_STRING_BYTES};

/// The fields of a request's header that are needed to write the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The version of the request.
    pub version: i16,
    /// The correlation id: the client's number for the request.
    pub correlation: i32,
}

/// A topic as a client names it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic<'a> {
    /// The topic's name; empty in versions with ids.
    pub name: &'a str,
    /// The topic's id; zero in versions with names.
    pub id: Uuid,
}

impl Topic<'_> {
    /// Like `==`, but compares the addresses of the names first. The items of one topic share its name, so a
    /// long name is not compared again for each item.
    #[inline]
    pub fn is(&self, other: &Topic<'_>) -> bool {
        self.id == other.id && (std::ptr::eq(self.name, other.name) || self.name == other.name)
    }
}

/// The read position in a request.
#[derive(Clone, Copy, Debug)]
pub struct Cursor<'a> {
    pub(crate) left: &'a [u8],
    pub(crate) version: i16,
    /// Lengths are compact, and there are tagged fields.
    pub(crate) is_flexible: bool,
    /// Topics have ids instead of names.
    pub(crate) has_ids: bool,
    /// Whether to refuse tagged fields and empty lists. The crate `kafka-protocol` then decodes the request.
    pub(crate) is_strict: bool,
}

impl<'a> Cursor<'a> {
    /// Reads the header of a request without its length, if it has this kind and one of these versions.
    /// Also returns the client id, which is empty if the request has none.
    #[inline]
    pub(crate) fn open(
        mut left: &'a [u8],
        key: i16,
        versions: RangeInclusive<i16>,
        flexible_from: i16,
    ) -> Option<(Header, &'a str, Cursor<'a>)> {
        let (found, version) = (left.try_get_i16().ok()?, left.try_get_i16().ok()?);
        if found != key || !versions.contains(&version) {
            return None;
        }
        // The length of the client id is never compact.
        let mut from = Cursor { left, version, is_flexible: false, has_ids: false, is_strict: true };
        let (correlation, client) = (from.i32()?, from.text()?.unwrap_or_default());
        from.is_flexible = version >= flexible_from;
        from.tags()?;
        Some((Header { version, correlation }, client, from))
    }

    #[inline]
    pub(crate) fn i8(&mut self) -> Option<i8> {
        self.left.try_get_i8().ok()
    }

    #[inline]
    pub(crate) fn i16(&mut self) -> Option<i16> {
        self.left.try_get_i16().ok()
    }

    #[inline]
    pub(crate) fn i32(&mut self) -> Option<i32> {
        self.left.try_get_i32().ok()
    }

    #[inline]
    pub(crate) fn i64(&mut self) -> Option<i64> {
        self.left.try_get_i64().ok()
    }

    /// Reads a field that only these versions have. In other versions, returns the default.
    #[inline]
    pub(crate) fn in_versions<T>(
        &mut self,
        versions: impl std::ops::RangeBounds<i16>,
        default: T,
        read: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        if versions.contains(&self.version) { read(self) } else { Some(default) }
    }

    /// The length of a list or a batch, which may not be null.
    #[inline]
    pub(crate) fn length(&mut self) -> Option<usize> {
        let length = match self.is_flexible {
            true => varint(&mut self.left)?.checked_sub(1),
            false => usize::try_from(self.i32()?).ok(),
        };
        length.filter(|length| *length > 0 || !self.is_strict)
    }

    /// Reads a string. The inner option is `None` for null.
    #[inline]
    pub(crate) fn text(&mut self) -> Option<Option<&'a str>> {
        let length = match self.is_flexible {
            true => varint(&mut self.left)? as isize - 1,
            false => self.i16()?.into(),
        };
        if length == -1 {
            return Some(None);
        }
        let length = usize::try_from(length).ok().filter(|length| *length <= MAX_STRING_BYTES)?;
        str::from_utf8(take(&mut self.left, length)?).ok().map(Some)
    }

    #[inline]
    pub(crate) fn topic(&mut self) -> Option<Topic<'a>> {
        Some(match self.has_ids {
            true => Topic { name: "", id: Uuid::from_slice(take(&mut self.left, 16)?).ok()? },
            false => Topic { name: self.text()??, id: Uuid::nil() },
        })
    }

    /// Skips the tagged fields at the end of a struct.
    #[inline]
    pub(crate) fn tags(&mut self) -> Option<()> {
        let count = if self.is_flexible { varint(&mut self.left)? } else { 0 };
        if count > 0 && self.is_strict {
            return None;
        }
        for _ in 0..count {
            let (_tag, length) = (varint(&mut self.left)?, varint(&mut self.left)?);
            take(&mut self.left, length)?;
        }
        Some(())
    }
}

/// The fields of a request for one partition.
pub trait Item<'a>: Sized {
    /// Reads one item.
    fn read(topic: Topic<'a>, from: &mut Cursor<'a>) -> Option<Self>;
}

/// The items in a list of topics, each with a list of partitions.
#[derive(Clone, Copy, Debug)]
pub struct Items<'a, T> {
    from: Cursor<'a>,
    topics: usize,
    topic: Topic<'a>,
    /// The number of partitions of `topic` that are not read yet.
    partitions: usize,
    item: PhantomData<T>,
}

impl<'a, T: Item<'a> + Copy> Items<'a, T> {
    /// An empty list.
    pub(crate) fn none(from: &Cursor<'a>) -> Items<'a, T> {
        Items { from: *from, topics: 0, topic: Topic::default(), partitions: 0, item: PhantomData }
    }

    /// Checks the whole list, which may have at most `most` items, and moves the cursor after it.
    pub(crate) fn read(from: &mut Cursor<'a>, most: usize) -> Option<Items<'a, T>> {
        let topics = from.length().filter(|topics| *topics <= MAX_ELEMENTS)?;
        let all = Items { topics, ..Items::none(from) };
        let mut walk = all;
        for _ in 0..=most {
            if walk.step()?.is_none() {
                *from = walk.from;
                return Some(all);
            }
        }
        None
    }

    /// Reads the next item. The inner option is `None` after the last one.
    #[inline]
    fn step(&mut self) -> Option<Option<T>> {
        while self.partitions == 0 {
            let Some(topics) = self.topics.checked_sub(1) else { return Some(None) };
            (self.topics, self.topic, self.partitions) = (topics, self.from.topic()?, self.from.length()?);
            if self.partitions == 0 {
                self.from.tags()?;
            }
        }
        let item = T::read(self.topic, &mut self.from)?;
        self.partitions -= 1;
        if self.partitions == 0 {
            self.from.tags()?;
        }
        Some(Some(item))
    }
}

impl<'a, T: Item<'a> + Copy> Iterator for Items<'a, T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.step().flatten()
    }
}
