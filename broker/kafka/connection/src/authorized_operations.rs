//! What a client may do with a resource, with Kafka's bit for each operation.

use ringlog_broker_engine::ops::access::allowed_operations;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_kafka::Code;
use ringlog_security::access::Operation::*;
use ringlog_security::access::{Resource, ResourceKind};

use super::client::Call;

/// The bits of the allowed operations, if the client has asked for them.
pub fn allowed(call: &Call, is_asked: bool, resource: Resource<'_>) -> i32 {
    let possible: &[_] = match resource.0 {
        _ if !is_asked => return i32::MIN,
        ResourceKind::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
        ResourceKind::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        _ if !call.may::<to::DescribeCluster>(resource.1) => &[],
        _ => &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite],
    };
    let allowed = allowed_operations(call.shard(), &call.caller, possible, resource);
    allowed.map(|operation| 1 << operation as i32).sum()
}

/// The bits for a group that is described with this error. A client that may not describe it gets none.
pub fn allowed_on_group(call: &Call, is_asked: bool, group: &str, error: i16) -> i32 {
    allowed(call, is_asked && error != Code::GroupAuthorizationFailed.code(), Resource::group(group))
}
