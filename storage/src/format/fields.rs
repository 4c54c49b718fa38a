//! Reads and writes fields at fixed positions, and defines the error type that all formats share.

/// Why a file or its header is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The bytes are incomplete.
    #[error("cut short")]
    Short,
    /// The first bytes are not those of this format.
    #[error("not a file of this kind")]
    Magic,
    /// The file has another version.
    #[error("format version {found}, this program knows {known}")]
    Version {
        /// The version of the file.
        found: u32,
        /// The version that this program knows.
        known: u32,
    },
    /// A checksum does not match.
    #[error("checksum does not match")]
    Checksum,
    /// A field has an impossible value.
    #[error("impossible {0}")]
    Field(&'static str),
}

pub(super) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(array_at(bytes, at))
}

pub(super) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(array_at(bytes, at))
}

pub(super) fn i64_at(bytes: &[u8], at: usize) -> i64 {
    i64::from_le_bytes(array_at(bytes, at))
}

/// The `N` bytes at position `at`. The caller has checked the length: each decoder does that once, at its
/// beginning.
pub(super) fn array_at<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&bytes[at..at + N]);
    out
}

pub(super) fn put(out: &mut [u8], at: usize, field: &[u8]) {
    out[at..at + field.len()].copy_from_slice(field);
}
