//! The header that the serializers of a schema registry put before a key or a value.

/// Splits a key or value in Confluent's wire format into the id of its schema and the payload. The header is
/// a zero byte and the id, as four bytes in big-endian order. The id 0 is refused: no schema has it, and a
/// common kind of key, a small 64-bit number, begins with five zero bytes.
pub fn schema_id(value: &[u8]) -> Option<(u32, &[u8])> {
    let (id, payload) = value.strip_prefix(&[0])?.split_first_chunk()?;
    (*id != [0; 4]).then_some((u32::from_be_bytes(*id), payload))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_of_a_value_is_a_zero_and_the_id() {
        assert_eq!(schema_id(&[0, 0, 0, 1, 2, 9]), Some((258, &[9][..])));
        assert_eq!(schema_id(&[0, 0, 0, 0, 7]), Some((7, &[][..])));
        assert_eq!(schema_id(&[1, 0, 0, 0, 7]), None);
        assert_eq!(schema_id(&[0, 0, 0, 7]), None);
        assert_eq!(schema_id(&42_u64.to_be_bytes()), None);
    }
}
