//! The folders of a disk, and what remains of them after a crash.
//!
//! Invariant: a change of a folder (an entry that is made, renamed or removed) certainly survives a crash
//! only if that folder is synced after the change. A sync of a file does not save the file's entry. POSIX
//! guarantees no more than this; ext4 does. Tested by `what_was_synced_with_its_folder_survives_every_crash`
//! and `a_file_synced_without_its_folder_may_be_lost`.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::task::Waker;

use ringlog_reactor::Random;
use ringlog_reactor::fs::{DirEntry, FileTimes, Kind};
use ringlog_reactor::simulated::Metadata;

use super::Errno;
use super::content::Content;
use super::faults::Faults;

/// The number of a file or folder.
pub(crate) type Inode = u64;

const ROOT: Inode = 1;

#[derive(Clone)]
pub(super) enum Node {
    File(Content),
    Folder(Folder),
}

#[derive(Clone, Default)]
pub(super) struct Folder {
    now: BTreeMap<String, Inode>,
    durable: BTreeMap<String, Inode>,
}

/// A change of folders that is not synced yet. A rename changes two entries in one step.
#[derive(Clone)]
struct Change {
    set: Option<(Inode, String, Inode)>,
    clear: Option<(Inode, String)>,
}

impl Change {
    fn touches(&self, folder: Inode) -> bool {
        let set = self.set.as_ref().is_some_and(|(at, ..)| *at == folder);
        set || self.clear.as_ref().is_some_and(|(at, _)| *at == folder)
    }
}

#[derive(Clone)]
pub(crate) struct Disk {
    pub(super) random: Random,
    pub(super) nodes: BTreeMap<Inode, Node>,
    last_inode: Inode,
    changes: Vec<Change>,
    /// How many changes of folders there were, and the tasks that wait for the next one.
    pub(super) changed: u64,
    pub(super) waiting: Vec<Waker>,
    pub(super) faults: Faults,
    /// The wall clock of the machine that uses the disk, at its last operation.
    pub(crate) now_ms: i64,
    /// The length of all files that have a path.
    pub(super) used_bytes: u64,
    /// The total bytes that all reads have returned.
    pub(super) bytes_read: u64,
    /// The number of writes, and their bytes.
    pub(super) writes: (u64, u64),
    /// The limit for `used_bytes`.
    pub(super) limit_bytes: Option<u64>,
    /// The paths that cannot be opened, each with its error and whether only writes are forbidden.
    pub(super) forbidden: BTreeMap<PathBuf, (Errno, bool)>,
}

impl Disk {
    pub(super) fn new(seed: u64) -> Disk {
        Disk {
            random: Random::new(seed ^ 0xD15C),
            nodes: BTreeMap::from([(ROOT, Node::Folder(Folder::default()))]),
            last_inode: ROOT,
            changes: Vec::new(),
            changed: 0,
            waiting: Vec::new(),
            faults: Faults::new(seed),
            now_ms: 0,
            used_bytes: 0,
            bytes_read: 0,
            writes: (0, 0),
            limit_bytes: None,
            forbidden: BTreeMap::new(),
        }
    }

    /// Fails if `path` may not be opened.
    fn check_allowed(&self, path: &Path, writes: bool) -> Result<(), Errno> {
        match self.forbidden.get(path) {
            Some((errno, writes_only)) if writes || !writes_only => Err(*errno),
            _ => Ok(()),
        }
    }

    fn folder(&self, inode: Inode) -> Result<&Folder, Errno> {
        match self.nodes.get(&inode) {
            Some(Node::Folder(folder)) => Ok(folder),
            Some(Node::File(_)) => Err(libc::ENOTDIR),
            None => Err(libc::ENOENT),
        }
    }

    pub(super) fn file(&mut self, inode: Inode) -> Result<&mut Content, Errno> {
        match self.nodes.get_mut(&inode) {
            Some(Node::File(content)) => Ok(content),
            Some(Node::Folder(_)) => Err(libc::EISDIR),
            None => Err(libc::ENOENT),
        }
    }

    /// The folder that contains `path`, and the name in it. There are no links, so `..` only removes the last
    /// name.
    fn parent(&self, path: &Path) -> Result<(Inode, String), Errno> {
        let mut names = Vec::new();
        for component in path.components() {
            match component {
                Component::Normal(name) => names.push(name.to_str().ok_or(libc::EILSEQ)?),
                Component::ParentDir => {
                    names.pop();
                }
                _ => {}
            }
        }
        let name = names.pop().ok_or(libc::EEXIST)?;
        let mut at = ROOT;
        for above in path.ancestors().skip(1).filter(|_| !self.forbidden.is_empty()) {
            self.check_allowed(above, false)?;
        }
        for folder in names {
            at = *self.folder(at)?.now.get(folder).ok_or(libc::ENOENT)?;
        }
        self.folder(at)?;
        Ok((at, name.to_owned()))
    }

