//! Members come and go.

use super::*;

async fn next_change(member: &mut GroupConsumer) -> ConsumerEvent {
    loop {
        match member.next_event().await.unwrap() {
            ConsumerEvent::Record(_) => {}
            change => return change,
        }
    }
}

#[test]
fn a_member_has_time_to_commit_before_a_partition_goes() {
    run(2, &[], async |shop| {
        shop.send([0, 1], 4).await;
        let mut first = shop.group().manual_commits().build().await.unwrap();
        assert_eq!(first.next_event().await, Ok(ConsumerEvent::Assigned(orders([0, 1]))));
        let mut second = shop.group().build().await.unwrap();
        let ConsumerEvent::Revoked(revoked) = next_change(&mut first).await else { panic!() };
        sleep(Duration::from_secs(30)).await;
        assert_eq!((first.assignment(), second.assignment()), (orders([0, 1]), vec![]));
        assert_eq!(first.commit().await, Ok(true));
        assert!(timeout(SILENCE, first.next_event()).await.is_err());
        assert_eq!(second.next_event().await, Ok(ConsumerEvent::Assigned(revoked.clone())));
        assert_eq!((drain(&mut second).await, first.assignment().len()), (each([], 0..0), 1));
        second.close().await.unwrap();
        assert_eq!(first.next_event().await, Ok(ConsumerEvent::Assigned(revoked)));
    });
}

#[test]
fn a_revoked_partition_waits_for_its_marks_but_not_for_ever() {
    run(2, &[], async |shop| {
        for (round, is_marked) in [(0, true), (1, false)] {
            shop.send([0, 1], 2).await;
            let mut first = shop.group().manual_marks().build().await.unwrap();
            let (records, committer) = (take(&mut first, 4).await, first.committer());
            let mut second = shop.group().build().await.unwrap();
            sleep(Duration::from_secs(8)).await;
            assert_eq!(second.assignment(), []);
            records.iter().filter(|_| is_marked).for_each(|record| committer.mark(record));
            sleep(Duration::from_secs(8)).await;
            let [TopicPartition { partition, .. }] = second.assignment()[..] else { panic!() };
            let again = if is_marked { each([], 0..0) } else { each([partition], 2 * round..2 * round + 2) };
            assert_eq!((drain(&mut second).await, first.commit().await), (again, Ok(is_marked)));
            first.close().await.unwrap();
            second.close().await.unwrap();
        }
    });
}

#[test]
fn a_member_that_hangs_loses_its_partitions_after_its_rebalance_timeout() {
    run(2, &[], async |shop| {
        shop.send([0, 1], 2).await;
        let mut first = shop.group().rebalance_timeout(Duration::from_secs(7)).build().await.unwrap();
        assert_eq!(first.next_event().await, Ok(ConsumerEvent::Assigned(orders([0, 1]))));
        let (mut second, begun) = (shop.group().build().await.unwrap(), now());
        second.next().await.unwrap();
        assert!((7..15).contains(&(now() - begun).as_secs()), "{:?}", now() - begun);
        drain(&mut second).await;
        assert_eq!(first.next_event().await, Ok(ConsumerEvent::Lost(orders([0, 1]))));
        assert!(matches!(first.next_event().await, Ok(ConsumerEvent::Assigned(one)) if one.len() == 1));
    });
}

#[test]
fn a_member_that_has_not_read_holds_nobody_up() {
    run(2, &[], async |shop| {
        shop.send([0, 1], 2).await;
        let _idle = shop.group().manual_commits().build().await.unwrap();
        sleep(SILENCE).await;
        let mut second = shop.group().build().await.unwrap();
        assert_eq!(timeout(SILENCE, second.next()).await.unwrap().unwrap().offset, 0);
    });
}

#[test]
fn a_static_member_keeps_its_partitions_over_a_restart_and_replaces_its_double() {
    run(2, &[], async |shop| {
        let pod = shop.group().instance_id("pod-1");
        let (first, other) = (pod.clone().build().await.unwrap(), shop.group().build().await.unwrap());
        sleep(Duration::from_secs(10)).await;
        let (own, others) = (first.assignment(), other.assignment());
        first.close().await.unwrap();
        sleep(Duration::from_secs(30)).await;
        let mut second = pod.clone().build().await.unwrap();
        assert_eq!(second.next_event().await, Ok(ConsumerEvent::Assigned(own.clone())));
        let mut third = pod.build().await.unwrap();
        assert_eq!(third.next_event().await, Ok(ConsumerEvent::Assigned(own.clone())));
        assert_eq!(second.next_event().await, Ok(ConsumerEvent::Lost(own.clone())));
        let fenced = second.next_event().await;
        assert!(
            matches!(&fenced, Err(ringlog_client::GroupError::Admin(error)) if has_code(error, ErrorCode::GroupInUse))
        );
        let begun = now();
        for _ in 0..30 {
            second.next().await.unwrap_err();
        }
        assert_eq!((now() - begun).as_secs(), 60, "it tries again every two seconds");
        drop(second);
        assert_eq!((third.assignment(), other.assignment()), (own, others));
        drop(third);
        sleep(Duration::from_secs(50)).await;
        assert_eq!(other.assignment(), orders([0, 1]));
    });
}

#[test]
fn the_stream_of_a_partition_ends_with_it_and_no_record_comes_twice() {
    run(2, &[], async |shop| {
        shop.send([0, 1], 3).await;
        let mut first = shop.group().build().await.unwrap();
        next_change(&mut first).await;
        let read = |mut stream: ringlog_client::PartitionStream| {
            spawn(async move { (&mut stream).map(|record| record.unwrap().offset).collect::<Vec<_>>().await })
        };
        let mut tasks =
            Vec::from([0, 1].map(|partition| read(first.partition_stream(ORDERS, partition).unwrap())));
        let mut second = shop.group().build().await.unwrap();
        let ConsumerEvent::Revoked(revoked) = first.next_event().await.unwrap() else { panic!() };
        assert_eq!(tasks.remove(revoked[0].partition as usize).await, [0, 1, 2]);
        assert!(timeout(SILENCE, first.next_event()).await.is_err());
        first.shutdown(SILENCE).await.unwrap();
        assert_eq!((tasks.remove(0).await, drain(&mut second).await), (vec![0, 1, 2], each([], 0..0)));
    });
}

#[test]
fn a_seek_or_a_pause_at_the_assignment_comes_before_the_first_record() {
    run(2, &[], async |shop| {
        shop.send([0, 1], 4).await;
        let mut member = shop.group().end_events().build().await.unwrap();
        next_change(&mut member).await;
        member.seek(ORDERS, 0, Position::Offset(3)).await.unwrap();
        member.pause(ORDERS, 1).unwrap();
        assert!(matches!(member.next_event().await, Ok(ConsumerEvent::Record(record)) if record.offset == 3));
        assert!(matches!(member.next_event().await, Ok(ConsumerEvent::End { offset: 4, .. })));
        assert_eq!(drain(&mut member).await, each([], 0..0));
        member.resume(ORDERS, 1).unwrap();
        assert_eq!(drain(&mut member).await, each([1], 0..4));
    });
}
