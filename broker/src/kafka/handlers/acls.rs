//! DescribeAcls, CreateAcls and DeleteAcls. There are no access rules, so all of them get the error that
//! Kafka gives without an authorizer. Tools know it, and go on without rules.

use ringlog_kafka::messages::create_acls_response::AclCreationResult;
use ringlog_kafka::messages::delete_acls_response::DeleteAclsFilterResult;
use ringlog_kafka::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes};

use crate::kafka::client::Call;

/// The error, and its text in Kafka.
fn refusal() -> (i16, Option<StrBytes>) {
    (Code::SecurityDisabled.code(), Some(text("No Authorizer is configured.")))
}

pub async fn describe(_: &Call, _: DescribeAclsRequest) -> DescribeAclsResponse {
    let (code, message) = refusal();
    DescribeAclsResponse::default().with_error_code(code).with_error_message(message)
}

pub async fn create(_: &Call, asked: CreateAclsRequest) -> CreateAclsResponse {
    let (code, message) = refusal();
    let result = AclCreationResult::default().with_error_code(code).with_error_message(message);
    CreateAclsResponse::default().with_results(vec![result; asked.creations.len()])
}

pub async fn delete(_: &Call, asked: DeleteAclsRequest) -> DeleteAclsResponse {
    let (code, message) = refusal();
    let result = DeleteAclsFilterResult::default().with_error_code(code).with_error_message(message);
    DeleteAclsResponse::default().with_filter_results(vec![result; asked.filters.len()])
}
