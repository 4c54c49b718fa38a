//! How a seed becomes a plan: `draw` chooses its parts, and the other files change it for a purpose.

pub(crate) mod busy;
pub(crate) mod draw;
pub(crate) mod small;
pub(crate) mod themes;
