//! Splits received bytes into frames.
//!
//! A frame that is complete in one receive buffer is handled there. Other frames are reassembled in memory.
//! Each connection has a small allowance for this; more memory needs a permit from the shard's budget
//! (`reassembly_budget.rs`), for the whole frame or in steps.
//!
//! A frame with a permit has memory of its own. In it, the batch of a produce request is already at the place
//! it needs in a segment: at the start of a block, after room for the envelope. So the log can keep this
//! memory without a copy.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ringlog_protocol::limits::HEADER_BYTES;
use ringlog_protocol::{FrameError, FrameHeader, frame_len};
use ringlog_storage::format::envelope::ENVELOPE_BYTES;
use ringlog_storage::limits::round_up;

use crate::limits::REASSEMBLY_FREE_BYTES;
use crate::net::lent::Lent;
use crate::net::reassembly_budget::ReassemblyPermit;

/// Where a frame begins in memory of its own. A produce request has no body, so its batch then begins where
/// the envelope ends.
const LEAD_BYTES: usize = ENVELOPE_BYTES - HEADER_BYTES;

/// The result of [`PartialFrame::fill`].
pub enum Fill {
    /// The number of bytes that were added to the frame.
    Taken(usize),
    /// The frame is so large that it needs a memory permit first.
    NeedsMemory {
        /// Bytes of the frame that were already received.
        have: usize,
        /// Length of the whole frame.
        whole: usize,
    },
}

/// The memory of a complete produce request, lent to another thread. The request has no body, so its batch
/// begins after the header.
pub struct LentFrame {
    memory: BytesMut,
    batch_from: usize,
}

impl Lent for LentFrame {
    fn batch(&self) -> &[u8] {
        &self.memory[self.batch_from..]
    }
}

/// A frame that is not complete yet.
#[derive(Default)]
pub struct PartialFrame {
    /// The bytes. With a permit, the memory is aligned, and the frame begins at `LEAD_BYTES`.
    bytes: BytesMut,
    permit: Option<ReassemblyPermit>,
    /// The frame is large and gets its memory in steps.
    in_steps: bool,
}

impl PartialFrame {
    /// Whether there is no frame.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The bytes of the frame so far.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        if self.is_large() { &self.bytes[LEAD_BYTES..] } else { &self.bytes }
    }

    /// Whether the frame has memory of its own.
    #[inline]
    pub fn is_large(&self) -> bool {
        self.permit.is_some()
    }

    /// How many bytes can be received into the memory of a large frame before it is complete or needs more
    /// memory. Zero for other frames.
    #[inline]
    pub fn missing(&self) -> usize {
        match (&self.permit, frame_len(self.bytes())) {
            (Some(permit), Ok(Some(whole))) => whole.min(permit.bytes()) - self.bytes().len(),
            _ => 0,
        }
    }

    /// The memory of a large frame, with room for the missing bytes. The caller receives into it, or the log
    /// keeps it.
    pub fn memory(&mut self) -> &mut BytesMut {
        assert!(self.is_large(), "only a large frame has memory of its own");
        &mut self.bytes
    }

    /// Lends the memory of a complete produce request. The frame must not be used until `put_back`.
    pub fn lend(&mut self) -> LentFrame {
        let lead = if self.is_large() { LEAD_BYTES } else { 0 };
        LentFrame { memory: std::mem::take(&mut self.bytes), batch_from: lead + HEADER_BYTES }
    }

    /// Returns lent memory.
    pub fn put_back(&mut self, lent: LentFrame) {
        self.bytes = lent.memory;
    }

    /// Removes a complete frame, and returns it with its permit.
    pub fn take(&mut self) -> (Bytes, Option<ReassemblyPermit>) {
        let mut bytes = std::mem::take(&mut self.bytes);
        let permit = self.permit.take();
        self.in_steps = false;
        if permit.is_some() {
            bytes.advance(LEAD_BYTES);
        }
        (bytes.freeze(), permit)
    }

    /// Adds bytes from the start of `input`, up to the end of the frame.
    ///
    /// # Errors
    /// If the frame's header is invalid.
    pub fn fill(&mut self, input: &[u8]) -> Result<Fill, FrameError> {
        let mut taken = 0;
        loop {
            let have = self.bytes().len();
            let whole = frame_len(self.bytes())?;
            // The length is known only after the whole header. Until then, one byte more is wanted.
            let want = whole.unwrap_or(have + 1);
            if have >= want {
                return Ok(Fill::Taken(taken));
            }
            let room = self.room(want);
            if room <= have {
                self.check_is_request()?;
                return Ok(match taken {
                    0 => Fill::NeedsMemory { have, whole: want },
                    _ => Fill::Taken(taken),
                });
            }
            if taken == input.len() {
                return Ok(Fill::Taken(taken));
            }
            let more = (room.min(want) - have).min(input.len() - taken);
            self.bytes.extend_from_slice(&input[taken..taken + more]);
            taken += more;
            if have + more == room.min(want) {
                self.mark_filled();
            }
        }
    }

    /// How many bytes a frame with length `want` may have in memory now.
    fn room(&self, want: usize) -> usize {
        match &self.permit {
            Some(permit) => permit.bytes(),
            None if want <= REASSEMBLY_FREE_BYTES || self.in_steps => REASSEMBLY_FREE_BYTES,
            None => 0,
        }
    }

    /// Checks that the frame is a request: only frames that a client may send get memory.
    fn check_is_request(&self) -> Result<(), FrameError> {
        let Some(header) = self.bytes().first_chunk() else { return Ok(()) };
        let kind = FrameHeader::decode(header)?.kind;
        if kind.is_request() { Ok(()) } else { Err(FrameError::UnknownKind { kind: kind as u8 }) }
    }

    /// Moves the frame into the memory of a permit, after [`Fill::NeedsMemory`].
    pub fn set_permit(&mut self, permit: ReassemblyPermit) {
        let mut memory = ringlog_reactor::aligned(round_up(LEAD_BYTES + permit.bytes()));
        memory.put_bytes(0, LEAD_BYTES);
        memory.put_slice(self.bytes());
        self.bytes = memory;
        self.permit = Some(permit);
    }

    /// Call this if there is no permit for the whole frame. The frame then first uses the connection's
    /// allowance, and gets more memory in steps.
    pub fn reassemble_in_steps(&mut self) {
        self.in_steps = true;
    }

    /// Notes that the memory of the permit is full.
    pub fn mark_filled(&self) {
        if let Some(permit) = &self.permit {
            permit.mark_filled();
        }
    }

    /// Removes the frame and frees its memory.
    pub fn clear(&mut self) {
        if self.permit.take().is_some() {
            self.bytes = BytesMut::new();
        }
        self.bytes.clear();
        self.in_steps = false;
    }
}
