//! Reads ASN.1 elements (X.690), with the errors that CAs make: lengths that are longer than needed, any type
//! of string, and times without seconds.
//!
//! The crate `der` refuses these and UniversalString, and `rustls-webpki` does not show the parts of a name.

use jiff::civil::DateTime;

pub(super) const BOOLEAN: u32 = 1;
pub(super) const INTEGER: u32 = 2;
pub(super) const BIT_STRING: u32 = 3;
pub(super) const OCTET_STRING: u32 = 4;
pub(super) const UTF8_STRING: u32 = 12;
pub(super) const SEQUENCE: u32 = 16;
pub(super) const SET: u32 = 17;
pub(super) const NUMERIC_STRING: u32 = 18;
pub(super) const PRINTABLE_STRING: u32 = 19;
pub(super) const T61_STRING: u32 = 20;
pub(super) const IA5_STRING: u32 = 22;
const UTC_TIME: u32 = 23;
const GENERALIZED_TIME: u32 = 24;
pub(super) const BMP_STRING: u32 = 30;

// The parts of an element's first byte.
const CLASS: u8 = 0xc0;
const CONTEXT_SPECIFIC: u8 = 0x80;
const CONSTRUCTED: u8 = 0x20;
/// The bits of the tag. If all are set, the tag is in the next bytes.
const TAG: u8 = 0x1f;

/// In a number with 7 bits in each byte: another byte follows.
const MORE: u8 = 0x80;
/// In the first byte of a length: the other bits count the bytes of the length.
const LONG: u8 = 0x80;
const MAX_TAG_BYTES: usize = 5;
/// The most bytes of one number in an OID. A longer number may not fit into a `u64`.
const MAX_ARC_BYTES: usize = 9;

/// The start of an element.
#[derive(Clone, Copy)]
pub(super) struct Header {
    /// The bits `CLASS` and `CONSTRUCTED`.
    flags: u8,
    pub tag: u32,
    length: usize,
}

impl Header {
    pub fn is_primitive(&self) -> bool {
        self.flags & CONSTRUCTED == 0
    }

    pub fn is_context_specific(&self) -> bool {
        self.flags & CLASS == CONTEXT_SPECIFIC
    }

    /// The shortest encoding, as DER demands.
    pub fn to_der(self) -> Vec<u8> {
        let mut der = Vec::new();
        if self.tag < TAG.into() {
            der.push(self.flags | self.tag as u8);
        } else {
            der.push(self.flags | TAG);
            der.extend((1..=self.tag.ilog2() / 7).rev().map(|at| (self.tag >> (7 * at)) as u8 | MORE));
            der.push(self.tag as u8 & !MORE);
        }
        if self.length < LONG.into() {
            der.push(self.length as u8);
        } else {
            let length = &self.length.to_be_bytes()[self.length.leading_zeros() as usize / 8..];
            der.push(LONG | length.len() as u8);
            der.extend_from_slice(length);
        }
        der
    }
}

pub(super) struct Element<'a> {
    pub header: Header,
    pub contents: &'a [u8],
    /// The header and the contents, as they were read.
    pub raw: &'a [u8],
}

