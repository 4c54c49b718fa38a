//! The subscriptions and assignments that the members of a classic group exchange (`consumer` protocol, all
//! versions).

use bytes::{Buf, BufMut};

use crate::fields::{put_string, take};

/// Partitions, by the name of their topic.
pub type PartitionsByName = Vec<(String, Vec<i32>)>;

/// The version that a broker writes. It has all fields that the broker needs, and every client can read it.
const FIRST_VERSION: i16 = 0;
/// The length that stands for null: the assignor has no user data.
const NO_MORE: i32 = -1;

/// Reads an assignment. `None` if the bytes have another format, because members may write any bytes.
pub fn read(bytes: &[u8]) -> Option<PartitionsByName> {
    read_with_more(bytes).map(|(partitions, _)| partitions)
}

/// Reads an assignment. Also returns whether the assignor has added user data.
pub fn read_with_more(mut bytes: &[u8]) -> Option<(PartitionsByName, bool)> {
    let from = &mut bytes;
    from.try_get_i16().ok()?;
    Some((read_partitions(from)?, from.try_get_i32().is_ok_and(|length| length > 0)))
}

/// Reads the topics that a member subscribes to. `None` if the bytes have another format.
pub fn read_subscription(bytes: &[u8]) -> Option<Vec<String>> {
    read_subscription_and_owned(bytes).map(|(topics, _)| topics)
}

/// The topics that a member subscribes to, and the partitions that it keeps while it joins.
pub fn read_subscription_and_owned(mut bytes: &[u8]) -> Option<(Vec<String>, PartitionsByName)> {
    let from = &mut bytes;
    let version = from.try_get_i16().ok()?;
    let topics = (0..from.try_get_i32().ok()?).map(|_| read_name(from)).collect::<Option<_>>()?;
    // Some clients state a later version than they write, so the owned partitions may be missing.
    let mut owned = || {
        let more = from.try_get_i32().ok().filter(|_| version > FIRST_VERSION)?;
        take(from, more.max(0) as usize).and_then(|_| read_partitions(from))
    };
    Some((topics, owned().unwrap_or_default()))
}

/// Encodes the assignment of a member.
pub fn write(topics: &PartitionsByName) -> Vec<u8> {
    write_list(topics, |to, (name, partitions)| {
        put_string(to, name);
        to.put_i32(partitions.len() as i32);
        partitions.iter().for_each(|number| to.put_i32(*number));
    })
}

/// Encodes the subscription of a member to these topics.
pub fn write_subscription(topics: &[String]) -> Vec<u8> {
    write_list(topics, |to, name| put_string(to, name))
}

fn write_list<T>(all: &[T], put: impl Fn(&mut Vec<u8>, &T)) -> Vec<u8> {
    let mut bytes = FIRST_VERSION.to_be_bytes().to_vec();
    bytes.put_i32(all.len() as i32);
    all.iter().for_each(|one| put(&mut bytes, one));
    bytes.put_i32(NO_MORE);
    bytes
}

fn read_partitions(from: &mut &[u8]) -> Option<PartitionsByName> {
    let topics = (0..from.try_get_i32().ok()?).map(|_| {
        let name = read_name(from)?;
        let partitions = (0..from.try_get_i32().ok()?).map(|_| from.try_get_i32().ok());
        Some((name, partitions.collect::<Option<Vec<i32>>>()?))
    });
    topics.collect()
}

fn read_name(from: &mut &[u8]) -> Option<String> {
    let length = usize::try_from(from.try_get_i16().ok()?).ok()?;
    let (name, rest) = from.split_at_checked(length)?;
    *from = rest;
    String::from_utf8(name.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_read_and_other_bytes_are_not() {
        let bytes = b"\0\x03\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\x05\0\0\0\x07\xff\xff\xff\xff";
        assert_eq!(read(bytes), Some(vec![("t".to_owned(), vec![5, 7])]));
        assert_eq!(read(b"\0\0\x7f\xff\xff\xff"), None);
        assert_eq!(write(&read(bytes).unwrap())[2..], bytes[2..]);
        assert_eq!(read(b""), None);
        assert_eq!(read_subscription(b"\0\x01\0\0\0\x01\0\x01t\xff\xff\xff\xff"), Some(vec!["t".to_owned()]));
        assert_eq!(read_subscription(b"\0\0\x7f\xff\xff\xff"), None);
    }
}
