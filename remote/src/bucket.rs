//! What Ringlog needs of an object store.

use std::ops::Range;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// The name below the prefix of the address.
    pub name: String,
    /// The size of the object.
    pub bytes: u64,
    /// When the object was written, by the clock of the store, in Unix milliseconds.
    pub written_ms: i64,
}

/// Why something could not be done in an object store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An object does not exist.
    #[error("{0} is missing in the object store")]
    Missing(String),
    /// A corrupt object, and what is wrong with it.
    #[error("{0} in the object store cannot be used: {1}")]
    Damaged(String, String),
    /// Another cluster has taken the store over.
    #[error("another cluster was restored from it, and has taken it over; this one writes nothing there")]
    Replaced,
    /// Another copy of this cluster writes there, or has written records that this one lacks.
    #[error("{0}")]
    Taken(String),
    /// The call may work later. A write may have happened.
    #[error("{0}")]
    Unavailable(String),
}

/// The result of a call.
pub type Call<T> = LocalBoxFuture<'static, Result<T, Error>>;

/// An object store. A call may never return, and may have its effect after it was dropped.
pub trait Bucket {
    /// Writes an object completely, or not at all.
    fn put(&self, name: String, content: Vec<Bytes>) -> Call<()>;

    /// Reads an object, or a range of it.
    fn get(&self, name: String, range: Option<Range<u64>>) -> Call<Bytes>;

    /// The first `most` objects in a folder and its subfolders with names greater than `after`, in any order.
    fn list(&self, folder: String, after: String, most: usize) -> Call<Vec<Object>>;

    /// The names of the folders directly below the address, in any order.
    fn folders(&self) -> Call<Vec<String>>;

    /// Deletes objects. A missing object is no error.
    fn delete(&self, names: Vec<String>) -> Call<()>;
}
