//! Finds the fields of an X.509 certificate (RFC 5280, section 4.1). Only `rustls` decides whether a
//! certificate is trusted.

use std::iter;
use std::ops::RangeInclusive;

use super::der::{BIT_STRING, BOOLEAN, Element, INTEGER, OCTET_STRING, Reader, SEQUENCE, SET};

// The tags of optional fields.
const VERSION: u32 = 0;
const UNIQUE_IDS: [u32; 2] = [1, 2];
const EXTENSIONS: u32 = 3;
const KEY_IDENTIFIER: u32 = 0;

// The contents of OIDs.
const SUBJECT_KEY_ID: &[u8] = &[0x55, 29, 14];
const AUTHORITY_KEY_ID: &[u8] = &[0x55, 29, 35];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 29, 37];
const ANY_USAGE: &[u8] = &[0x55, 29, 37, 0];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];

pub(super) struct Certificate<'a> {
    pub issuer: Name<'a>,
    pub subject: Name<'a>,
    /// In Unix milliseconds.
    pub validity_ms: RangeInclusive<i64>,
    extensions: Vec<Extension<'a>>,
}

struct Extension<'a> {
    oid: &'a [u8],
    value: Reader<'a>,
}

/// A name up to its first part (RDN) that is empty or cannot be read.
pub(super) struct Name<'a> {
    pub parts: Vec<Vec<Attribute<'a>>>,
    /// The header of the name, and the bytes of those parts.
    pub raw: &'a [u8],
}

/// One attribute of a name, such as its common name.
pub(super) struct Attribute<'a> {
    pub oid: &'a [u8],
    pub value: Element<'a>,
}

impl<'a> Certificate<'a> {
    /// `None` if the bytes do not begin with a certificate.
    pub fn read(der: &'a [u8]) -> Option<Certificate<'a>> {
        let mut signed = Reader(der).enter(SEQUENCE)?;
        let mut fields = signed.enter(SEQUENCE)?;
        skip_algorithm_and_bits(signed)?;
        skip_version(&mut fields)?;
        let _serial_number = fields.tagged(INTEGER)?;
        skip_algorithm(&mut fields)?;
        let issuer = name(&mut fields)?;
        let mut validity = fields.enter(SEQUENCE)?;
        let validity_ms = validity.time()? * 1000..=validity.time()? * 1000;
        let subject = name(&mut fields)?;
        let public_key = fields.enter(SEQUENCE)?;
        skip_algorithm_and_bits(public_key)?;
        for tag in UNIQUE_IDS {
            if fields.is_at(tag) {
                fields.element().filter(|id| id.header.is_context_specific() && !id.contents.is_empty())?;
            }
        }
        Some(Certificate { issuer, subject, validity_ms, extensions: extensions(fields)? })
    }

    pub fn subject_key_id(&self) -> Option<&'a [u8]> {
        self.values_of(SUBJECT_KEY_ID).rev().find_map(|mut value| value.primitive(OCTET_STRING))
    }

    pub fn issuer_key_id(&self) -> Option<&'a [u8]> {
        let mut ids = self.values_of(AUTHORITY_KEY_ID).rev().find_map(|mut value| value.enter(SEQUENCE))?;
        ids.tagged(KEY_IDENTIFIER).map(|id| id.contents)
    }

    /// Whether the extended key usage allows a TLS server. `None` if it is absent, repeated or invalid.
    pub fn allows_servers(&self) -> Option<bool> {
        let mut values = self.values_of(EXTENDED_KEY_USAGE);
        let mut usages = values.next().filter(|_| values.next().is_none())?.enter(SEQUENCE)?;
        let mut is_allowed = false;
        while !usages.0.is_empty() {
            is_allowed |= matches!(usages.oid()?, SERVER_AUTH | ANY_USAGE);
        }
        Some(is_allowed)
    }

    fn values_of(&self, oid: &[u8]) -> impl DoubleEndedIterator<Item = Reader<'a>> {
        self.extensions.iter().filter(move |one| one.oid == oid).map(|one| one.value)
    }
}

fn name<'a>(fields: &mut Reader<'a>) -> Option<Name<'a>> {
    let whole = fields.tagged(SEQUENCE)?;
    let mut rest = Reader(whole.contents);
    let mut parts = Vec::new();
    loop {
        let unread_bytes = rest.0.len();
        let part = rest.enter(SET).map(attributes).unwrap_or_default();
        if part.is_empty() {
            return Some(Name { parts, raw: &whole.raw[..whole.raw.len() - unread_bytes] });
        }
        parts.push(part);
    }
}

/// The attributes of one part of a name, up to the first one that cannot be read.
fn attributes(mut part: Reader<'_>) -> Vec<Attribute<'_>> {
    let all = iter::from_fn(|| {
        let mut attribute = part.enter(SEQUENCE)?;
        Some(Attribute { oid: attribute.oid()?, value: attribute.element()? })
    });
    all.collect()
}

/// Skips the version field, which a certificate of version 1 does not have. Any `u32` in its shortest
/// encoding is a version.
fn skip_version(fields: &mut Reader<'_>) -> Option<()> {
    if !fields.is_at(VERSION) {
        return Some(());
    }
    let version = fields.element().filter(|version| version.header.is_context_specific())?;
    match Reader(version.contents).primitive(INTEGER)? {
        [0] => Some(()),
        [0, number @ ..] => (matches!(number, [0x80..=0xff, ..]) && number.len() <= 4).then_some(()),
        number => (matches!(number, [..0x80, ..]) && number.len() <= 4).then_some(()),
    }
}

fn skip_algorithm(fields: &mut Reader<'_>) -> Option<()> {
    let mut algorithm = fields.enter(SEQUENCE)?;
    algorithm.oid()?;
    if !algorithm.0.is_empty() {
        let _parameters = algorithm.element()?;
    }
    Some(())
}

/// Skips an algorithm and a bit string, as in a key or a signature. The first byte of the bits counts the
/// unused bits of the last one.
fn skip_algorithm_and_bits(mut fields: Reader<'_>) -> Option<()> {
    skip_algorithm(&mut fields)?;
    match fields.primitive(BIT_STRING)? {
        [0] => Some(()),
        [unused, .., last] if last.trailing_zeros() >= u32::from(*unused) => Some(()),
        _ => None,
    }
}

/// Reads the last field, which may be absent.
fn extensions(mut fields: Reader<'_>) -> Option<Vec<Extension<'_>>> {
    let mut all = Vec::new();
    if fields.0.is_empty() {
        return Some(all);
    }
    fields.header().filter(|header| header.tag == EXTENSIONS)?;
    let mut list = fields.enter(SEQUENCE)?;
    while !list.0.is_empty() {
        let mut extension = list.enter(SEQUENCE)?;
        let oid = extension.oid()?;
        if extension.is_at(BOOLEAN) {
            let _critical = extension.element().filter(|critical| critical.contents.len() == 1)?;
        }
        all.push(Extension { oid, value: Reader(extension.primitive(OCTET_STRING)?) });
    }
    fields.0.is_empty().then_some(all)
}