    pub(crate) fn find(&self, path: &Path) -> Result<Inode, Errno> {
        match self.parent(path) {
            Ok((folder, name)) => self.folder(folder)?.now.get(&name).copied().ok_or(libc::ENOENT),
            // This is the root, which has no parent.
            Err(libc::EEXIST) => Ok(ROOT),
            Err(errno) => Err(errno),
        }
    }

    /// Calls `f` for every file and folder, in the order of their paths, until it returns true.
    pub(super) fn walk(&self, f: &mut impl FnMut(&Path, Inode, &Node) -> bool) {
        let mut open = vec![(PathBuf::from("/"), ROOT)];
        while let Some((path, inode)) = open.pop() {
            let Some(node) = self.nodes.get(&inode) else { continue };
            if f(&path, inode, node) {
                return;
            }
            if let Node::Folder(folder) = node {
                open.extend(folder.now.iter().rev().map(|(name, inode)| (path.join(name), *inode)));
            }
        }
    }

    /// The path of `inode`.
    pub(crate) fn path_of(&self, inode: Inode) -> Option<PathBuf> {
        let mut found = None;
        self.walk(&mut |path, at, _| {
            if at == inode {
                found = Some(path.to_path_buf());
            }
            at == inode
        });
        found
    }

    /// Frees the space of a removed file. (A real disk does so only after the last close, but no test depends
    /// on that.)
    fn free(&mut self, inode: Inode) {
        if let Ok(content) = self.file(inode) {
            let len = content.len();
            self.used_bytes = self.used_bytes.saturating_sub(len);
        }
    }

    /// All files with their lengths.
    pub(super) fn files(&self) -> Vec<(PathBuf, Inode, u64)> {
        let mut files = Vec::new();
        self.walk(&mut |path, inode, node| {
            if let Node::File(content) = node {
                files.push((path.to_path_buf(), inode, content.len()));
            }
            false
        });
        files
    }

    fn change(&mut self, change: Change) {
        self.apply(&change, true);
        self.changes.push(change);
        self.changed += 1;
        self.waiting.drain(..).for_each(Waker::wake);
    }

    /// Applies a change to the current entries, or to the durable ones.
    fn apply(&mut self, change: &Change, now: bool) {
        let mut entries = |folder: &Inode, f: &mut dyn FnMut(&mut BTreeMap<String, Inode>)| {
            if let Some(Node::Folder(folder)) = self.nodes.get_mut(folder) {
                f(if now { &mut folder.now } else { &mut folder.durable });
            }
        };
        if let Some((folder, name)) = &change.clear {
            entries(folder, &mut |entries| {
                entries.remove(name);
            });
        }
        if let Some((folder, name, inode)) = &change.set {
            entries(folder, &mut |entries| {
                entries.insert(name.clone(), *inode);
            });
        }
    }

    fn create(&mut self, folder: Inode, name: String, node: Node) -> Result<Inode, Errno> {
        if self.room() == Some(0) || self.faults.no_inodes {
            return Err(libc::ENOSPC);
        }
        self.last_inode += 1;
        let inode = self.last_inode;
        self.nodes.insert(inode, node);
        self.change(Change { set: Some((folder, name, inode)), clear: None });
        Ok(inode)
    }

    pub(crate) fn open(&mut self, path: &Path, flags: i32) -> Result<Inode, Errno> {
        self.check_allowed(path, flags & libc::O_ACCMODE != libc::O_RDONLY)?;
        let inode = match self.find(path) {
            Ok(_) if flags & libc::O_EXCL != 0 => return Err(libc::EEXIST),
            Ok(inode) => inode,
            Err(libc::ENOENT) if flags & libc::O_CREAT != 0 => {
                let (folder, name) = self.parent(path)?;
                self.create(folder, name, Node::File(Content::made_at(self.now_ms)))?
            }
            Err(errno) => return Err(errno),
        };
        let writes = flags & libc::O_ACCMODE != libc::O_RDONLY;
        if writes && self.folder(inode).is_ok() {
            return Err(libc::EISDIR);
        }
        if flags & libc::O_TRUNC != 0 {
            self.truncate(inode, 0)?;
        }
        Ok(inode)
    }

