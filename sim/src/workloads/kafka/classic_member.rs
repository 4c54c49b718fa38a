//! A member of a consumer group, with Kafka's older protocol: all members join again when one joins or
//! leaves, and one of them assigns the partitions. A commit of an earlier generation must not count.

use std::rc::Rc;
use std::time::Duration;

use ringlog_kafka::messages::join_group_request::JoinGroupRequestProtocol;
use ringlog_kafka::messages::leave_group_request::MemberIdentity;
use ringlog_kafka::messages::sync_group_request::SyncGroupRequestAssignment;
use ringlog_kafka::messages::{HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest};
use ringlog_kafka::{Code, StrBytes, reply};
use ringlog_reactor::{marks, now};

use super::client::Ended;
use super::group::GroupClient;
use crate::context::Context;
use crate::history::{Event, Place};
use crate::random::Rng;

/// The group of these members.
pub const GROUP: &str = "classic readers";

/// Takes part in the group in every life, until all workloads must end.
pub async fn run(context: Rc<Context>, mut rng: Rng) {
    // The member keeps its id after a failure, as clients do.
    let (mut id, mut generation) = (StrBytes::new(), -1);
    let work = async |life| {
        while context.goes_on(life) {
            let _ = take_part(&context, &mut rng, &mut id, &mut generation, life).await;
            context.pause(Duration::from_micros(rng.any_magnitude(1_000..500_000))).await;
        }
    };
    context.in_every_life(work).await;
}

async fn take_part(
    context: &Context,
    rng: &mut Rng,
    id: &mut StrBytes,
    generation: &mut i32,
    life: u32,
) -> Result<(), Ended> {
    let mut client = GroupClient::connect(context, GROUP).await?;
    let mut has_joined = false;
    while context.goes_on(life) {
        if !has_joined || !beat(context, &mut client, id, *generation).await? {
            // Other members may get its partitions as soon as this member joins again.
            client.owned.clear();
            let Some(given) = join(context, rng, &mut client, id, generation).await? else { continue };
            client.own(&given).await?;
            has_joined = true;
        }
        for _ in 0..rng.within(1..5) {
            match client.advance(rng, (id, *generation)).await? {
                None => {}
                Some(Code::RebalanceInProgress | Code::IllegalGeneration | Code::UnknownMemberId) => break,
                Some(_) => return Err(Ended),
            }
            context.pause(Duration::from_micros(rng.any_magnitude(100..100_000))).await;
        }
        match rng.within(0..60) {
            0 => return leave(context, &mut client, id).await,
            // The member stops, and the other members notice that later.
            1 => return Ok(()),
            _ => {}
        }
    }
    Ok(())
}

async fn leave(context: &Context, client: &mut GroupClient<'_>, id: &StrBytes) -> Result<(), Ended> {
    let member = MemberIdentity::default().with_member_id(id.clone());
    let leave = LeaveGroupRequest::default().with_group_id(client.id()).with_members(vec![member]);
    let begun = now().as_nanos();
    let left = client.connection.ask(4, &leave).await?;
    if left.error_code == 0 && left.members.iter().all(|member| member.error_code == 0) {
        marks::reached("member has left a classic group");
        context.saw(Event::Left { group: GROUP, member: id.to_string(), begun });
    }
    Ok(())
}

/// Sends a heartbeat. Returns whether this client is still a member, and no rebalance has begun.
async fn beat(
    context: &Context,
    client: &mut GroupClient<'_>,
    id: &StrBytes,
    generation: i32,
) -> Result<bool, Ended> {
    let beat = HeartbeatRequest::default()
        .with_group_id(client.id())
        .with_member_id(id.clone())
        .with_generation_id(generation);
    let begun = now().as_nanos();
    let stays = client.connection.ask(4, &beat).await?.error_code == 0;
    if stays {
        context.saw(Event::Stays { group: GROUP, generation, begun });
    }
    Ok(stays)
}

/// Joins the next generation. Returns the partitions of this member, or `None` if it must join again.
async fn join(
    context: &Context,
    rng: &mut Rng,
    client: &mut GroupClient<'_>,
    id: &mut StrBytes,
    generation: &mut i32,
) -> Result<Option<Vec<Place>>, Ended> {
    let protocol = JoinGroupRequestProtocol::default().with_name(reply::text("range"));
    let join = JoinGroupRequest::default()
        .with_group_id(client.id())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(*rng.pick(&[2_000, 10_000]))
        .with_member_id(id.clone())
        .with_protocol_type(reply::text("consumer"))
        .with_protocols(vec![protocol]);
    if !id.is_empty() {
        context.saw(Event::Joining { group: GROUP, member: id.to_string() });
    }
    let begun = now().as_nanos();
    let joined = client.connection.ask(9, &join).await?;
    match Code::try_from_code(joined.error_code) {
        None => {}
        Some(Code::MemberIdRequired) => {
            *id = joined.member_id;
            return Ok(None);
        }
        Some(Code::UnknownMemberId) => {
            *id = StrBytes::new();
            return Ok(None);
        }
        Some(_) => return Err(Ended),
    }
    (*id, *generation) = (joined.member_id, joined.generation_id);
    // Only the leader gets the members. It assigns to each member the partitions of every nth topic.
    if !joined.members.is_empty() {
        let members = joined.members.iter().map(|member| member.member_id.to_string()).collect();
        context.saw(Event::Generation { group: GROUP, number: *generation, members, begun });
    }
    let count = joined.members.len();
    let assignments = joined.members.iter().enumerate().map(|(number, member)| {
        let of_member = client.topics.keys().enumerate().filter(|(place, _)| place % count == number);
        let topics: Vec<u8> = of_member.flat_map(|(_, topic)| topic.to_le_bytes()).collect();
        SyncGroupRequestAssignment::default()
            .with_member_id(member.member_id.clone())
            .with_assignment(topics.into())
    });
    let sync = SyncGroupRequest::default()
        .with_group_id(client.id())
        .with_generation_id(*generation)
        .with_member_id(id.clone())
        .with_assignments(assignments.collect());
    let synced = client.connection.ask(4, &sync).await?;
    match Code::try_from_code(synced.error_code) {
        None => marks::reached("partitions given out by a member"),
        Some(Code::RebalanceInProgress | Code::IllegalGeneration | Code::UnknownMemberId) => return Ok(None),
        Some(_) => return Err(Ended),
    }
    let topics = synced.assignment.chunks_exact(8).map(|id| u64::from_le_bytes(id.try_into().expect("8")));
    // The members compete only for the first partition of each topic, which is enough.
    let given = topics.filter(|topic| client.topics.contains_key(topic));
    Ok(Some(given.map(|topic| Place { topic, partition: 0 }).collect()))
}
