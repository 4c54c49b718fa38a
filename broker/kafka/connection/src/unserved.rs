//! Why a client of Kafka's protocol cannot be served, as a message for the log.

use ringlog_broker_base::net::proxy;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::{NO_LOGIN, Security};
use ringlog_broker_base::security::unserved::short;
use ringlog_kafka::messages::ApiKey;
use ringlog_kafka::request::RequestError;

use super::receiver::Ending;

/// A kind of request, with the first and the last version that is answered.
pub type Served = (ApiKey, i16, i16);

/// How the log names such a client.
const WHO: &str = "a client of Kafka's protocol";

/// Logs why a connection ends. A client that is refused access also gets an audit record, and is counted.
pub fn note(ending: &Ending, served: &[Served], caller: &Caller, security: &Security) {
    match ending {
        Ending::Login(why) => security.refuse(WHO, caller, NO_LOGIN, why),
        Ending::Length(length) if proxy::begins_with_header(&length.to_be_bytes()) => {
            security.refuse(WHO, caller, NO_LOGIN, proxy::FROM_STRANGER);
        }
        _ => reason_of(ending, served)
            .iter()
            .for_each(|reason| security.unserved.note(WHO, caller.address, reason)),
    }
}

/// The reason why a connection ends, if the user needs another client or other settings.
fn reason_of(ending: &Ending, served: &[Served]) -> Option<String> {
    match ending {
        Ending::Length(length) => Some(match length.to_be_bytes() {
            // The first bytes of TLS: a handshake, and the major version.
            [0x16, 3, ..] => {
                "it uses TLS, which this port does not have; set `security.protocol=PLAINTEXT`, or give the broker --tls-cert".to_owned()
            }
            // A short frame, with the lowest byte of its length first.
            [_, _, 0, 0] => "it may be Ringlog's own client, which needs the port of --listen".to_owned(),
            first if first.is_ascii() && length.is_positive() => {
                "it speaks another protocol, perhaps HTTP".to_owned()
            }
            _ => ending.to_string(),
        }),
        Ending::Request(RequestError::Unknown { key, version, client, .. }) => {
            let name =
                client.as_deref().map_or(String::new(), |name| format!(" (client id `{}`)", short(name)));
            Some(format!("{}{name}", unknown(*key, *version, served)))
        }
        Ending::Request(error) => Some(error.to_string()),
        Ending::Login(_) | Ending::LoginRefused | Ending::Io(_) | Ending::Stalled | Ending::Gone => None,
    }
}

fn unknown(key: i16, version: i16, served: &[Served]) -> String {
    let Ok(kind) = ApiKey::try_from(key) else {
        return format!("there is no request of kind {key}");
    };
    match served.iter().find(|(served, ..)| *served == kind) {
        Some((_, first, last)) if version < *first => format!(
            "it sends {kind:?} in version {version}, and {first} to {last} are served; use a newer client, as for Kafka 4"
        ),
        Some((_, first, last)) => {
            format!("it sends {kind:?} in version {version}, and {first} to {last} are served")
        }
        None => format!("it sends {kind:?}, which is not served"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_names_what_to_change() {
        const SERVED: &[Served] = &[(ApiKey::CreateTopics, 2, 7)];
        let of_version = |key, version| {
            let client = Some("faust".to_owned());
            reason_of(&RequestError::Unknown { key, version, correlation: 1, client }.into(), SERVED).unwrap()
        };
        for (reason, message) in [
            (reason_of(&Ending::Length(0x1603_0100), SERVED).unwrap(), "TLS"),
            (reason_of(&Ending::Length(i32::from_be_bytes(*b"GET ")), SERVED).unwrap(), "HTTP"),
            (reason_of(&Ending::Length(80_i32.swap_bytes()), SERVED).unwrap(), "Ringlog's own client"),
            (reason_of(&Ending::Length(-1), SERVED).unwrap(), "-1 bytes"),
            (of_version(19, 1), "CreateTopics in version 1, and 2 to 7"),
            (of_version(19, 1), "`faust`"),
            (short("a\nb"), "a\\nb"),
            (of_version(38, 0), "CreateDelegationToken"),
            (of_version(1000, 0), "kind 1000"),
        ] {
            assert!(reason.contains(message), "{reason}");
        }
    }
}