/// The bytes that are not read yet. After a method has returned `None`, the position is undefined.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn header(&mut self) -> Option<Header> {
        let first = *self.0.split_off_first()?;
        let mut tag = u32::from(first & TAG);
        if first & TAG == TAG {
            let last = self.0.iter().take(MAX_TAG_BYTES).position(|byte| byte & MORE == 0)?;
            tag = base128(self.0.split_off(..=last)?) as u32;
        }
        let length = match *self.0.split_off_first()? {
            short @ ..LONG => short.into(),
            // An indefinite length, and a reserved value.
            LONG | 0xff => return None,
            long => {
                let bytes = self.0.split_off(..usize::from(long - LONG))?;
                bytes
                    .iter()
                    .try_fold(0_usize, |sum, byte| Some(sum.checked_mul(256)? + usize::from(*byte)))?
            }
        };
        Some(Header { flags: first & !TAG, tag, length })
    }

    pub fn element(&mut self) -> Option<Element<'a>> {
        let start = self.0;
        let header = self.header()?;
        let contents = self.0.split_off(..header.length)?;
        Some(Element { header, contents, raw: &start[..start.len() - self.0.len()] })
    }

    /// Whether the next element has this tag, in any class.
    pub fn is_at(mut self, tag: u32) -> bool {
        self.header().is_some_and(|header| header.tag == tag)
    }

    /// The next element, which must have this tag, in any class.
    pub fn tagged(&mut self, tag: u32) -> Option<Element<'a>> {
        self.element().filter(|element| element.header.tag == tag)
    }

    /// A reader for the contents of the next element, which must have this tag.
    pub fn enter(&mut self, tag: u32) -> Option<Reader<'a>> {
        self.tagged(tag).map(|element| Reader(element.contents))
    }

    /// The contents of the next element, which must have this tag and be primitive.
    pub fn primitive(&mut self, tag: u32) -> Option<&'a [u8]> {
        self.tagged(tag).filter(|element| element.header.is_primitive()).map(|element| element.contents)
    }

    /// The contents of an OID. Its tag is not checked.
    pub fn oid(&mut self) -> Option<&'a [u8]> {
        self.element().filter(|element| element.header.is_primitive()).map(|element| element.contents)
    }

    /// A UTCTime or a GeneralizedTime, in Unix seconds.
    pub fn time(&mut self) -> Option<i64> {
        let Element { header, contents: mut text, .. } = self.element()?;
        let text = &mut text;
        let year = match (header.tag, i16::from(two_digits(text)?)) {
            // RFC 5280, section 4.1.2.5.1.
            (UTC_TIME, year @ 50..) => 1900 + year,
            (UTC_TIME, year) => 2000 + year,
            (GENERALIZED_TIME, century) => century * 100 + i16::from(two_digits(text)?),
            _ => return None,
        };
        let month = two_digits(text)?;
        let day = two_digits(text)?;
        let hour = two_digits(text)?;
        let minute = two_digits(text)?;
        let second = if *text == b"Z" { 0 } else { two_digits(text)? };
        let offset_minutes = match (header.tag, *text) {
            (_, b"Z") => 0,
            (UTC_TIME, zone) => offset_minutes(zone)?,
            (_, [b'.', fraction @ .., b'Z']) if is_milliseconds(fraction) => 0,
            _ => return None,
        };
        let local = DateTime::new(year, month, day, hour, minute, second, 0).ok()?;
        let epoch = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
        Some(local.duration_since(epoch).as_secs() - offset_minutes * 60)
    }
}

fn two_digits(text: &mut &[u8]) -> Option<i8> {
    let &[tens @ b'0'..=b'9', ones @ b'0'..=b'9'] = text.split_off(..2)? else { return None };
    Some(((tens - b'0') * 10 + (ones - b'0')).cast_signed())
}

fn is_milliseconds(fraction: &[u8]) -> bool {
    fraction.len() <= 3 && fraction.iter().all(u8::is_ascii_digit)
}

/// Reads a time zone such as `+0530`. The sign belongs to the hours, so `-0030` is east of Greenwich.
fn offset_minutes(mut zone: &[u8]) -> Option<i64> {
    let sign = *zone.split_off_first()?;
    let hours = i64::from(two_digits(&mut zone).filter(|hours| *hours <= 25)?);
    let minutes = i64::from(two_digits(&mut zone).filter(|minutes| *minutes <= 59)?);
    match (sign, zone) {
        (b'-', []) if hours > 0 => Some(-hours * 60 - minutes),
        (b'+' | b'-', []) => Some(hours * 60 + minutes),
        _ => None,
    }
}

fn base128(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |sum, byte| (sum << 7) + u64::from(byte & !MORE))
}

/// An OID as numbers with dots, or as its bytes in hex if a number is too large.
///
/// ACLs contain this text, so it must not change, although it differs from X.690 for OIDs from 2.40 on.
pub(super) fn oid_text(oid: &[u8]) -> String {
    let (first, rest) = match oid {
        [] => return String::new(),
        [0] => return "0".to_owned(),
        [first, rest @ ..] => (first, rest),
    };
    let is_last = |byte: &u8| byte & MORE == 0;
    let arcs = rest.split_inclusive(is_last);
    if arcs.clone().any(|arc| arc.len() > MAX_ARC_BYTES && arc.last().is_some_and(is_last)) {
        return rest.iter().fold(format!("{first:02x}"), |text, byte| text + &format!(" {byte:02x}"));
    }
    arcs.fold(format!("{}.{}", first / 40, first % 40), |text, arc| text + &format!(".{}", base128(arc)))
}
