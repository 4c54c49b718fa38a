//! The handlers that a record passes. Each decodes the request, calls one operation, and encodes the result.

pub mod fetch;
pub mod produce;
pub mod subscribe;
