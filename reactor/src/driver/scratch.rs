//! Small structures that the kernel reads or writes during an operation. There is one set for each slot of
//! the operation table, and the next operation in that slot uses it again. So a steady load allocates nothing
//! for them.

use std::net::SocketAddr;
use std::os::fd::RawFd;

use io_uring::types;

use crate::descriptor::Descriptor;
use crate::op::{FileTimes, Gather, Kind, MAX_SLICES, Metadata, Op};
use crate::slab::Key;
use crate::sys::{self, Address};

/// The fields that a statx(2) call asks for.
pub(crate) const STAT_MASK: u32 = libc::STATX_TYPE | libc::STATX_SIZE | libc::STATX_MTIME | libc::STATX_BTIME;

/// The scratch for each slot of the operation table.
#[derive(Default)]
pub(crate) struct Scratches(Vec<Scratch>);

impl Scratches {
    pub(crate) fn of(&mut self, key: Key) -> &mut Scratch {
        if self.0.len() <= key.index() {
            self.0.resize_with(key.index() + 1, Scratch::default);
        }
        &mut self.0[key.index()]
    }
}

/// The structures of one operation. Every structure that the kernel has a pointer to is allocated separately,
/// so that a `Scratch` may move.
#[derive(Default)]
pub(crate) struct Scratch {
    slices: Vec<libc::iovec>,
    message: Option<Box<libc::msghdr>>,
    address: Option<Box<Address>>,
    statx: Option<Box<libc::statx>>,
}

/// The data to send, in the kernel's form.
pub(crate) enum Outgoing {
    /// One slice of memory. The kernel then needs no message header and no list of slices.
    Slice(*const u8, u32),
    Message(*const libc::msghdr),
}

impl Scratch {
    /// Describes the first slices of `data`. Adjacent slices are merged, so that a frame from one aligned
    /// buffer stays one aligned write.
    pub(crate) fn gather(&mut self, data: &Gather) -> (*const libc::iovec, u32) {
        self.slices.clear();
        for bytes in data.remaining() {
            let base: *mut libc::c_void = bytes.as_ptr().cast_mut().cast();
            if let Some(last) = self.slices.last_mut()
                && last.iov_base.addr() + last.iov_len == base.addr()
            {
                last.iov_len += bytes.len();
                continue;
            }
            if self.slices.len() == MAX_SLICES {
                break;
            }
            if !bytes.is_empty() {
                self.slices.push(libc::iovec { iov_base: base, iov_len: bytes.len() });
            }
        }
        (self.slices.as_ptr(), self.slices.len() as u32)
    }

    /// Describes the first slices of a send. A message header is used only if there are several slices.
    pub(crate) fn outgoing(&mut self, data: &Gather) -> Outgoing {
        self.gather(data);
        if let [only] = self.slices[..]
            && let Ok(len) = u32::try_from(only.iov_len)
        {
            return Outgoing::Slice(only.iov_base.cast(), len);
        }
        let message = self.message.get_or_insert_with(|| Box::new(sys::empty_message()));
        message.msg_iov = self.slices.as_mut_ptr();
        message.msg_iovlen = self.slices.len();
        Outgoing::Message(&raw const **message)
    }

    pub(crate) fn address(&mut self, address: SocketAddr) -> (*const libc::sockaddr, libc::socklen_t) {
        let stored = self.address.insert(Box::new(Address::new(address)));
        (stored.as_ptr(), stored.len())
    }

    /// The buffer into which the kernel writes a file's metadata.
    pub(crate) fn statx(&mut self) -> *mut types::statx {
        let statx = self.statx.get_or_insert_with(|| Box::new(sys::empty_statx()));
        (&raw mut **statx).cast()
    }

    /// The descriptor and the flags for a stat of an open file, or of a path.
    pub(crate) fn stat_from(file: Option<&Descriptor>, follow: bool) -> (RawFd, i32) {
        match (file, follow) {
            (Some(file), _) => (file.raw(), libc::AT_EMPTY_PATH),
            (None, true) => (libc::AT_FDCWD, 0),
            (None, false) => (libc::AT_FDCWD, libc::AT_SYMLINK_NOFOLLOW),
        }
    }

    /// Updates an operation that has one result with what the kernel has returned for it.
    pub(crate) fn finish(&self, op: &mut Op, result: i32) {
        match op {
            _ if result < 0 => {}
            Op::Open { opened, .. } => *opened = Some(Descriptor::new(result)),
            Op::Read { buf, .. } | Op::Receive { buf, .. } => {
                let len = buf.len() + result as usize;
                assert!(len <= buf.capacity(), "the kernel writes no more than it was asked for");
                // SAFETY: `len` is within the capacity, and the kernel has just initialized the bytes up to
                // it.
                unsafe { buf.set_len(len) };
            }
            Op::Stat { found, .. } => *found = self.metadata(),
            _ => {}
        }
    }

    /// The metadata that the kernel wrote.
    fn metadata(&self) -> Metadata {
        let statx = self.statx.as_ref().expect("a stat was prepared in this slot");
        let kind = match u32::from(statx.stx_mode) & libc::S_IFMT {
            libc::S_IFREG => Kind::File,
            libc::S_IFDIR => Kind::Folder,
            libc::S_IFLNK => Kind::Link,
            _ => Kind::Other,
        };
        let ms = |time: &libc::statx_timestamp| time.tv_sec * 1000 + i64::from(time.tv_nsec) / 1_000_000;
        let modified_ms = ms(&statx.stx_mtime);
        let knows_birth = statx.stx_mask & libc::STATX_BTIME != 0;
        let made_ms = if knows_birth { ms(&statx.stx_btime) } else { modified_ms };
        Metadata { len: statx.stx_size, kind, times: FileTimes { modified_ms, made_ms } }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn lengths(scratch: &Scratch) -> Vec<usize> {
        scratch.slices.iter().map(|slice| slice.iov_len).collect()
    }

    #[test]
    fn neighbours_in_memory_become_one_slice() {
        let whole = Bytes::from(vec![7; 100]);
        let other = Bytes::from(vec![8; 10]);
        let data = Gather::new(vec![whole.slice(0..10), whole.slice(10..40), other, whole.slice(40..100)]);
        let mut scratch = Scratch::default();
        let (_, count) = scratch.gather(&data);
        assert_eq!(count, 3);
        assert_eq!(lengths(&scratch), [40, 10, 60]);
    }

    #[test]
    fn no_more_slices_than_the_kernel_takes() {
        let piece = Bytes::from(vec![1; 2]);
        let data = Gather::new((0..3000).map(|_| piece.slice(0..1)).collect());
        let mut scratch = Scratch::default();
        assert_eq!(scratch.gather(&data).1, MAX_SLICES as u32);
    }
}
