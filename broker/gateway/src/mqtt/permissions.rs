//! The ACLs of MQTT's topics. They are the ACLs for the topic name `mqtt:TOPIC`.

use ringlog_broker_base::security::typed_acls::MQTT_PREFIX;
use ringlog_broker_engine::ops::permissions::Action;

use crate::mqtt::codec::{Fault, Reason};
use crate::wire::Wire;

/// Whether a client may do something with a topic, or with all topics that begin with this text.
pub fn may<A: Action>(wire: &Wire, topic: &str) -> bool {
    !wire.gateway.shard.security().is_enforced() || wire.user.may::<A>((MQTT_PREFIX, topic))
}

/// Checks what a client has asked for. A refusal gets an audit record.
pub fn check<A: Action>(wire: &Wire, topic: &str) -> Result<(), Fault> {
    if may::<A>(wire, topic) {
        Ok(())
    } else {
        wire.user.check::<A>((MQTT_PREFIX, topic)).map_err(|refusal| Reason::NotAuthorized.because(refusal))
    }
}
