//! What a simulated core uses in place of the kernel. `ringlog-reactor-sim` implements both traits.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::RawFd;
use std::path::Path;
use std::rc::Rc;

use crate::descriptor::Descriptor;
use crate::fs::{DirEntry, Space};
use crate::op::{Completion, Entry, Op};
use crate::slab::{Key, Slab};

/// Carries out the operations of one simulated core.
pub trait SimulatedDriver {
    /// The machine on which the core runs.
    fn machine(&self) -> Rc<dyn SimulatedMachine>;

    /// Starts `op`.
    fn start(&mut self, key: Key, op: &mut Op);

    /// Asks for `key` to end early. It completes in any case.
    fn cancel(&mut self, key: Key);

    /// Closes a file or a socket.
    fn close(&mut self, fd: RawFd);

    /// Marks an operation as due. The next call for completions handles it.
    fn due(&mut self, key: Key);

    /// Whether there are cancelled operations that have not ended.
    fn has_ending(&self) -> bool;

    /// Takes the next completion, and updates its operation.
    fn next_completion(&mut self, ops: Operations<'_>) -> Option<Completion>;

    /// The process has ended. Its operations get no completions.
    fn begin_drain(&mut self, ops: Operations<'_>);
}

/// The operations that a simulated core has in flight.
pub struct Operations<'a>(pub(super) &'a mut Slab<Entry>);

impl Operations<'_> {
    /// The operation `key`, unless it was removed.
    pub fn get_mut(&mut self, key: Key) -> Option<&mut Op> {
        self.0.get_mut(key).map(|entry| &mut entry.op)
    }
}

/// The calls that are plain system calls on a real core, and the functions of [`marks`](crate::marks).
pub trait SimulatedMachine {
    /// Draws the seed for the random numbers of a new core.
    fn draw_seed(&self) -> u64;

    /// The monotonic clock.
    fn monotonic_nanos(&self) -> u64;

    /// The wall clock, in milliseconds since the Unix epoch.
    fn wall_clock_ms(&self) -> i64;

    /// The entries of a folder.
    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>>;

    /// The space of the disk.
    fn space(&self) -> Space;

    /// Creates a file if necessary, and locks it. False if it is locked already.
    fn try_lock(&self, path: &Path) -> io::Result<bool>;

    /// Releases the lock of a file.
    fn unlock(&self, path: &Path);

    /// Resolves a host name; `None` if it is not known.
    fn look_up(&self, name: &str) -> Option<IpAddr>;

    /// A socket that listens at `address`, and that address with its port.
    fn listen(&self, address: SocketAddr) -> io::Result<(Descriptor, SocketAddr)>;

    /// A socket that is not connected.
    fn socket(&self) -> Descriptor;

    /// Two sockets that are connected to each other, and report `peer` as the address of the other.
    fn socket_pair(&self, peer: SocketAddr) -> [Descriptor; 2];

    /// The address of the peer of a socket.
    fn peer_addr(&self, fd: RawFd) -> io::Result<SocketAddr>;

    /// Whether the peer of a socket has closed the connection.
    fn has_peer_closed(&self, fd: RawFd) -> bool;

    /// Shuts down both directions of a socket.
    fn shutdown(&self, fd: RawFd);

    /// Counts a rare state.
    fn reach(&self, mark: &'static str);

    /// Adds a line to the trace.
    fn note(&self, text: &str);

    /// The earlier release that the code on this machine must behave like.
    fn release(&self) -> Option<u8>;

    /// Whether the code must use the short values of its limits.
    fn has_short_limits(&self) -> bool;

    /// Whether the mutant `name` is switched on for this machine or for the whole simulation.
    fn has_mutant(&self, name: &'static str) -> bool;
}
