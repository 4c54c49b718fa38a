//! The bounds of sizes, depths and work. An input beyond one of them is refused with a message that names it.

/// The maximum size of one schema's text.
pub const MAX_SCHEMA_BYTES: usize = 1 << 20;
/// The maximum size of the stored record of a version, with its metadata and rules.
pub const MAX_VERSION_BYTES: usize = 4 << 20;
/// The maximum size of the records of all versions. Stored records beyond this limit are still read.
pub const MAX_REGISTRY_BYTES: usize = 256 << 20;
/// The maximum number of versions in all subjects, including the soft-deleted ones.
pub const MAX_VERSIONS: usize = 500_000;
/// The maximum length of the name of a new subject.
pub const MAX_SUBJECT_BYTES: usize = 1_024;
/// The maximum number of configurations and modes of subjects.
pub const MAX_SETTINGS: usize = 100_000;
/// The maximum size of one configuration.
pub const MAX_CONFIG_BYTES: usize = 2 << 10;
/// The maximum size of the texts whose parsed schemas are cached.
pub const MAX_PARSED_BYTES: usize = 8 << 20;

/// The maximum size of a schema together with all schemas that it refers to.
pub const MAX_BYTES_WITH_REFERENCES: usize = 8 << 20;
/// The maximum number of schemas that a schema refers to, directly or not.
pub const MAX_REFERENCES: usize = 1_000;
/// The maximum depth of nesting in a schema or a record. The parsers are recursive, and the stack of a thread
/// has only 2 MiB.
pub const MAX_DEPTH: usize = 64;
/// The maximum length of a name with its namespace or package, and of a URI. Each member of a namespace has a
/// copy of its name, so a long one would multiply the memory of a schema.
pub const MAX_NAME_BYTES: usize = 1_024;
/// The maximum number of types, fields and subschemas of a schema together with its references.
pub const MAX_PARTS: usize = 100_000;
/// The maximum number of aliases of one type or field in Avro.
pub const MAX_ALIASES: usize = 1_000;

/// The maximum number of fields in one message, and of values in one enum, in Protobuf.
pub const MAX_MEMBERS: usize = 10_000;
/// The maximum number of ranges in one message or enum, and of all extensions. The linker searches them one
/// by one.
pub const MAX_RANGES: usize = 1_000;
/// The maximum number of dots in a Protobuf name. In the name of an option, each dot is a level of nesting.
pub const MAX_NAME_DOTS: usize = 32;
/// The maximum number of values in a `FileDescriptorProto`. A field of a message has about six.
pub const MAX_DESCRIPTOR_VALUES: usize = 300_000;
// `prost` decodes 100 levels, and `prost-reflect` panics if it cannot decode an option that it has encoded.
const _: () = assert!(MAX_DEPTH + MAX_NAME_DOTS < 100);

/// The most steps of one compatibility check. A step takes about as long as one look-up in a hash table.
pub const MAX_COMPARISON_STEPS: usize = 4_000_000;
/// The maximum number of reasons that a check of compatibility returns.
pub const MAX_REASONS: usize = 20;

/// The maximum size of a decoded record.
pub const MAX_DECODED_BYTES: usize = 64 << 20;
/// The maximum number of fields in a Protobuf record. The decoder keeps them in memory to put them in order.
pub const MAX_DECODED_FIELDS: usize = 1_000_000;

/// The maximum size of the JSON for a record of this size. Some values take no bytes in a record, so a few
/// bytes can describe an array of any length.
pub(crate) fn decoded_bytes(payload_bytes: usize) -> usize {
    payload_bytes.saturating_mul(1_024).saturating_add(MAX_SCHEMA_BYTES).min(MAX_DECODED_BYTES)
}
