//! The beginning and the end of a connection with TLS.

use bytes::Bytes;
use ringlog_broker::limits::STALLED_AFTER;
use ringlog_kafka::client::{Replies, request};
use ringlog_kafka::messages::ProduceRequest;
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::timeout;
use ringlog_security::tls::{Authorities, Connector, Identity, Session};

use super::{FOR_CLIENTS, run};
use crate::batch_of;
use crate::kafka::{ADDRESS, produce};

/// Connects with the certificate of a super user. Returns the end of the handshake and a request, not sent.
async fn connect() -> (TcpStream, Session, Bytes) {
    let own = FOR_CLIENTS.issue("shop", &[]);
    let own = Identity::from_pem(own.as_bytes(), own.as_bytes()).unwrap();
    let trusted = Authorities::from_pem(FOR_CLIENTS.pem().as_bytes()).unwrap();
    let mut session = Connector::new(&trusted, Some(&own)).connect("127.0.0.1").unwrap();
    let socket = TcpStream::connect(ADDRESS).await.unwrap();
    socket.send(vec![session.take_output()]).await.unwrap();
    while session.is_handshaking() {
        session.decrypt(&socket.recv().await.unwrap().unwrap(), |_| {}).unwrap();
    }
    let mut pieces = vec![request(9, 1, &produce(-1, &[(0, batch_of(&["a"]))]))];
    let unsent = [session.take_output(), session.encrypt(&mut pieces, 1 << 10)].concat();
    (socket, session, unsent.into())
}

#[test]
fn a_request_between_handshake_and_close_is_found_and_answered() {
    run(&[], async |_| {
        // The network cuts the bytes at other places each time.
        for offset in 0..10 {
            let (socket, mut session, unsent) = connect().await;
            session.close();
            socket.send(vec![unsent, session.take_output()]).await.unwrap();
            let mut replies = Replies::default();
            while let Ok(Some(bytes)) = socket.recv().await {
                session.decrypt(&bytes, |text| replies.add(text)).unwrap();
            }
            let (_, reply) = replies.next::<ProduceRequest>(9).unwrap().expect("an answer");
            assert_eq!(reply.responses[0].partition_responses[0].base_offset, offset);
        }
    });
}

#[test]
fn a_client_that_stops_within_a_record_is_found() {
    run(&[], async |_| {
        let (socket, _, unsent) = connect().await;
        socket.send(vec![unsent.slice(..unsent.len() - 10)]).await.unwrap();
        let closed = async { while let Ok(Some(_)) = socket.recv().await {} };
        timeout(2 * STALLED_AFTER, closed).await.expect("the broker closes the connection");
    });
}
