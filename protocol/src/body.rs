//! The layout of a message in the body of a frame.
//!
//! A body is one `rkyv` archive: little-endian, alignment 1, 32-bit relative pointers, and its root at the
//! **end**. Zeros **before** the archive fill the body up to whole words. So the root is found from the end
//! of the body, and the relative pointers stay valid.
//!
//! A body is validated before use: all pointers stay inside the body and do not overlap, all enum values
//! exist, and all strings are UTF-8. So a decoded message takes at most a small multiple of its body's size
//! in memory, whatever a peer sends.

use bytes::BytesMut;
use rkyv::api::high::{HighDeserializer, HighSerializer, HighValidator};
use rkyv::bytecheck::CheckBytes;
use rkyv::rancor::{Error, Strategy};
use rkyv::ser::allocator::ArenaHandle;
use rkyv::ser::{Positional, Writer};
use rkyv::{Archive, Deserialize, Serialize};

use crate::frame_error::FrameError;
use crate::kind::Kind;
use crate::limits::WORD_BYTES;

/// A message that can be the body of a frame: the types in [`messages`](crate::messages), and `()` for kinds
/// without a body.
pub trait Body:
    Archive<
        Archived: for<'a> CheckBytes<HighValidator<'a, Error>> + Deserialize<Self, HighDeserializer<Error>>,
    > + for<'a, 'b> Serialize<HighSerializer<BodyWriter<'b>, ArenaHandle<'a>, Error>>
    + Sized
{
    /// The kinds of frame with this body.
    const KINDS: &'static [Kind];
    /// The message's name, for error messages.
    const NAME: &'static str;
}

/// A body with a fixed size. It is never too large, so encoding it cannot fail.
pub trait FixedBody: Body + for<'a> Serialize<Strategy<BodyWriter<'a>, Error>> {}

/// Appends an archive to a buffer. Positions count from the start of the archive.
#[derive(Debug)]
pub struct BodyWriter<'a> {
    out: &'a mut BytesMut,
    start: usize,
}

impl<'a> BodyWriter<'a> {
    pub(crate) fn new(out: &'a mut BytesMut) -> Self {
        let start = out.len();
        BodyWriter { out, start }
    }
}

impl Positional for BodyWriter<'_> {
    fn pos(&self) -> usize {
        self.out.len() - self.start
    }
}

impl Writer<Error> for BodyWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.out.extend_from_slice(bytes);
        Ok(())
    }
}

/// The size of a fixed body with padding.
pub const fn fixed_body_bytes<T: Archive>() -> usize {
    size_of::<T::Archived>().next_multiple_of(WORD_BYTES)
}

/// The number of zeros before an archive of this length.
pub(crate) const fn padding(archive_bytes: usize) -> usize {
    archive_bytes.next_multiple_of(WORD_BYTES) - archive_bytes
}

/// Validates a body, and returns its archive without a copy. Always inlined: otherwise unrelated changes
/// decide whether the compiler inlines it, and a call costs 40 instructions for each ack.
#[inline(always)]
pub(crate) fn access<T: Body>(kind: Kind, body: &[u8]) -> Result<&T::Archived, FrameError> {
    if !T::KINDS.contains(&kind) {
        return Err(FrameError::WrongKind { kind, message: T::NAME });
    }
    // In debug builds rkyv panics if the root does not fit, so this is checked first.
    if body.len() < size_of::<T::Archived>() {
        return Err(FrameError::Body { kind, reason: format!("{} bytes are too few", body.len()) });
    }
    rkyv::access::<T::Archived, Error>(body).map_err(|error| malformed(kind, &error))
}

pub(crate) fn to_owned<T: Body>(kind: Kind, archived: &T::Archived) -> Result<T, FrameError> {
    rkyv::deserialize::<T, Error>(archived).map_err(|error| malformed(kind, &error))
}

fn malformed(kind: Kind, error: &Error) -> FrameError {
    // Only the first line has the error; the rest is rkyv's internal trace.
    let words = error.to_string();
    FrameError::Body { kind, reason: words.lines().next().unwrap_or_default().to_owned() }
}
