//! The handlers on a record's path. Each decodes the request, calls one operation, and encodes the result.

pub mod fetch;
pub mod produce;
pub mod subscribe;
