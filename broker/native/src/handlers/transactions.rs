//! Transaction and Join: producers that write to several partitions atomically.

use std::rc::Rc;

use ringlog_broker_engine::coordinators::registry::{ask, create_logs};
use ringlog_broker_engine::coordinators::transactions::coordinator::TransactionCoordinator;
use ringlog_broker_engine::coordinators::transactions::joining::TransactionOf;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::produce::check_for_transaction;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::Kind;
use ringlog_protocol::internal_topics::TRANSACTIONS_TOPIC;
use ringlog_protocol::messages::{Join, TransactionAction, TransactionReply, TransactionRequest};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Passes the request to the core that has the transactional id.
pub fn handle(request: Request<'_>) -> Outcome {
    let TransactionRequest { id, action } = request.message()?;
    let id = request.require(id)?;
    request.park(async move |shard, session, number| {
        let reply = answer(&shard, id.by_name(), action)
            .await
            .map(|(producer, epoch)| TransactionReply { producer, epoch });
        session.answer(Kind::TransactionReply, number, reply);
    })
}

async fn answer(
    shard: &Shard,
    id: Allowed<to::UseTransaction, &str>,
    action: TransactionAction,
) -> Result<(i64, i16), ErrorKind> {
    create_logs(shard, TRANSACTIONS_TOPIC).await;
    let work = async move |ids: Rc<TransactionCoordinator>, id: Allowed<_, String>| match action {
        TransactionAction::Begin { timeout_ms } => {
            let timeout_ms = i32::try_from(timeout_ms).unwrap_or(i32::MAX);
            ids.begin(id.by_name(), timeout_ms, None).await
        }
        TransactionAction::End { producer, epoch, is_commit } => {
            ids.end_by(id.by_name(), (producer, epoch), is_commit, true).await
        }
    };
    ask(shard, id, work).await
}

/// Adds a partition of this shard to a transaction. The session may then send the first batch.
pub fn handle_join(request: Request<'_>) -> Outcome {
    let Join { transaction, producer, epoch } = request.message()?;
    let transaction = TransactionOf::new(request.require(transaction.as_str())?, true);
    let partition = request.partition()?;
    check_for_transaction(request.shard, &partition).map_err(|error| request.refuse(error))?;
    let handle = request.header.handle;

    request.park(async move |shard, session, number| {
        let joined = loop {
            match transaction.join(&shard, (producer, epoch), &partition).await {
                // The transaction has ended before the answer came, so ask again.
                Ok(false) => {}
                Ok(true) => break Ok(()),
                Err(code) => break Err(code),
            }
        };
        let joined = joined.inspect(|()| session.joined(handle, partition.id(), (producer, epoch)));
        session.answer(Kind::JoinReply, number, joined);
    })
}
