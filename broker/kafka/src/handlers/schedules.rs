//! Ringlog's addition to DescribeProducers, with which a mirror reads scheduled records.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::limits::MIRROR_FETCH_BYTES;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::partitions::led;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::queues::registry::Queues;
use ringlog_broker_engine::queues::schedule_export;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{code_of, for_readers};
use ringlog_broker_kafka_connection::leader_epoch::check_epoch;
use ringlog_kafka::Code;
use ringlog_kafka::schedules::{Answer, ScheduleRequest, SourceSchedule, decode_requests, encode_answers};
use ringlog_reactor::cold::ColdSort;
use ringlog_security::access::Rate;
use ringlog_storage::PartitionId;

/// A request for one schedule, with its index and its partition.
type Located = (usize, Allowed<to::Consume, PartitionId>, ScheduleRequest);

/// Answers the tagged field of a request with the field for the reply. An invalid field gets a single error.
pub async fn answer(call: &Call, field: Bytes) -> Bytes {
    let Some(requests) = decode_requests(field) else {
        return encode_answers(&[Err(Code::InvalidRequest.code())]);
    };
    let mut answers: Vec<Answer> = vec![Err(Code::NotLeaderOrFollower.code()); requests.len()];
    let mut by_core = BTreeMap::<u32, Vec<Located>>::new();
    for (at, request) in requests.into_iter().enumerate() {
        match call.locate_by_id(request.partition) {
            Ok((core, id)) => by_core.entry(core).or_default().push((at, id, request)),
            Err(code) => answers[at] = Err(code.code()),
        }
    }
    // The cores read in turn, because they share the limit. The first request is served first, so a mirror
    // that changes the order leaves no partition out.
    let mut by_core = Vec::from_iter(by_core);
    by_core.sort_cold_by_key(|(_, located)| located[0].0);
    let mut bytes = 0;
    for (core, located) in by_core {
        let read = call.shard().cores().call(core, move |queues| read_here(queues, located, bytes)).await;
        let Some((found, bytes_now)) = read else { continue };
        found.into_iter().for_each(|(at, answer)| answers[at] = answer);
        bytes = bytes_now;
    }
    // Count the bytes for the mirror's quota. Its next fetch waits if it is over the quota.
    Throttle::new(call.shard().security(), Arc::clone(&call.caller)).charge(Rate::Consume, bytes);
    encode_answers(&answers)
}

/// Answers the requests for the schedules of partitions of this core. `bytes` counts the batches of the whole
/// reply.
async fn read_here(queues: Rc<Queues>, all: Vec<Located>, mut bytes: usize) -> (Vec<(usize, Answer)>, usize) {
    let mut answers = Vec::new();
    for (at, id, request) in all {
        let most_bytes = MIRROR_FETCH_BYTES.0.saturating_sub(bytes).min(MIRROR_FETCH_BYTES.1);
        let answer = read_one(&queues, id, request, most_bytes).await.map_err(|code| code.code());
        bytes += answer.iter().flatten().map(|schedule| schedule.batches.len()).sum::<usize>();
        answers.push((at, answer));
    }
    (answers, bytes)
}

async fn read_one(
    queues: &Queues,
    id: Allowed<to::Consume, PartitionId>,
    request: ScheduleRequest,
    most_bytes: usize,
) -> Result<Option<SourceSchedule>, Code> {
    let partition = led(queues.shard(), id).map_err(code_of)?;
    check_epoch(partition.leader_epoch(), request.leader_epoch)?;
    let read = schedule_export::read(queues, &partition, request.from, most_bytes).await;
    read.map_err(|error| for_readers(&error))
}
