//! A bucket of S3, with the keys and the headers of each call.

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use md5::{Digest, Md5};
use object_store::aws::AmazonS3Builder;
use object_store::prefix::PrefixStore;
use object_store::{ClientOptions, ObjectStore, RetryConfig};
use ureq::http::{HeaderMap, HeaderValue};

use super::http::{Http, authorities};
use super::keys::Keys;
use super::roles::Credentials;
use crate::address::Address;
use crate::limits::CALL_WITHIN;

/// The connections to a bucket, and its keys.
pub struct S3 {
    builder: AmazonS3Builder,
    prefix: String,
    credentials: Credentials,
    /// The settings with which it was opened.
    pub keys: Keys,
}

impl S3 {
    /// Sends no request. This blocks.
    pub fn open(address: &Address, bucket: &str, prefix: &str, keys: Keys) -> Result<S3, String> {
        let Address { endpoint, region, .. } = address;
        let trusted = authorities(endpoint, keys.authorities.as_deref())?;
        let retry = RetryConfig { max_retries: 3, retry_timeout: CALL_WITHIN / 2, ..RetryConfig::default() };
        let region = Some(region.as_str()).filter(|region| !region.is_empty());
        let region = region.or(keys.region.as_deref()).unwrap_or("us-east-1");
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(region)
            .with_http_connector(Http::for_store(trusted.as_ref()))
            .with_allow_http(true)
            // Not all stores have the request that deletes many objects.
            .with_disable_bulk_delete(true)
            .with_retry(retry);
        if !endpoint.is_empty() {
            builder = builder.with_endpoint(endpoint);
        }
        let credentials = Credentials::new(builder.clone(), &keys, region)?;
        Ok(S3 { builder, prefix: prefix.to_owned(), credentials, keys })
    }

    /// The store for one call. The library signs only headers that it has when the store is built.
    pub async fn store(&self, headers: HeaderMap) -> Result<Arc<dyn ObjectStore>, String> {
        let keys = self.credentials.get().await?;
        let options = ClientOptions::new().with_allow_http(true).with_default_headers(headers);
        let mut builder = self.builder.clone().with_client_options(options);
        builder = builder.with_access_key_id(&keys.key_id).with_secret_access_key(&keys.secret_key);
        if let Some(token) = &keys.token {
            builder = builder.with_token(token);
        }
        let store = builder.build().map_err(|error| error.to_string())?;
        Ok(Arc::new(PrefixStore::new(store, self.prefix.as_str())))
    }
}

/// The headers of a PUT. A bucket with Object Lock demands a checksum. All stores know Content-MD5, and some
/// refuse the newer `x-amz-checksum-` headers.
pub fn headers_of(content: &[Bytes]) -> HeaderMap {
    let mut md5 = Md5::new();
    content.iter().for_each(|chunk| md5.update(chunk));
    let value = HeaderValue::try_from(BASE64_STANDARD.encode(md5.finalize())).expect("Base64 is ASCII");
    let mut headers = HeaderMap::new();
    headers.insert("content-md5", value);
    headers
}
