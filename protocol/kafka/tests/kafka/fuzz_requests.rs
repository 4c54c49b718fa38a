//! Fuzz tests of the code that reads requests and the logs of coordinators: no bytes may make it panic, or
//! allocate much memory. They begin with what Kafka's own classes have written.

use bytes::Bytes;
use kafka_protocol::messages::*;
use ringlog_fuzz::Target;
use ringlog_kafka::group_log::Entry;
use ringlog_kafka::kinds::RequestBody;
use ringlog_kafka::request::Request;
use ringlog_kafka::{assignment, transaction_log};

use crate::common::{golden, is_of_library, with_kinds};

fn body<T: RequestBody>(request: &Request) -> Result<(), String> {
    request.body::<T>().map(drop).map_err(|error| error.to_string())
}

macro_rules! decoders {
    ($($name:ident: $request:ident, $reply:ident;)*) => {
        fn decode(request: &Request) -> Result<(), String> {
            match ApiKey::try_from(request.key) {
                $(Ok(ApiKey::$name) => body::<$request>(request),)*
                _ => Err("another kind".to_owned()),
            }
        }
    };
}

with_kinds!(decoders);

#[test]
fn fuzz_kafka_requests() {
    let requests = golden("request").filter(is_of_library).map(|(_, _, bytes)| bytes[0].to_vec());
    Target::new("kafka_requests").seeds(requests).run(|bytes| {
        let request = Request::read(Bytes::copy_from_slice(bytes)).map_err(|error| error.to_string())?;
        decode(&request)
    });
}

/// The first byte of an input is the length of the key.
#[test]
fn fuzz_logs_of_coordinators() {
    let seeds = |kind| {
        let record = |record: Vec<Bytes>| [&[record[0].len() as u8], &record[0][..], &record[1]].concat();
        golden(kind).map(move |(_, _, bytes)| record(bytes))
    };
    let parts = |bytes: &[u8]| {
        let (length, rest) = bytes.split_first().ok_or("no key")?;
        let (key, value) = rest.split_at_checked(usize::from(*length)).ok_or("a short key")?;
        Ok::<_, String>((key.to_vec(), value.to_vec()))
    };
    Target::new("group_log").seeds(seeds("record")).run(|bytes| {
        let (key, value) = parts(bytes)?;
        Entry::decode(&key, Some(&value)).map(drop).ok_or("no entry".to_owned())
    });
    Target::new("transaction_log").seeds(seeds("transaction")).run(|bytes| {
        let (key, value) = parts(bytes)?;
        transaction_log::decode(&key, Some(&value)).map(drop).ok_or("no transaction".to_owned())
    });
    let assignments = golden("assignment").map(|(_, _, bytes)| bytes[0].to_vec());
    Target::new("assignment").seeds(assignments).run(|bytes| {
        let subscription = assignment::read_subscription_and_owned(bytes).map(drop);
        assignment::read(bytes).map(drop).or(subscription).ok_or("no assignment".to_owned())
    });
}
