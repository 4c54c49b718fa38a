//! Admin requests while a cluster settles, and answers them with "try again".

use ringlog_client::{Admin, AdminError, Client, ErrorCode, Position, block_on};
use ringlog_protocol::{Kind, QUEUES_VERSION};

use crate::support::{FakeBroker, Verdict};

/// A broker that refuses the first `refusals` requests of each kind that changes something.
fn refusing(refusals: usize, code: ErrorCode) -> (FakeBroker, Admin) {
    let broker = FakeBroker::start(1, move |seen| match seen.kind {
        Kind::Hello => Verdict::Welcome(QUEUES_VERSION),
        Kind::Queue | Kind::DeleteTopic if seen.nth < refusals => Verdict::Refuse(code),
        _ => Verdict::Serve,
    });
    let admin = block_on(Client::connect(broker.addresses())).expect("the broker is there").admin();
    (broker, admin)
}

fn code_of<T>(result: Result<T, AdminError>) -> Option<ErrorCode> {
    match result {
        Err(AdminError::Refused(refusal)) => Some(refusal.code),
        _ => None,
    }
}

#[test]
fn a_request_is_repeated_until_its_leader_is_ready() {
    let (broker, admin) = refusing(2, ErrorCode::NotLeader);
    assert_eq!(block_on(admin.create_queue("mailer", "orders", Position::Begin)), Ok(()));
    assert_eq!(block_on(admin.delete_topic("orders")), Ok(()));
    assert_eq!([Kind::Queue, Kind::DeleteTopic].map(|kind| broker.seen(kind).len()), [3, 3]);
}

#[test]
fn a_refusal_that_no_election_ends_is_returned_at_once() {
    for code in [ErrorCode::InvalidConfig, ErrorCode::DiskFull, ErrorCode::Undecided, ErrorCode::ShuttingDown]
    {
        let (_broker, admin) = refusing(1, code);
        assert_eq!(code_of(block_on(admin.delete_topic("orders"))), Some(code));
    }
}

#[test]
fn a_redrive_is_not_repeated() {
    let (_broker, admin) = refusing(1, ErrorCode::NotLeader);
    assert_eq!(code_of(block_on(admin.redrive("mailer", "orders", &[(0, 7)]))), Some(ErrorCode::NotLeader));
}

#[test]
fn a_request_whose_outcome_is_unknown_is_not_repeated() {
    let broker = FakeBroker::start(1, |seen| match (seen.kind, seen.nth) {
        (Kind::DeleteTopic, 0) => Verdict::ServeAndCut,
        _ => Verdict::Serve,
    });
    let admin = block_on(Client::connect(broker.addresses())).expect("the broker is there").admin();
    assert_eq!(block_on(admin.delete_topic("orders")), Err(AdminError::OutcomeUnknown));
}
