//! One open file.

use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};

use crate::buffer::DIRECT_ALIGN;
use crate::descriptor::Descriptor;
use crate::op::{Gather, Op, Operation};
use crate::sys;
use crate::{boxed, huge_pages, threads};

/// Options to open a file. All are off by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[must_use]
pub struct OpenOptions {
    read: bool,
    write: bool,
    create: bool,
    create_new: bool,
    truncate: bool,
    direct: bool,
}

impl OpenOptions {
    /// Creates options that are all off.
    pub fn new() -> OpenOptions {
        OpenOptions::default()
    }

    /// Allows reading.
    pub fn read(mut self, on: bool) -> OpenOptions {
        self.read = on;
        self
    }

    /// Allows writing.
    pub fn write(mut self, on: bool) -> OpenOptions {
        self.write = on;
        self
    }

    /// Creates the file if it does not exist.
    pub fn create(mut self, on: bool) -> OpenOptions {
        self.create = on;
        self
    }

    /// Creates the file, and fails if it exists.
    pub fn create_new(mut self, on: bool) -> OpenOptions {
        self.create_new = on;
        self
    }

    /// Removes the contents of the file.
    pub fn truncate(mut self, on: bool) -> OpenOptions {
        self.truncate = on;
        self
    }

    /// Bypasses the page cache (`O_DIRECT`) if the file system supports it: see [`File::is_direct`].
    pub fn direct(mut self, on: bool) -> OpenOptions {
        self.direct = on;
        self
    }

    fn flags(self) -> i32 {
        let access = match (self.read, self.write) {
            (_, false) => libc::O_RDONLY,
            (false, true) => libc::O_WRONLY,
            (true, true) => libc::O_RDWR,
        };
        let mut flags = access;
        for (on, flag) in [
            (self.create, libc::O_CREAT),
            (self.create_new, libc::O_CREAT | libc::O_EXCL),
            (self.truncate, libc::O_TRUNC),
            (self.direct, libc::O_DIRECT),
        ] {
            if on {
                flags |= flag;
            }
        }
        flags
    }
}

/// Whether a write waits until the data is on stable storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sync {
    /// The write is complete when the kernel has the data.
    None,
    /// The write is complete when the data, and the metadata needed to read it, are on stable storage
    /// (`RWF_DSYNC`).
    Data,
}

/// An open file. When it is dropped, it is closed in the background, after the last operation on it has
/// completed. It must stay on its core, which knows these operations.
///
/// ```compile_fail,E0277
/// fn crosses<T: Send>() {}
/// crosses::<ringlog_reactor::fs::File>();
/// ```
///
/// ```compile_fail,E0277
/// fn is_shared<T: Sync>() {}
/// is_shared::<ringlog_reactor::fs::File>();
/// ```
#[derive(Debug)]
pub struct File {
    descriptor: Rc<Descriptor>,
    direct: bool,
}

/// The most bytes of one read. The kernel's limit is 2 GiB minus one page.
const MAX_READ: usize = 1 << 30;

impl File {
    fn new(descriptor: Descriptor, direct: bool) -> File {
        File { descriptor: Rc::new(descriptor), direct }
    }

    /// A reference to the descriptor, with which an operation keeps the file open until its last completion.
    fn held(&self) -> Rc<Descriptor> {
        Rc::clone(&self.descriptor)
    }

    /// Opens `path`.
    ///
    /// # Errors
    /// The errors of open(2).
    pub async fn open(path: impl AsRef<Path>, options: &OpenOptions) -> io::Result<File> {
        File::open_path(path.as_ref(), options).await
    }

    #[boxed]
    async fn open_path(path: &Path, options: &OpenOptions) -> io::Result<File> {
        let flags = options.flags();
        match open_once(path, flags).await {
            Ok(descriptor) if !options.direct || takes_blocks(&descriptor) => {
                Ok(File::new(descriptor, options.direct))
            }
            // The disk needs a larger alignment for direct I/O, so use the page cache.
            Ok(_) => open_indirect(path, flags).await,
            // The file system does not support O_DIRECT.
            Err(error) if options.direct && error.raw_os_error() == Some(libc::EINVAL) => {
                open_indirect(path, flags).await
            }
            Err(error) => Err(error),
        }
    }

