//! What one process uses of its machine: open files, locks, sockets, and the clocks.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use ringlog_reactor::fs::{DirEntry, Space};
use ringlog_reactor::simulated::{Descriptor, FIRST_SIMULATED, Key, SimulatedMachine};

use super::disk::{Errno, Inode, SimDisk};
use super::host::{HostState, ProcessId};
use super::net::Progress;
use super::sickness::Sickness;
use super::world::{OpRef, World};

/// The lowest descriptor of a file. Those below it are sockets.
const FIRST_FILE: RawFd = FIRST_SIMULATED + (1 << 29);

/// What one process uses of its machine: open files, locks, sockets, and the clocks. Each process has its
/// own.
pub(super) struct Machine {
    world: Rc<World>,
    host: Rc<HostState>,
    /// The disk of the host. It does not change while the process runs.
    disk: SimDisk,
    process: ProcessId,
    files: RefCell<BTreeMap<RawFd, OpenFile>>,
    locks: RefCell<BTreeSet<PathBuf>>,
}

/// An open file or folder.
#[derive(Debug, Clone, Copy)]
pub(super) struct OpenFile {
    pub(super) inode: Inode,
    /// Opened with `O_DIRECT`, so its reads and writes must be aligned.
    pub(super) direct: bool,
}

impl Machine {
    pub(super) fn new(world: Rc<World>, host: Rc<HostState>, process: ProcessId) -> Machine {
        let disk = host.disk();
        Machine { world, host, disk, process, files: RefCell::default(), locks: RefCell::default() }
    }

    pub(super) fn world(&self) -> &Rc<World> {
        &self.world
    }

    pub(super) fn process(&self) -> ProcessId {
        self.process
    }

    pub(super) fn sickness(&self) -> &Sickness<OpRef> {
        &self.host.sickness
    }

    pub(super) fn disk(&self) -> &SimDisk {
        &self.disk
    }

    pub(super) fn host_name(&self) -> &str {
        &self.host.name
    }

    /// Schedules the operation `key` after a time between `least` and twice `least`, in nanoseconds.
    pub(super) fn schedule(&self, key: Key, least: u64) {
        self.world.schedule(self.op(key), least);
    }

    pub(super) fn op(&self, key: Key) -> OpRef {
        OpRef { process: self.process, key }
    }

    /// The process has ended: closes its files and connections, and releases its locks.
    pub(super) fn process_ends(&self) {
        self.files.borrow_mut().clear();
        self.locks.borrow_mut().clear();
        self.world.net(|net| net.process_ends(self.process));
        self.world.forget_events(self.process);
    }

    /// Fails if the process has as many open files as it may have.
    pub(super) fn check_open_files(&self) -> Result<(), Errno> {
        if self.files.borrow().len() < self.host.open_files.get() { Ok(()) } else { Err(libc::EMFILE) }
    }

    /// Adds an open file. It gets the lowest free descriptor, as in the kernel, so numbers are soon reused.
    pub(super) fn add_file(&self, file: OpenFile) -> Descriptor {
        let mut files = self.files.borrow_mut();
        let free = (FIRST_FILE..).find(|fd| !files.contains_key(fd)).expect("few files are open");
        files.insert(free, file);
        Descriptor::simulated(free)
    }

    pub(super) fn file(&self, fd: RawFd) -> Result<OpenFile, Errno> {
        self.files.borrow().get(&fd).copied().ok_or(libc::EBADF)
    }

    pub(super) fn close(&self, fd: RawFd) {
        if self.files.borrow_mut().remove(&fd).is_none() {
            self.world.net(|net| net.close(fd));
        }
    }

    /// Connects `fd` to the listener at `to`. The result is `Blocked` if there is no answer.
    pub(super) fn connect(&self, fd: RawFd, to: SocketAddr) -> Progress<()> {
        let Some(there) = self.world.route(self.process.host, to.ip()) else {
            return Progress::Failed(libc::EHOSTUNREACH);
        };
        let here = if there == self.process.host { to.ip() } else { self.host.ip };
        let from = SocketAddr::new(here, self.host.new_port());
        let accepted = self.world.new_fd();
        self.world.net(|net| net.connect((fd, accepted), self.process, from, there, to))
    }

