//! Writes the fields of a reply directly into a buffer.

use bytes::{BufMut, BytesMut};

use crate::cursor::{Header, Topic};
use crate::fields::{NO_TAGS, put_varint};
use crate::reply::put_header;
use crate::request::LENGTH_BYTES;

/// Writes one reply.
pub(crate) struct Writer<'a> {
    pub to: &'a mut BytesMut,
    /// Lengths are compact, and there are tagged fields.
    pub is_flexible: bool,
    pub has_ids: bool,
    begin: usize,
}

impl<'a> Writer<'a> {
    /// Adds room for the length, and the header.
    #[inline]
    pub fn begin(to: &'a mut BytesMut, header: Header, flexible_from: i16) -> Writer<'a> {
        let (is_flexible, begin) = (header.version >= flexible_from, to.len());
        to.put_i32(0);
        put_header(to, header.correlation, is_flexible);
        Writer { to, is_flexible, has_ids: false, begin }
    }

    /// The length of a list or of batches. `None`: null.
    #[inline]
    pub fn length(&mut self, length: Option<usize>) {
        match self.is_flexible {
            true => put_varint(self.to, length.map_or(0, |length| length + 1)),
            false => self.to.put_i32(length.map_or(-1, |length| length as i32)),
        }
    }

    #[inline]
    pub fn text(&mut self, text: Option<&str>) {
        match self.is_flexible {
            true => self.length(text.map(str::len)),
            false => self.to.put_i16(text.map_or(-1, |text| text.len() as i16)),
        }
        self.to.put_slice(text.unwrap_or_default().as_bytes());
    }

    /// Ends a struct. In a flexible version, this writes an empty list of tagged fields.
    #[inline]
    pub fn end_struct(&mut self) {
        if self.is_flexible {
            self.to.put_u8(NO_TAGS);
        }
    }

    /// Writes a list of topics, each with a struct for each of its items. Consecutive items of the same topic
    /// share one entry of the list.
    #[inline]
    pub fn by_topic<'t, T>(
        &mut self,
        mut items: impl Iterator<Item = T> + Clone,
        topic_of: impl Fn(&T) -> Topic<'t>,
        mut put: impl FnMut(&mut Self, T),
    ) {
        let (mut topics, mut last) = (0, None);
        for topic in items.clone().map(|item| topic_of(&item)) {
            topics += usize::from(!last.replace(topic).is_some_and(|last| last.is(&topic)));
        }
        self.length(Some(topics));
        for _ in 0..topics {
            let mut rest = items.clone().map(|item| topic_of(&item));
            let topic = rest.next().expect("it was counted");
            let partitions = 1 + rest.take_while(|next| next.is(&topic)).count();
            match self.has_ids {
                true => self.to.put_slice(topic.id.as_bytes()),
                false => self.text(Some(topic.name)),
            }
            self.length(Some(partitions));
            for item in items.by_ref().take(partitions) {
                put(self, item);
                self.end_struct();
            }
            self.end_struct();
        }
    }

    /// Ends the reply, and writes its length. `apart` is the number of its bytes that are not in the buffer.
    #[inline]
    pub fn finish(mut self, apart: usize) {
        self.end_struct();
        let length = (self.to.len() - self.begin - LENGTH_BYTES + apart) as i32;
        self.to[self.begin..][..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    }
}
