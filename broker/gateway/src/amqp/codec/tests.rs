use ringlog_fuzz::Target;

use super::*;
use crate::routing::headers::{DELIVERY_MODE, PRIORITY, REPLY_TO};

fn encoded(channel: u16, frame: &Frame) -> BytesMut {
    let mut to = BytesMut::new();
    match frame {
        Frame::Method(method) => put_method(&mut to, channel, method),
        Frame::Header(length, properties) => put_frame(&mut to, HEADER, channel, |to| {
            to.put_slice(&[&[0, 60, 0, 0][..], &length.to_be_bytes()].concat());
            properties.write(to);
        }),
        Frame::Body(bytes) => put_frame(&mut to, BODY, channel, |to| to.put_slice(bytes)),
        Frame::Heartbeat => put_frame(&mut to, HEARTBEAT, channel, |_| {}),
    }
    to
}

fn nested(depth: usize) -> Table {
    (1..depth).fold(Table::default(), |inner, _| Table::of([("a", Value::Table(inner))]))
}

fn declaration(arguments: Table) -> Frame {
    let name = "q".to_owned();
    let [passive, durable, exclusive, auto_delete, no_wait] = [false, true, false, true, false];
    Frame::Method(Method::QueueDeclare {
        unused: 0,
        name,
        passive,
        durable,
        exclusive,
        auto_delete,
        no_wait,
        arguments,
    })
}

fn examples() -> Vec<Frame> {
    let integers =
        b"bBsuIil".map(|letter| Value::Integer(letter, if b"Bui".contains(&letter) { 200 } else { -3 }));
    let others = [
        Value::Bool(true),
        Value::Float(1),
        Value::Double(2),
        Value::Decimal(2, -7),
        Value::Timestamp(9),
        Value::Void,
    ];
    let table = Table::of([
        ("numbers", Value::Array([&integers[..], &others].concat())),
        ("text", Value::text("a")),
        ("bytes", Value::Binary(Bytes::from_static(&[255]))),
        ("deep", Value::Table(nested(15))),
    ]);
    let values = vec![(DELIVERY_MODE, "2".into()), (REPLY_TO, "back".into())];
    vec![
        declaration(table.clone()),
        Frame::Header(3, Properties { values, headers: Some(table) }),
        Frame::Body("abc".into()),
        Frame::Heartbeat,
    ]
}

#[test]
fn a_declaration_has_the_bytes_of_the_standard() {
    let frame = declaration(Table::of([("x", Value::Integer(b'I', 5))]));
    assert_eq!(
        encoded(1, &frame),
        &b"\x01\0\x01\0\0\0\x14\0\x32\0\x0a\0\0\x01q\x0a\0\0\0\x07\x01xI\0\0\0\x05\xce"[..]
    );
}

#[test]
fn frames_are_read_as_they_were_written_and_only_when_they_are_complete() {
    for frame in examples() {
        let bytes = encoded(7, &frame);
        assert!((0..bytes.len()).all(|length| Frame::take(&mut bytes[..length].into(), 4096) == Ok(None)));
        assert_eq!(Frame::take(&mut bytes.clone(), 4096), Ok(Some((7, frame))));
    }
}

#[test]
fn a_long_frame_is_refused_by_its_header_and_a_deep_table_by_its_depth() {
    assert!(matches!(
        Frame::take(&mut [3, 0, 1, 255, 255, 255, 255][..].into(), 4096),
        Err(Malformed::Frame(_))
    ));
    assert!(matches!(
        Frame::take(&mut encoded(1, &declaration(nested(17))), 4096),
        Err(Malformed::Syntax(_))
    ));
}

#[test]
fn a_property_that_does_not_fit_its_type_is_left_out() {
    let values = vec![(PRIORITY, "high".into()), (REPLY_TO, vec![b'a'; 256].into())];
    let read = Frame::take(&mut encoded(1, &Frame::Header(0, Properties { values, headers: None })), 4096);
    assert_eq!(read, Ok(Some((1, Frame::Header(0, Properties::default())))));
}

#[test]
fn fuzz_amqp_frames() {
    let mend = |bytes: &mut Vec<u8>| {
        if let Some(length) = bytes.len().checked_sub(FRAME_OVERHEAD) {
            bytes[3..7].copy_from_slice(&(length as u32).to_be_bytes());
            bytes[7 + length] = END;
        }
    };
    let target = Target::new("amqp_frames").seeds(examples().iter().map(|frame| encoded(1, frame)));
    target.mending(mend).allowing(64 << 10, 400).run(|bytes| {
        let found = Frame::take(&mut bytes.into(), 1 << 17).map_err(|error| format!("{error:?}"))?;
        let (channel, frame) = found.ok_or("it is not complete")?;
        assert_eq!(Frame::take(&mut encoded(channel, &frame), 1 << 17), Ok(Some((channel, frame))));
        Ok(())
    });
}