    pub(crate) fn make_folder(&mut self, path: &Path) -> Result<(), Errno> {
        match self.find(path) {
            Ok(_) => Err(libc::EEXIST),
            Err(_) => {
                let (folder, name) = self.parent(path)?;
                self.create(folder, name, Node::Folder(Folder::default())).map(drop)
            }
        }
    }

    pub(crate) fn remove(&mut self, path: &Path, want_folder: bool) -> Result<(), Errno> {
        let inode = self.find(path)?;
        match (self.folder(inode), want_folder) {
            (Ok(folder), true) if !folder.now.is_empty() => return Err(libc::ENOTEMPTY),
            (Ok(_), false) => return Err(libc::EISDIR),
            (Err(_), true) => return Err(libc::ENOTDIR),
            _ => {}
        }
        let entry = self.parent(path)?;
        self.free(inode);
        self.change(Change { set: None, clear: Some(entry) });
        Ok(())
    }

    pub(super) fn remove_all(&mut self, path: &Path) -> Result<(), Errno> {
        self.folder(self.find(path)?)?;
        let (parent, name) = self.parent(path)?;
        self.change(Change { set: None, clear: Some((parent, name)) });
        self.sync_folder(parent, true);
        self.count_used_bytes();
        Ok(())
    }

    fn count_used_bytes(&mut self) {
        self.used_bytes = self.files().iter().map(|(_, _, len)| len).sum();
    }

    pub(crate) fn rename(&mut self, from: &Path, to: &Path) -> Result<(), Errno> {
        let inode = self.find(from)?;
        let (to_folder, to_name) = self.parent(to)?;
        if let Ok(replaced) = self.find(to) {
            if replaced == inode {
                return Ok(());
            }
            match (self.folder(inode).is_ok(), self.folder(replaced)) {
                (true, Ok(folder)) if !folder.now.is_empty() => return Err(libc::ENOTEMPTY),
                (true, Err(_)) => return Err(libc::ENOTDIR),
                (false, Ok(_)) => return Err(libc::EISDIR),
                _ => {}
            }
            self.free(replaced);
        }
        let clear = Some(self.parent(from)?);
        self.change(Change { set: Some((to_folder, to_name, inode)), clear });
        Ok(())
    }

    pub(crate) fn stat(&self, inode: Inode) -> Result<Metadata, Errno> {
        match self.nodes.get(&inode) {
            Some(Node::File(content)) => {
                Ok(Metadata { len: content.len(), kind: Kind::File, times: content.times })
            }
            Some(Node::Folder(_)) => {
                Ok(Metadata { len: 4096, kind: Kind::Folder, times: FileTimes::default() })
            }
            None => Err(libc::ENOENT),
        }
    }

    pub(crate) fn list(&self, path: &Path) -> Result<Vec<DirEntry>, Errno> {
        self.check_allowed(path, false)?;
        let folder = self.folder(self.find(path)?)?;
        let entries = folder.now.iter().map(|(name, inode)| {
            let found = self.stat(*inode)?;
            Ok(DirEntry { name: name.clone(), kind: found.kind, len: found.len })
        });
        entries.collect()
    }

    /// Makes all changes of a folder durable. If the sync fails, they are lost in the next crash, even if a
    /// later sync succeeds.
    pub(super) fn sync_folder(&mut self, inode: Inode, succeeds: bool) {
        let changes = std::mem::take(&mut self.changes);
        let (covered, others): (Vec<Change>, Vec<Change>) =
            changes.into_iter().partition(|change| change.touches(inode));
        self.changes = others;
        if succeeds {
            covered.iter().for_each(|change| self.apply(change, false));
        }
    }

    pub(super) fn crash(&mut self) {
        // How much reached the disk differs between crashes. Nothing and everything must both happen often.
        let percent = self.random.below(5) * 25;
        for change in std::mem::take(&mut self.changes) {
            if self.random.below(100) < percent {
                self.apply(&change, false);
            }
        }
        for node in self.nodes.values_mut() {
            match node {
                Node::File(content) => content.crash(&self.random, percent),
                Node::Folder(folder) => folder.now = folder.durable.clone(),
            }
        }
        self.forget_unreachable();
        self.count_used_bytes();
    }

    fn forget_unreachable(&mut self) {
        let mut reached = BTreeMap::new();
        let mut open = vec![ROOT];
        while let Some(inode) = open.pop() {
            let Some(node) = self.nodes.remove(&inode) else { continue };
            if let Node::Folder(folder) = &node {
                open.extend(folder.now.values());
            }
            reached.insert(inode, node);
        }
        self.nodes = reached;
    }
}
