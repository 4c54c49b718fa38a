//! Received bytes that are lent to another thread.

use bytes::Bytes;

/// Memory with a batch that another thread may read.
pub trait Lent: Send + 'static {
    fn batch(&self) -> &[u8];
}

impl Lent for Bytes {
    fn batch(&self) -> &[u8] {
        self
    }
}
