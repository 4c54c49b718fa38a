//! Memory for direct I/O.

use bytes::BytesMut;

/// The alignment in bytes that direct I/O needs for memory, offsets and lengths. One page is enough for all
/// block devices with sectors of up to 4 KiB.
pub const DIRECT_ALIGN: usize = 4096;

/// Creates an empty buffer, aligned to [`DIRECT_ALIGN`], with exactly this capacity. The allocation may be
/// larger, but by an amount that depends on its address; exposing it would make a simulation differ between
/// two runs.
///
/// If the buffer grows beyond its capacity, it moves and loses its alignment. So fill it, or split frozen
/// parts off its start, and create a new one when it is full.
pub fn aligned(capacity: usize) -> BytesMut {
    // Allocates more and splits off the unaligned start, so that `BytesMut` owns the memory.
    let mut whole = BytesMut::with_capacity(capacity + DIRECT_ALIGN);
    let skip = whole.spare_capacity_mut().as_ptr().align_offset(DIRECT_ALIGN);
    assert!(skip < DIRECT_ALIGN, "a byte pointer can always be aligned");
    let mut buffer = whole.split_off(skip);
    drop(buffer.split_off(capacity));
    buffer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_aligned_at_every_size() {
        for capacity in [0, 1, 511, 4096, 4097, 1 << 20] {
            let buffer = aligned(capacity);
            assert_eq!(buffer.as_ptr() as usize % DIRECT_ALIGN, 0, "capacity {capacity}");
            assert_eq!((buffer.len(), buffer.capacity()), (0, capacity));
        }
    }

    #[test]
    fn pieces_frozen_off_the_front_stay_in_place() {
        let mut buffer = aligned(8192);
        let base = buffer.as_ptr() as usize;
        buffer.extend_from_slice(&[1; 4096]);
        let first = buffer.split().freeze();
        buffer.extend_from_slice(&[2; 4096]);
        let second = buffer.split().freeze();
        assert_eq!(first.as_ptr() as usize, base);
        assert_eq!(second.as_ptr() as usize, base + 4096);
    }
}
