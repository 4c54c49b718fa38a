use bytes::BytesMut;
use ringlog_fuzz::Target;

use super::Version::*;
use super::properties::{
    CONTENT_TYPE, CORRELATION_DATA, MESSAGE_EXPIRY, SESSION_EXPIRY, SUBSCRIPTION_ID, USER, Value,
};
use super::*;

fn encoded(packet: &Packet, version: Version) -> BytesMut {
    let mut to = BytesMut::new();
    packet.write(&mut to, version);
    to
}

fn examples(version: Version) -> Vec<Packet> {
    let only_new = |all: Vec<(u8, Value)>| Properties(if version == V5 { all } else { Vec::new() });
    let pair = (USER, Value::Pair("a".into(), "b".into()));
    let of_message = vec![
        (MESSAGE_EXPIRY, Value::Number(9)),
        (CONTENT_TYPE, Value::Text("t".into())),
        (CORRELATION_DATA, Value::Binary("\0".into())),
        pair.clone(),
        pair,
    ];
    let will = Publish {
        topic: "a/b".into(),
        qos: 2,
        retain: true,
        properties: only_new(of_message),
        payload: vec![7; 200].into(),
        ..Publish::default()
    };
    let properties = only_new(vec![(SESSION_EXPIRY, Value::Number(5))]);
    let user = Some("u".into());
    let password = Some("p".into());
    let connect = Connect {
        version,
        is_clean: true,
        keep_alive_seconds: 60,
        properties: properties.clone(),
        client: "c".into(),
        will: Some(will.clone()),
        user,
        password,
    };
    vec![
        Packet::Connect(Box::new(connect)),
        Packet::ConnAck(true, 0, properties.clone()),
        Packet::Publish(Publish { id: 3, is_duplicate: true, ..will }),
        Packet::Ack(Kind::PubRel, 3, 0),
        Packet::Subscribe(
            4,
            only_new(vec![(SUBSCRIPTION_ID, Value::Number(300))]),
            vec![("a/#".into(), 1), ("b".into(), 2)],
        ),
        Packet::Answers(Kind::SubAck, 4, vec![1, 0x80]),
        Packet::Unsubscribe(5, vec!["a/#".into()]),
        Packet::PingReq,
        Packet::Disconnect(0, properties),
    ]
}

#[test]
fn packets_have_the_bytes_of_the_standard() {
    let publish = Packet::Publish(Publish {
        topic: "a/b".into(),
        qos: 1,
        id: 10,
        payload: "x".into(),
        ..Publish::default()
    });
    assert_eq!(encoded(&publish, V5), &b"\x32\x09\0\x03a/b\0\x0a\0x"[..]);
    assert_eq!(encoded(&Packet::Answers(Kind::SubAck, 1, vec![2, 0x87]), V3), &b"\x90\x04\0\x01\x02\x80"[..]);
    assert_eq!(whole_length(&[0x30, 0xff, 0xff, 0xff, 0x7f]), Ok(Some(268_435_460)));
}

#[test]
fn packets_are_read_as_they_were_written_and_only_when_they_are_complete() {
    for (version, packet) in
        [V3, V5].into_iter().flat_map(|version| examples(version).into_iter().map(move |one| (version, one)))
    {
        let bytes = encoded(&packet, version);
        assert!(
            (0..bytes.len())
                .all(|length| Packet::take(&mut bytes[..length].into(), version, 999) == Ok(None))
        );
        assert_eq!(Packet::take(&mut bytes.clone(), version, 999), Ok(Some(packet)));
    }
}

#[test]
fn a_wrong_packet_has_the_reason_code_of_the_standard() {
    for (bytes, reason) in [
        (&b"\x30\xff\x7f"[..], Reason::PacketTooLarge),
        (b"\x30\xff\xff\xff\xff", Reason::MalformedPacket),
        (b"\x36\x06\0\x01a\0\x01\0", Reason::MalformedPacket),
        (b"\x30\x04\0\x01\0\0", Reason::MalformedPacket),
        (b"\x30\x08\0\x01a\x04\x01\x01\x01\x01", Reason::ProtocolError),
        (b"\x82\x03\0\x01\0", Reason::MalformedPacket),
        (b"\x40\x02\0\0", Reason::ProtocolError),
        (b"\xc1\0", Reason::MalformedPacket),
        (b"\x10\x0c\0\x04MQTT\x06\x02\0\0\0\0", Reason::UnsupportedVersion),
    ] {
        assert_eq!(Packet::take(&mut bytes.into(), V5, 999).unwrap_err().reason, reason, "{bytes:?}");
    }
}

#[test]
fn fuzz_mqtt_packets() {
    let seeds =
        [V3, V5].map(|version| examples(version).into_iter().map(move |packet| encoded(&packet, version)));
    Target::new("mqtt_packets").seeds(seeds.into_iter().flatten()).allowing(64 << 10, 200).run(|bytes| {
        let read = [V3, V5].map(|version| {
            let packet = Packet::take(&mut bytes.into(), version, 1 << 20).ok().flatten()?;
            let again = Packet::take(&mut encoded(&packet, version), version, 1 << 20);
            assert!(again == Ok(Some(packet.clone())) || packet.kind() == Kind::SubAck, "{packet:?}");
            Some(())
        });
        read.into_iter().flatten().next().ok_or_else(|| "it is no packet".to_owned())
    });
}