    /// The extra round-trip delay to `to`, in addition to the usual time of a packet.
    pub(super) fn round_trip(&self, to: SocketAddr) -> u64 {
        let here = self.process.host;
        self.world.route(here, to.ip()).map_or(0, |there| self.world.net(|net| net.round_trip(here, there)))
    }

    /// The virtual time of the world at which the monotonic clock shows `nanos`.
    pub(super) fn true_time_of(&self, nanos: u64) -> u64 {
        self.host.clock.true_time_of(nanos)
    }
}

impl SimulatedMachine for Machine {
    fn draw_seed(&self) -> u64 {
        self.world.random().next()
    }

    fn monotonic_nanos(&self) -> u64 {
        self.host.clock.monotonic(self.world.nanos())
    }

    fn wall_clock_ms(&self) -> i64 {
        self.host.clock.wall_ms(self.world.nanos())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let may = self.check_open_files();
        may.and_then(|()| self.disk().with(|disk| disk.list(path))).map_err(io::Error::from_raw_os_error)
    }

    fn space(&self) -> Space {
        self.disk().with(|disk| disk.space())
    }

    fn try_lock(&self, path: &Path) -> io::Result<bool> {
        let opened = self.disk().with(|disk| disk.open(path, libc::O_RDWR | libc::O_CREAT));
        opened.map_err(io::Error::from_raw_os_error)?;
        Ok(self.locks.borrow_mut().insert(path.to_path_buf()))
    }

    fn unlock(&self, path: &Path) {
        self.locks.borrow_mut().remove(path);
    }

    fn look_up(&self, name: &str) -> Option<IpAddr> {
        self.world.net(|net| net.names.get(name).copied())
    }

    fn listen(&self, mut address: SocketAddr) -> io::Result<(Descriptor, SocketAddr)> {
        if self.world.route(self.process.host, address.ip()) != Some(self.process.host) {
            return Err(io::Error::from_raw_os_error(libc::EADDRNOTAVAIL));
        }
        if address.port() == 0 {
            address.set_port(self.host.new_port());
        }
        let fd = self.world.new_fd();
        let listening = self.world.net(|net| net.listen(fd, self.process, address));
        listening.map_err(io::Error::from_raw_os_error)?;
        Ok((Descriptor::simulated(fd), address))
    }

    fn socket(&self) -> Descriptor {
        Descriptor::simulated(self.world.new_fd())
    }

    fn socket_pair(&self, peer: SocketAddr) -> [Descriptor; 2] {
        let fds = [self.world.new_fd(), self.world.new_fd()];
        self.world.net(|net| net.pair(fds, self.process, peer));
        fds.map(Descriptor::simulated)
    }

    fn peer_addr(&self, fd: RawFd) -> io::Result<SocketAddr> {
        self.world.net(|net| net.peer_addr(fd)).map_err(io::Error::from_raw_os_error)
    }

    fn has_peer_closed(&self, fd: RawFd) -> bool {
        self.world.net(|net| net.has_peer_closed(fd))
    }

    fn shutdown(&self, fd: RawFd) {
        self.world.net(|net| net.shutdown(fd));
    }

    fn reach(&self, mark: &'static str) {
        self.world.reach(mark);
    }

    fn note(&self, text: &str) {
        self.world.remark(self.host_name(), text);
    }

    fn release(&self) -> Option<u8> {
        self.host.release.get()
    }

    fn has_short_limits(&self) -> bool {
        self.world.has_short_limits()
    }

    fn has_mutant(&self, name: &'static str) -> bool {
        self.world.mutant() == Some(name) || self.host.mutant.get() == Some(name)
    }
}
