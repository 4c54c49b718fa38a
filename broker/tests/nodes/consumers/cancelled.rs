//! Futures that are dropped at each of their awaits.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use super::*;

/// More polls than any of these futures needs.
const POLLS: usize = 6;

/// Drops the future when it is pending for the `polls`th time.
async fn dropped_after<T>(polls: usize, future: impl Future<Output = T>) -> Option<T> {
    let (mut future, mut left) = (pin!(future), polls);
    let polled = poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Pending if left > 1 => {
            left -= 1;
            Poll::Pending
        }
        Poll::Pending => Poll::Ready(None),
        ready => ready.map(Some),
    });
    timeout(SILENCE, polled).await.ok().flatten()
}

#[test]
fn a_member_that_is_never_awaited_gets_all_records() {
    run(16, &[], async |shop| {
        shop.send(0..16, 60).await;
        let (mut member, mut count) = (shop.group().build().await.unwrap(), 0);
        for _ in 0..15_000 {
            count += member.next().now_or_never().map(Result::unwrap).iter().count();
            sleep(Duration::from_micros(20)).await;
        }
        assert_eq!(count, 960);
    });
}

#[test]
fn a_build_that_is_dropped_leaves_no_member() {
    run(2, &[], async |shop| {
        // A group without offsets ends with its last member.
        shop.client.admin().set_group_offsets("billing", [((ORDERS.into(), 0), 0)]).await.unwrap();
        for (polls, from) in (1..POLLS).flat_map(|polls| [(polls, Position::Begin), (polls, Position::End)]) {
            drop(dropped_after(polls, shop.group().from(from).build()).await);
            drop(dropped_after(polls, shop.client.consumer(ORDERS).from(from).build()).await);
            sleep(Duration::from_secs(1)).await;
            assert_eq!(shop.client.admin().group("billing").await.unwrap().members, []);
        }
    });
}

#[test]
fn no_record_is_lost_or_doubled_whichever_future_of_a_member_is_dropped() {
    run(1, &[], async |shop| {
        let mut member = shop.group().manual_commits().build().await.unwrap();
        let (committer, mut next) = (member.committer(), 0);
        for (polls, kind) in (1..POLLS).flat_map(|polls| (0..4).map(move |kind| (polls, kind))) {
            let (records, ()) = futures_util::future::join(
                async {
                    let event = match kind {
                        0 => dropped_after(polls, member.next()).await?.map(ConsumerEvent::Record),
                        1 => dropped_after(polls, member.next_event()).await?,
                        2 => dropped_after(polls, member.batches().next()).await?.map(ConsumerEvent::Batch),
                        _ => dropped_after(polls, member.batches().next_event()).await?,
                    };
                    match event.unwrap() {
                        ConsumerEvent::Record(record) => Some(vec![record]),
                        ConsumerEvent::Batch(batch) => Some(batch.records),
                        _ => None,
                    }
                },
                shop.send([0], 2),
            )
            .await;
            for record in records.unwrap_or_default() {
                assert_eq!(record.offset, next);
                next += 1;
            }
            dropped_after(polls, member.lag()).await;
            dropped_after(polls, committer.commit_offsets(orders([0]).into_iter().zip([0]))).await;
            dropped_after(polls, committer.commit()).await;
            dropped_after(polls, member.commit()).await;
            assert_eq!(member.commit().await, Ok(true));
            assert_eq!(shop.committed().await.first().copied().unwrap_or_default(), next);
        }
        assert_eq!(drain(&mut member).await.remove(&0).unwrap_or_default(), Vec::from_iter(next..40));
    });
}

#[test]
fn a_seek_that_is_dropped_changes_nothing() {
    run(1, &[], async |shop| {
        shop.send([0], 5).await;
        let mut consumer = shop.client.consumer(ORDERS).from(Position::Offset(1)).build().await.unwrap();
        for polls in 1..POLLS {
            let is_done = dropped_after(polls, consumer.seek(0, Position::End)).await.is_some();
            sleep(Duration::from_secs(1)).await;
            assert_eq!(consumer.position(0), Some(if is_done { 5 } else { 1 }));
        }
    });
}

#[test]
fn a_member_leaves_wherever_its_end_is_dropped() {
    run(1, &[], async |shop| {
        shop.send([0], 40).await;
        // A group without offsets ends with its last member.
        shop.client.admin().set_group_offsets("billing", [((ORDERS.into(), 0), 0)]).await.unwrap();
        for (polls, is_close) in (1..POLLS).flat_map(|polls| [(polls, false), (polls, true)]) {
            let mut member = shop.group().build().await.unwrap();
            let last = take(&mut member, 2).await[1].offset;
            let end = async { if is_close { member.close().await } else { member.shutdown(SILENCE).await } };
            dropped_after(polls, end).await;
            sleep(Duration::from_secs(1)).await;
            let group = shop.client.admin().group("billing").await.unwrap();
            assert!(
                group.members.is_empty()
                    && group.offsets.values().all(|at| *at <= last + i64::from(is_close))
            );
        }
    });
}
