//! SaslHandshake: a client wants to say who it is. There is no authentication, as in a Kafka without it.

use ringlog_kafka::Code;
use ringlog_kafka::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

use crate::kafka::client::Call;
use crate::kafka::unserved::WHO;
use crate::security::unserved::short;

/// Refuses. After a disconnection instead, clients would try it again until their time is over.
pub async fn refuse(call: &Call, asked: SaslHandshakeRequest) -> SaslHandshakeResponse {
    let reason = format!(
        "it uses SASL ({}), which this port does not have; set `security.protocol=PLAINTEXT`",
        short(&asked.mechanism)
    );
    call.shard().security().unserved.note(WHO, call.caller.address, &reason);
    SaslHandshakeResponse::default().with_error_code(Code::IllegalSaslState.code())
}
