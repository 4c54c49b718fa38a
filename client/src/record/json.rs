//! Typed keys and values, as JSON.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ConsumedRecord, Record};

/// A key or a value could not be written as JSON, or read as the wanted type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the record's {part} does not fit its type as JSON: {reason}")]
pub struct JsonError {
    part: &'static str,
    reason: Arc<str>,
}

impl JsonError {
    /// Always false: the same data would fail again.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

impl Record {
    /// Creates a record with `value` serialized as JSON.
    pub fn json(value: &(impl Serialize + ?Sized)) -> Result<Self, JsonError> {
        Ok(Self::new(write("value", value)?))
    }

    /// Sets the key to `key` serialized as JSON. A string gets quotes, so its partition may differ from that
    /// of [`key`](Record::key). Equal keys must give equal bytes, which a `HashMap` does not.
    pub fn json_key(self, key: &(impl Serialize + ?Sized)) -> Result<Self, JsonError> {
        Ok(self.key(write("key", key)?))
    }
}

impl ConsumedRecord {
    /// Reads the value as JSON. `None` is a tombstone.
    pub fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<Option<T>, JsonError> {
        read("value", self.value.as_ref())
    }

    /// Reads the key as JSON, if there is one.
    pub fn json_key<'a, T: Deserialize<'a>>(&'a self) -> Result<Option<T>, JsonError> {
        read("key", self.key.as_ref())
    }
}

fn write(part: &'static str, data: &(impl Serialize + ?Sized)) -> Result<Vec<u8>, JsonError> {
    serde_json::to_vec(data).map_err(|error| JsonError { part, reason: error.to_string().into() })
}

fn read<'a, T: Deserialize<'a>>(part: &'static str, json: Option<&'a Bytes>) -> Result<Option<T>, JsonError> {
    let data = json.map(|json| serde_json::from_slice(json)).transpose();
    data.map_err(|error| JsonError { part, reason: error.to_string().into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_keys_and_values_come_back_and_another_type_is_an_error() {
        let Record { key, value, headers, .. } = Record::json(&("tea", 2)).unwrap().json_key(&7).unwrap();
        let topic = Arc::from("orders");
        let record = ConsumedRecord { topic, partition: 0, offset: 0, timestamp_ms: 0, key, value, headers };
        assert_eq!((record.json(), record.json_key()), (Ok(Some(("tea", 2))), Ok(Some(7))));
        assert!(record.json_key::<String>().unwrap_err().to_string().contains("record's key"));
        assert_eq!(ConsumedRecord { value: None, ..record }.json::<u8>(), Ok(None));
    }
}
