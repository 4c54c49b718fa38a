//! The client's side of the protocol, for mirrors and tests: requests to bytes, and bytes to replies.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};

use crate::request::LENGTH_BYTES;
use crate::shape::{after_tags, check_reply};

/// A request with its length and its header.
///
/// # Panics
/// If the version does not have a field that is set.
pub fn request<R: Request>(version: i16, correlation: i32, body: &R) -> Bytes {
    request_of(None, version, correlation, body)
}

/// Encodes a request with its length, and with a client id in its header.
///
/// # Panics
/// If the version does not have a field that is set.
pub fn request_of<R: Request>(
    client: Option<&'static str>,
    version: i16,
    correlation: i32,
    body: &R,
) -> Bytes {
    let header = RequestHeader::default()
        .with_client_id(client.map(Into::into))
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(correlation);
    let mut frame = BytesMut::new();
    frame.put_i32(0);
    header.encode(&mut frame, R::header_version(version)).expect("a valid header");
    body.encode(&mut frame, version).expect("the version has all fields that are set");
    let length = (frame.len() - LENGTH_BYTES) as i32;
    frame[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    frame.freeze()
}

/// Decodes a reply of another cluster, without its length. Returns its correlation id too.
///
/// # Errors
/// If the reply is invalid. Its counts are checked before any memory is allocated for them.
pub fn checked_reply<R: Request>(version: i16, mut reply: Bytes) -> Result<(i32, R::Response), String> {
    let correlation = reply.try_get_i32().map_err(|error| error.to_string())?;
    if R::Response::header_version(version) > 0 {
        let body = after_tags(&reply).map_err(|error| error.to_string())?.len();
        reply.advance(reply.len() - body);
    }
    check_reply(R::KEY, version, &reply)
        .ok_or("its version is unknown")?
        .map_err(|_| "its lengths are wrong")?;
    Ok((correlation, R::Response::decode(&mut reply, version).map_err(|error| error.to_string())?))
}

/// Collects the bytes from a broker, and splits them into replies.
#[derive(Debug, Default)]
pub struct Replies {
    received: BytesMut,
}

impl Replies {
    /// Adds received bytes.
    pub fn add(&mut self, bytes: &[u8]) {
        self.received.extend_from_slice(bytes);
    }

    /// The next reply without its length, as soon as it is complete.
    pub fn next_frame(&mut self) -> Option<Bytes> {
        let length = self.received.first_chunk().map(|length| i32::from_be_bytes(*length) as usize);
        let length = length.filter(|length| self.received.len() - LENGTH_BYTES >= *length)?;
        self.received.advance(LENGTH_BYTES);
        Some(self.received.split_to(length).freeze())
    }

    /// The next reply with its correlation id, as soon as it is complete. It answers a request of this type
    /// and version.
    ///
    /// # Errors
    /// If the reply is invalid, or longer than its fields.
    pub fn next<R: Request>(&mut self, version: i16) -> Result<Option<(i32, R::Response)>, String> {
        let Some(mut reply) = self.next_frame() else { return Ok(None) };
        let invalid = |error: anyhow::Error| error.to_string();
        let header = ResponseHeader::decode(&mut reply, R::Response::header_version(version));
        let correlation = header.map_err(invalid)?.correlation_id;
        let body = R::Response::decode(&mut reply, version).map_err(invalid)?;
        match reply.len() {
            0 => Ok(Some((correlation, body))),
            left => Err(format!("version {version}: {left} bytes are left")),
        }
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
    use kafka_protocol::messages::*;

    use super::*;

    fn seed<R: Request>(version: i16, reply: &R::Response) -> Vec<u8> {
        let mut bytes = BytesMut::new();
        ResponseHeader::default().encode(&mut bytes, R::Response::header_version(version)).unwrap();
        reply.encode(&mut bytes, version).unwrap();
        checked_reply::<R>(version, bytes.clone().freeze()).unwrap();
        [&[R::KEY as u8, version as u8], &bytes[..]].concat()
    }

    /// No input may make the decoder panic, or allocate much memory.
    #[test]
    fn fuzz_replies() {
        let partition = PartitionData::default().with_records(Some(Bytes::from_static(b"batch")));
        let fetched = FetchResponse::default()
            .with_responses(vec![FetchableTopicResponse::default().with_partitions(vec![partition])]);
        let topic =
            MetadataResponseTopic::default().with_partitions(vec![MetadataResponsePartition::default()]);
        let metadata = MetadataResponse::default().with_topics(vec![topic]);
        let seeds = [
            seed::<FetchRequest>(11, &fetched),
            seed::<FetchRequest>(13, &fetched),
            seed::<MetadataRequest>(7, &metadata),
            seed::<MetadataRequest>(12, &metadata),
            seed::<ListOffsetsRequest>(7, &Default::default()),
            seed::<OffsetFetchRequest>(7, &Default::default()),
            seed::<ListGroupsRequest>(4, &Default::default()),
            seed::<DescribeAclsRequest>(3, &Default::default()),
            seed::<DescribeConfigsRequest>(4, &Default::default()),
            seed::<ApiVersionsRequest>(0, &Default::default()),
            seed::<SaslHandshakeRequest>(1, &Default::default()),
            seed::<SaslAuthenticateRequest>(2, &Default::default()),
            seed::<DescribeProducersRequest>(0, &Default::default()),
            seed::<DescribeShareGroupOffsetsRequest>(0, &Default::default()),
        ];
        ringlog_fuzz::Target::new("replies").seeds(seeds).run(|bytes| {
            let [key, version, reply @ ..] = bytes else { return Err("it is too short".to_owned()) };
            macro_rules! decode {
                ($($request:ty)*) => {
                    $(if i16::from(*key) == <$request>::KEY {
                        return checked_reply::<$request>((*version).into(), Bytes::copy_from_slice(reply)).map(drop);
                    })*
                };
            }
            decode!(FetchRequest MetadataRequest ListOffsetsRequest OffsetFetchRequest ListGroupsRequest);
            decode!(DescribeAclsRequest DescribeConfigsRequest ApiVersionsRequest SaslHandshakeRequest);
            decode!(SaslAuthenticateRequest DescribeProducersRequest DescribeShareGroupOffsetsRequest);
            Err("no mirror asks for it".to_owned())
        });
    }
}
