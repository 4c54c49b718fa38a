//! The state of one encrypted connection: bytes in, bytes out.

use std::io::{BufRead, IoSlice, Write};

use bytes::Bytes;
use rustls::{AlertDescription, CertificateError, Connection, Error};

use super::clients::Shown;

/// A record begins with its type, a version and its length.
const HEADER_BYTES: usize = 5;

/// Whether these are the first bytes of TLS: a handshake record, and a version. As the length of a first
/// frame they would be too large in all protocols of a broker.
pub fn begins_with_tls(first: &[u8]) -> bool {
    matches!(first, [0x16, 3, 1..=4, ..])
}

/// A certificate or a key cannot be used, or a connection has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{words}")]
pub struct TlsError {
    words: String,
    shown: Option<Vec<u8>>,
}

impl TlsError {
    pub(super) fn new(words: impl Into<String>) -> TlsError {
        TlsError { words: words.into(), shown: None }
    }

    pub(super) fn after(self, shown: &Shown) -> TlsError {
        TlsError { shown: shown.get().cloned(), ..self }
    }

    /// The certificate that a client has shown in the handshake that has failed, in DER. It is not verified.
    #[doc(hidden)]
    pub fn shown(&self) -> Option<&[u8]> {
        self.shown.as_deref()
    }

    /// Always false: a certificate or a key must change first.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

impl From<Error> for TlsError {
    fn from(error: Error) -> TlsError {
        use AlertDescription::{
            AccessDenied, BadCertificate, CertificateExpired, CertificateRequired, CertificateUnknown,
            DecryptError, UnknownCA,
        };
        let words = match &error {
            Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
                "its certificate is not signed by a trusted authority"
            }
            Error::InvalidCertificate(CertificateError::Other(why))
                if format!("{why:?}").contains("CaUsedAsEndEntity") =>
            {
                "its certificate is that of an authority (CA:TRUE); let the authority sign another one"
            }
            Error::InvalidCertificate(CertificateError::Other(why))
                if format!("{why:?}").contains("UnsupportedCertVersion") =>
            {
                "its certificate is not X.509 version 3; sign it with an extension"
            }
            Error::InvalidCertificate(CertificateError::Other(why))
                if format!("{why:?}").contains("EndEntityUsedAsCa") =>
            {
                "its certificate is signed by one that is no authority (CA:FALSE)"
            }
            Error::InvalidCertificate(CertificateError::Other(why))
                if format!("{why:?}").contains("NameConstraintViolation") =>
            {
                "its certificate has a name that the name constraints of its authority do not allow"
            }
            Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure) => {
                "its certificate comes from the CA of the other port: nodes need one of --peer-ca, and clients one of --tls-ca"
            }
            // The messages of these errors contain the current time, so each attempt would be a new line in
            // the log.
            Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => {
                "its certificate has expired"
            }
            Error::InvalidCertificate(CertificateError::NotValidYetContext { .. }) => {
                "its certificate is not valid yet"
            }
            Error::InvalidCertificate(
                CertificateError::UnsupportedSignatureAlgorithmContext { .. }
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
            ) => {
                "its certificate has a signature that is not supported, such as SHA-1, or RSA-PSS with a salt longer than the hash; sign it with SHA-256 and the default padding. For P-521, or ECDSA with SHA-512, a program needs the feature `tls-more-curves` of ringlog-client"
            }
            Error::InvalidCertificate(why) => {
                return TlsError::new(format!("its certificate is invalid: {why}"));
            }
            Error::NoCertificatesPresented => "it has no certificate",
            Error::AlertReceived(CertificateRequired) => "it wants a client certificate",
            Error::AlertReceived(UnknownCA | DecryptError) => {
                "it does not trust the authority of this side's certificate, or its kind of signature"
            }
            Error::AlertReceived(CertificateExpired) => "it says that this side's certificate has expired",
            Error::AlertReceived(AccessDenied | BadCertificate | CertificateUnknown) => {
                "it refuses this side's certificate; check its names and its authority"
            }
            Error::InvalidMessage(_) => "it sends bytes that are not TLS",
            Error::InconsistentKeys(_) => {
                "the key does not belong to the certificate, which must be at one end of its chain"
            }
            _ => return TlsError::new(error.to_string()),
        };
        TlsError::new(words)
    }
}

