//! Reads certificates and keys in PEM. For another format, the error has the command that converts it.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::session::TlsError;

/// The tags of DER.
const SEQUENCE: u8 = 0x30;
const INTEGER: u8 = 2;
const OBJECT_ID: u8 = 6;

/// Editors add a byte order mark, YAML files indent, and `cat` joins files without a last line feed.
fn clean(pem: &[u8]) -> String {
    let text =
        String::from_utf8_lossy(pem).replace('\u{feff}', "").replace("----------BEGIN", "-----\n-----BEGIN");
    text.lines().flat_map(|line| [line.trim(), "\n"]).collect()
}

pub(super) fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    match CertificateDer::pem_slice_iter(clean(file).as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(all) if all.is_empty() => Err(missing("certificate", "BEGIN CERTIFICATE", file)),
        Ok(all) => Ok(all),
        Err(_) => Err(TlsError::new("a certificate is incomplete, or not in base64")),
    }
}

pub(super) fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = clean(file);
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| match text.contains("ENCRYPTED") {
        true => TlsError::new("the key has a password; remove it with `openssl pkey -in FILE`"),
        false => missing("key", "BEGIN PRIVATE KEY", file),
    })
}

fn missing(what: &str, first_line: &str, file: &[u8]) -> TlsError {
    let advice =
        other_format(file).map(|(format, command)| format!("; it is {format}, which `{command}` converts"));
    TlsError::new(format!("there is no {what} in PEM format (`{first_line}`){}", advice.unwrap_or_default()))
}

/// The name of the format, and the command that converts it.
fn other_format(file: &[u8]) -> Option<(&'static str, &'static str)> {
    let contents = match file {
        [SEQUENCE, length @ 0x80..=0xFF, rest @ ..] => rest.get(usize::from(length - 0x80)..)?,
        [SEQUENCE, _, rest @ ..] => rest,
        _ => &[],
    };
    Some(match (file, contents) {
        ([0xFE, 0xED, 0xFE, 0xED, ..] | [0xCE, 0xCE, 0xCE, 0xCE, ..], _) => (
            "a key store of Java (JKS)",
            "keytool -importkeystore -srckeystore FILE -destkeystore new.p12 && openssl pkcs12 -in new.p12 -nodes -out new.pem",
        ),
        ([0xFF, 0xFE, ..] | [0xFE, 0xFF, ..], _) => ("UTF-16", "iconv -f UTF-16 -t UTF-8 FILE > new.pem"),
        (_, [INTEGER, 1, 3, ..]) => {
            ("PKCS#12 (an old file also needs -legacy)", "openssl pkcs12 -in FILE -nodes -out new.pem")
        }
        (_, [INTEGER, 1, 0 | 1, ..]) => ("a key in DER", "openssl pkey -inform DER -in FILE -out new.pem"),
        (_, [OBJECT_ID, ..]) => ("PKCS#7", "openssl pkcs7 -inform DER -in FILE -print_certs -out new.pem"),
        (_, [SEQUENCE, 0x81 | 0x82, ..] | [SEQUENCE, _, 0xA0, ..]) => {
            ("a certificate in DER", "openssl x509 -inform DER -in FILE -out new.pem")
        }
        _ if clean(file).contains("BEGIN PKCS7") => {
            ("PKCS#7", "openssl pkcs7 -in FILE -print_certs -out new.pem")
        }
        _ => return None,
    })
}