    /// Reads `len` bytes at `offset` into the free capacity of `buf`, and returns the buffer. There are fewer
    /// bytes only at the end of the file.
    ///
    /// On a direct file, `offset`, `len` and the position of the free capacity must be aligned to
    /// [`DIRECT_ALIGN`](crate::DIRECT_ALIGN).
    ///
    /// # Errors
    /// The errors of pread(2), and `InvalidInput` if `buf` has too little free capacity.
    pub async fn read_at(&self, mut buf: BytesMut, offset: u64, len: usize) -> io::Result<BytesMut> {
        if buf.capacity() - buf.len() < len {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "the buffer is too small for the read"));
        }
        let mut done = 0;
        while done < len {
            let step = (len - done).min(MAX_READ) as u32;
            let op = Op::Read { file: self.held(), buf, offset: offset + done as u64, len: step };
            let (result, op) = Operation::start(op).await;
            let Op::Read { buf: back, .. } = op else { unreachable!("a read comes back as a read") };
            buf = back;
            let read = result?;
            done += read;
            // Direct reads return whole blocks, except at the end of the file. They cannot continue at an
            // unaligned offset.
            if read == 0 || (self.direct && !read.is_multiple_of(DIRECT_ALIGN)) {
                break;
            }
        }
        Ok(buf)
    }

    /// Writes all slices of `data` at `offset`, one after the other. Slices that are adjacent in memory are
    /// merged into one write.
    ///
    /// On a direct file, the offset, the memory and the length of each merged slice must be aligned to
    /// [`DIRECT_ALIGN`](crate::DIRECT_ALIGN). Dropping the future does not stop the write.
    ///
    /// # Errors
    /// The errors of pwritev2(2). After an error any part of `data` may have been written.
    pub async fn write_at(&self, data: Vec<Bytes>, mut offset: u64, sync: Sync) -> io::Result<()> {
        if self.direct && !self.descriptor.is_simulated() {
            huge_pages::note(&data);
        }
        let mut data = Gather::new(data);
        let sync = sync == Sync::Data;
        while !data.is_done() {
            let op = Op::Write { file: self.held(), data, offset, sync };
            let (result, op) = Operation::start(op).await;
            let Op::Write { data: back, .. } = op else { unreachable!("a write comes back as a write") };
            data = back;
            let written = result?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            data.advance(written);
            offset += written as u64;
        }
        Ok(())
    }

    /// Waits until all written data, and the metadata needed to read it, are on stable storage
    /// (fdatasync(2)). The file's entry in its folder needs [`sync_dir`](super::sync_dir).
    ///
    /// # Errors
    /// The errors of fdatasync(2). Do not repeat a failed sync, because the kernel may have dropped the data.
    pub async fn sync_data(&self) -> io::Result<()> {
        self.sync(true).await
    }

    /// Like [`sync_data`](File::sync_data), with all metadata (fsync(2)).
    ///
    /// # Errors
    /// Like [`sync_data`](File::sync_data).
    pub async fn sync_all(&self) -> io::Result<()> {
        self.sync(false).await
    }

    #[boxed]
    async fn sync(&self, data_only: bool) -> io::Result<()> {
        Operation::start(Op::Sync { file: self.held(), data_only }).await.0.map(drop)
    }

    /// The file's length in bytes.
    ///
    /// # Errors
    /// The errors of statx(2).
    #[boxed]
    pub async fn len(&self) -> io::Result<u64> {
        let op = Op::Stat {
            file: Some(self.held()),
            path: c"".to_owned(),
            follow: true,
            found: Default::default(),
        };
        let (result, op) = Operation::start(op).await;
        let Op::Stat { found, .. } = op else { unreachable!("a stat comes back as a stat") };
        result.map(|_| found.len)
    }

    /// Reserves space for `len` bytes at `offset`, and extends the file if it is shorter (fallocate(2)).
    ///
    /// # Errors
    /// The errors of fallocate(2): `ENOSPC` on a full disk, `EOPNOTSUPP` if the file system does not support
    /// it.
    #[boxed]
    pub async fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        Operation::start(Op::Allocate { file: self.held(), offset, len }).await.0.map(drop)
    }

    /// Sets the length in bytes (ftruncate(2)). Rings support this since Linux 6.9. Before that, another
    /// thread does it, because freeing many blocks can take tens of milliseconds.
    ///
    /// # Errors
    /// The errors of ftruncate(2).
    #[boxed]
    pub async fn truncate(&self, len: u64) -> io::Result<()> {
        match Operation::start(Op::Truncate { file: self.held(), len }).await.0 {
            Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {
                // The thread gets its own descriptor, so that dropping this future cannot close it too early.
                let file = sys::duplicate(self.descriptor.raw())?;
                let (done, truncated) = crate::oneshot::channel();
                let truncate = move || done.send(sys::truncate(file.as_raw_fd(), len));
                threads::start("truncate", truncate)?;
                truncated.await.ok_or_else(|| io::Error::other("the thread has ended"))?
            }
            result => result.map(drop),
        }
    }

    /// Whether the page cache is bypassed: this was requested, and the file system supports it.
    pub fn is_direct(&self) -> bool {
        self.direct
    }
}

/// Opens a file without O_DIRECT. It exists already, so O_EXCL must not be used again.
async fn open_indirect(path: &Path, flags: i32) -> io::Result<File> {
    let descriptor = open_once(path, flags & !(libc::O_DIRECT | libc::O_EXCL)).await?;
    Ok(File::new(descriptor, false))
}

/// Whether direct I/O with blocks of [`DIRECT_ALIGN`] bytes works, according to the file system.
fn takes_blocks(descriptor: &Descriptor) -> bool {
    let needed =
        if descriptor.is_simulated() { None } else { sys::direct_alignment(descriptor.raw()).ok().flatten() };
    needed.is_none_or(|(memory, offset)| memory.max(offset) as usize <= DIRECT_ALIGN)
}

async fn open_once(path: &Path, flags: i32) -> io::Result<Descriptor> {
    let op = Op::Open { path: sys::c_path(path)?, flags, mode: 0o600, opened: None };
    let (result, op) = Operation::start(op).await;
    result?;
    let Op::Open { opened, .. } = op else { unreachable!("an open comes back as an open") };
    Ok(opened.expect("a successful open has a descriptor"))
}
