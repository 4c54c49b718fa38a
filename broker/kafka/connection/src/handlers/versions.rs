//! ApiVersions: which requests the broker answers. It is the first request of most clients.

use bytes::Bytes;
use ringlog_kafka::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use ringlog_kafka::messages::{ApiKey, ApiVersionsResponse};
use ringlog_kafka::request::RequestError;
use ringlog_kafka::{Code, StrBytes, reply};

use crate::unserved::Served;

/// Kafka's feature names for the protocols that clients use only if the broker lists them, each with a
/// request of that protocol: consumer groups whose partitions the broker assigns (KIP-848), share groups with
/// dead letters (KIP-1191), and a new epoch for each transaction (KIP-890).
const FEATURES: [(&str, i16, ApiKey); 3] = [
    ("group.version", 1, ApiKey::ConsumerGroupHeartbeat),
    ("share.version", 2, ApiKey::ShareFetch),
    ("transaction.version", 2, ApiKey::EndTxn),
];

/// The first version with features, and the first one whose clients know features that begin with version 0.
const WITH_FEATURES: i16 = 3;
const ZERO_IS_KNOWN: i16 = 4;

/// Lists all kinds of requests that are served, with their versions.
pub fn answer(served: &[Served], version: i16) -> ApiVersionsResponse {
    let mut response = all(served);
    if version >= WITH_FEATURES {
        let supported = |(name, level, _): &(&'static str, i16, _)| {
            // Old clients cannot read a feature whose first version is 0 (KAFKA-17492).
            let first = if version >= ZERO_IS_KNOWN { 0 } else { 1 };
            SupportedFeatureKey::default()
                .with_name(StrBytes::from_static_str(name))
                .with_min_version(first)
                .with_max_version(*level)
        };
        let finalized = |(name, level, _): &(&'static str, i16, _)| {
            FinalizedFeatureKey::default()
                .with_name(StrBytes::from_static_str(name))
                .with_min_version_level(*level)
                .with_max_version_level(*level)
        };
        let features = FEATURES.iter().filter(|(.., needs)| served.iter().any(|(kind, ..)| kind == needs));
        response.supported_features = features.clone().map(supported).collect();
        response.finalized_features = features.map(finalized).collect();
        response.finalized_features_epoch = 0;
    }
    response
}

/// The reply to a client that has asked in a newer version than this broker knows. The client then asks again
/// in an old version (KIP-511).
pub fn unsupported(served: &[Served], correlation: i32) -> Result<Bytes, RequestError> {
    reply::encode(0, correlation, &all(served).with_error_code(Code::UnsupportedVersion.code()))
}

fn all(served: &[Served]) -> ApiVersionsResponse {
    let served = served.iter().map(|(kind, first, last)| {
        ApiVersion::default().with_api_key(*kind as i16).with_min_version(*first).with_max_version(*last)
    });
    ApiVersionsResponse::default().with_api_keys(served.collect())
}
