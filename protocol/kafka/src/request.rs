//! Requests: the header, and then the body of one kind and version.

use bytes::{Buf, Bytes};
use kafka_protocol::protocol::StrBytes;

use crate::fields::varint;
use crate::kinds::RequestBody;
use crate::shape::{Shape, ShapeError, after_tags, find};

/// The size of the length prefix of a request. The length does not count the prefix.
pub const LENGTH_BYTES: usize = 4;

/// A request, whose lengths and counts are checked.
#[derive(Debug)]
pub struct Request {
    /// The API key: the number of the request's kind.
    pub key: i16,
    /// The version of the request.
    pub version: i16,
    /// The correlation id: the client's number for the request. The reply repeats it.
    pub correlation: i32,
    /// The client id.
    pub client: Option<StrBytes>,
    pub(crate) body: Bytes,
}

/// Why a request cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// Kafka has no such request, or not in this version.
    #[error("there is no request of kind {key} in version {version}")]
    Unknown {
        /// The number of the kind.
        key: i16,
        /// The version.
        version: i16,
        /// The client's number for the request.
        correlation: i32,
        /// The client id.
        client: Option<String>,
    },
    /// The lengths or counts in the request are invalid.
    #[error(transparent)]
    Shape(#[from] ShapeError),
    /// A field is invalid.
    #[error("the request cannot be read: {0}")]
    Field(String),
    /// The reply cannot be encoded in this version.
    #[error("the reply cannot be written: {0}")]
    Reply(String),
}

impl Request {
    /// Reads a request without its length.
    ///
    /// # Errors
    /// [`RequestError`], if the request is unknown or invalid.
    pub fn read(mut bytes: Bytes) -> Result<Request, RequestError> {
        if bytes.len() < 8 {
            return Err(ShapeError::TooShort.into());
        }
        let (key, version, correlation) = (bytes.get_i16(), bytes.get_i16(), bytes.get_i32());
        let Some(shape) = find(key, version) else {
            let client = read_name(&mut bytes).ok().flatten().map(|name| name.to_string());
            return Err(RequestError::Unknown { key, version, correlation, client });
        };
        let client = read_client(&mut bytes, shape)?;
        shape.check(&bytes)?;
        Ok(Request { key, version, correlation, client, body: bytes })
    }

    /// The first field of the body, if it is a string. In most requests about a group, it names the group.
    ///
    /// # Errors
    /// [`RequestError`], if there is no valid string.
    pub fn first_string(&self) -> Result<StrBytes, RequestError> {
        let mut rest = &self.body[..];
        let is_flexible = find(self.key, self.version).is_some_and(|shape| shape.is_flexible());
        let length = if is_flexible {
            varint(&mut rest).ok_or(ShapeError::TooShort)?.saturating_sub(1)
        } else {
            rest.try_get_i16().map_err(|_| ShapeError::TooShort)?.max(0) as usize
        };
        let text = rest.get(..length).ok_or(ShapeError::TooShort)?;
        StrBytes::from_utf8(self.body.slice_ref(text)).map_err(|error| RequestError::Field(error.to_string()))
    }

    /// Decodes the body. Its strings and batches are slices of the request.
    ///
    /// # Errors
    /// [`RequestError::Field`], for example when a string is not UTF-8.
    pub fn body<T: RequestBody>(&self) -> Result<T, RequestError> {
        T::read(self.body.clone(), self.version).map_err(invalid_field)
    }
}

fn invalid_field(error: anyhow::Error) -> RequestError {
    RequestError::Field(error.to_string())
}

/// Reads the client id. Its length is never compact.
fn read_name(bytes: &mut Bytes) -> Result<Option<StrBytes>, RequestError> {
    if bytes.len() < 2 {
        return Err(ShapeError::TooShort.into());
    }
    Ok(match usize::try_from(bytes.get_i16()) {
        Err(_) => None,
        Ok(length) if length > bytes.len() => return Err(ShapeError::TooShort.into()),
        Ok(length) => {
            let name = StrBytes::from_utf8(bytes.split_to(length));
            Some(name.map_err(|error| RequestError::Field(format!("the client's name: {error}")))?)
        }
    })
}

/// Reads the rest of the header: the client id, and perhaps tagged fields.
fn read_client(bytes: &mut Bytes, shape: Shape) -> Result<Option<StrBytes>, RequestError> {
    let client = read_name(bytes)?;
    if shape.is_flexible() {
        let rest = after_tags(bytes)?.len();
        bytes.advance(bytes.len() - rest);
    }
    Ok(client)
}