/// The state of one encrypted connection: bytes in, bytes out.
#[derive(Debug)]
pub struct Session {
    connection: Box<Connection>,
    is_closed: bool,
    /// How many bytes of the present record were received, and its length after the header.
    record: (usize, usize),
    /// The certificate that the client has shown. Only the side that accepts connections has this.
    shown: Option<Shown>,
}

impl Session {
    pub(super) fn new(mut connection: Connection, shown: Option<Shown>) -> Session {
        // The buffer needs no limit, because callers take the output after each call.
        connection.set_buffer_limit(None);
        Session { connection: Box::new(connection), is_closed: false, record: (0, 0), shown }
    }

    /// Whether the handshake needs more bytes of the other side.
    pub fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Whether the other side has sent `close_notify`. It may still read.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Whether only a part of a record was received.
    pub fn is_within_record(&self) -> bool {
        self.record.0 > 0
    }

    /// The verified certificate of the other side, in DER.
    pub fn peer_certificate(&self) -> Option<&[u8]> {
        Some(self.connection.peer_certificates()?.first()?)
    }

    /// Takes received bytes, and calls `plain` with the contents of each complete record.
    ///
    /// # Errors
    /// If the connection must end. The output may then have an alert for the other side.
    pub fn decrypt(&mut self, mut received: &[u8], mut plain: impl FnMut(&[u8])) -> Result<(), TlsError> {
        self.follow_records(received);
        while !received.is_empty() && !self.is_closed {
            self.connection.read_tls(&mut received).map_err(|error| TlsError::new(error.to_string()))?;
            let state = self.connection.process_new_packets();
            self.is_closed = state.map_err(|error| self.explain(error))?.peer_has_closed();
            let mut reader = self.connection.reader();
            while let Ok(text @ [_, ..]) = reader.fill_buf() {
                let length = text.len();
                plain(text);
                reader.consume(length);
            }
        }
        Ok(())
    }

    fn explain(&self, error: Error) -> TlsError {
        self.shown.iter().fold(error.into(), TlsError::after)
    }

    /// Tracks the boundaries of records, because `rustls` does not report whether it holds half a record.
    fn follow_records(&mut self, mut received: &[u8]) {
        while let [byte, ..] = received {
            let (seen, length) = &mut self.record;
            let taken = if *seen < HEADER_BYTES {
                *length = (*length << 8 | usize::from(*byte)) & 0xFFFF;
                1
            } else {
                received.len().min(HEADER_BYTES + *length - *seen)
            };
            *seen = (*seen + taken) % (HEADER_BYTES + *length);
            received = &received[taken..];
        }
    }

    /// Removes up to `most` bytes from the front of `pieces`, and returns them encrypted, after all other
    /// output. Small pieces share a record.
    pub fn encrypt(&mut self, pieces: &mut Vec<Bytes>, most: usize) -> Bytes {
        assert!(!self.is_handshaking(), "nothing is sent before the other side is verified");
        let (mut slices, mut left) = (Vec::new(), most);
        for piece in pieces.iter() {
            slices.push(IoSlice::new(&piece[..piece.len().min(left)]));
            left -= piece.len().min(left);
            if left == 0 {
                break;
            }
        }
        let written = self.connection.writer().write_vectored(&slices);
        assert_eq!(written.ok(), Some(most - left), "the buffer has no limit");
        let (mut whole, of_last) = (slices.len(), slices.last().map_or(0, |last| last.len()));
        if whole > 0 && of_last < pieces[whole - 1].len() {
            whole -= 1;
            pieces[whole] = pieces[whole].slice(of_last..);
        }
        pieces.drain(..whole);
        self.take_output()
    }

    /// Adds `close_notify` to the next output: this side sends no more data.
    pub fn close(&mut self) {
        self.connection.send_close_notify();
    }

    /// The bytes to send. Empty if there are none.
    pub fn take_output(&mut self) -> Bytes {
        let mut output = Vec::new();
        while self.connection.wants_write() {
            self.connection.write_tls(&mut output).expect("a vector takes everything");
        }
        output.into()
    }
}
