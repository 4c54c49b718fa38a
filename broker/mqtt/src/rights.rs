//! The ACLs of MQTT's topics. They are those of topics with the name `mqtt:TOPIC`.
//!
//! There is no room for an ACL for each device. So a level that equals the user's name is also tried as `%u`,
//! and one prefixed ACL for `mqtt:devices/%u/` serves all.

use ringlog_broker_base::security::typed_acls::MQTT_PREFIX;
use ringlog_broker_engine::ops::access::{may_by_either, refuse};
use ringlog_broker_engine::ops::permissions::Action;
use ringlog_broker_gateway::wire::Wire;

use crate::codec::{Fault, Reason};

const OWN_NAME: &str = "%u";

/// Whether a client may do something with a topic, or with all that begin like this.
pub fn may<A: Action>(wire: &Wire, topic: &str) -> bool {
    !wire.gateway.shard.security().is_enforced()
        || wire.user.may_by::<A>((MQTT_PREFIX, topic), |shard, caller, name| {
            let levels =
                topic.split('/').map(|level| if level == caller.principal.user { OWN_NAME } else { level });
            let general = format!("{MQTT_PREFIX}{}", Vec::from_iter(levels).join("/"));
            // It would match the ACLs that are meant for the own topics of each user.
            !topic.contains(OWN_NAME) && may_by_either::<A>(shard, caller, name, &general)
        })
}

/// Checks what a client has asked for. A refusal gets an audit record.
pub fn check<A: Action>(wire: &Wire, topic: &str) -> Result<(), Fault> {
    if may::<A>(wire, topic) {
        return Ok(());
    }
    let name = format!("{MQTT_PREFIX}{}", &topic[..topic.floor_char_boundary(256)]);
    Err(Reason::NotAuthorized.because(refuse::<A>(&wire.gateway.shard, &wire.user.caller(), &name)))
}
