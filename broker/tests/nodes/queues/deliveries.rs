//! Who gets which record, and when it comes again.

use super::*;

#[test]
fn each_record_goes_to_one_of_many_workers() {
    run(3, &[], async |shop| {
        let mut working = Vec::new();
        for prefetch in [1, 1, 7, 50] {
            let mut worker = shop.worker(prefetch).await;
            working.push(spawn(async move { drain(&mut worker).await }));
        }
        shop.send(0..600, 3).await;
        let mut done = Vec::new();
        for one in working {
            let own = one.await;
            assert!(!own.is_empty());
            done.extend(own);
        }
        done.sort_unstable();
        assert_eq!(done, all(0..600));
        assert!(shop.described().await.iter().all(|one| (one.start, one.lag) == (200, 0)));
    });
}

#[test]
fn idle_workers_get_single_records_in_turn() {
    run(1, &[], async |shop| {
        let mut working = Vec::new();
        for _ in 0..4 {
            let mut worker = shop.worker(1).await;
            working.push(spawn(async move { drain(&mut worker).await.len() }));
        }
        for number in 0..12 {
            shop.send(number..number + 1, 1).await;
            sleep(SECOND / 10).await;
        }
        assert_eq!(futures_util::future::join_all(working).await, [3; 4]);
    });
}

#[test]
fn the_prefetch_counts_for_all_partitions_together() {
    run(8, &[], async |shop| {
        shop.send(0..80, 8).await;
        let (mut worker, mut held) = (shop.worker(3).await, Vec::new());
        while let Some(job) = next(&mut worker).await {
            held.push(job);
        }
        let out: u64 = shop.described().await.iter().map(|one| one.out).sum();
        assert_eq!((held.len(), out), (3, 3));
        held.into_iter().for_each(Job::ack_later);

        let mut partitions = BTreeSet::new();
        for _ in 0..24 {
            let job = next(&mut worker).await.unwrap();
            assert_eq!(job.deliveries(), 1, "what went back unread does not count");
            partitions.insert(job.partition);
            job.ack().await.unwrap();
        }
        assert_eq!(partitions.len(), 8, "the partitions take turns");
    });
}

#[test]
fn a_long_job_keeps_its_lock_and_holds_up_no_other() {
    run(1, &[], async |shop| {
        shop.set("share.partition.max.record.locks", "10").await;
        shop.send(0..100, 1).await;
        let mut slow = shop.queue().prefetch(5).lock_duration(SECOND).build().await.unwrap();
        let stuck = next(&mut slow).await.unwrap();
        assert_eq!(drain(&mut shop.worker(1).await).await, all(1..100));
        sleep(100 * SECOND).await;
        assert!(stuck.has_lock());
        assert_eq!(shop.described().await[0].start, 0);
        stuck.ack().await.unwrap();
        assert_eq!(shop.described().await[0].start, 100);
    });
}

#[test]
fn the_jobs_of_a_killed_worker_go_to_another_one_at_once() {
    run(1, &[], async |shop| {
        let mut killed = shop.bare_worker().await;
        shop.send(0..1, 1).await;
        killed.take(1).await;
        let (mut other, began) = (shop.worker(1).await, now());
        drop(killed);
        assert_eq!(next(&mut other).await.unwrap().deliveries(), 2);
        assert!(began.elapsed() < SECOND / 2, "it does not wait for the lock");
    });
}

#[test]
fn a_job_whose_lock_expires_goes_to_another_worker() {
    run(1, &[], async |shop| {
        let mut silent = shop.bare_worker().await;
        shop.send(0..1, 1).await;
        let began = now();
        let (ranges, _) = silent.take(1).await;
        let mut other = shop.worker(1).await;
        let job = next(&mut other).await.unwrap();
        assert!(job.deliveries() == 2 && began.elapsed() >= SECOND * 99 / 100);
        assert_eq!(silent.ack(&ranges).await, [0]);
        job.ack().await.unwrap();
    });
}

#[test]
fn a_wrong_range_is_refused_alone() {
    run(1, &[], async |shop| {
        let mut worker = shop.bare_worker().await;
        shop.send(0..3, 1).await;
        worker.take(2).await;
        let range = |first, count, deliveries| JobRange { first, count, deliveries };
        let wrong = [
            range(0, 1, 1),
            range(1, 1, 2),
            range(1, 0, 1),
            range(1, u32::MAX, 1),
            range(i64::MAX, 9, 1),
            range(-1, 1, 1),
        ];
        assert_eq!(worker.ack(&[&[range(0, 1, 1)], &wrong[..], &[range(1, 1, 1)]].concat()).await, all(1..7));
        assert_eq!(shop.described().await[0].start, 2);
    });
}

#[test]
fn a_retry_comes_after_its_delay_and_others_go_on_meanwhile() {
    run(1, &[], async |shop| {
        shop.set("share.partition.max.record.locks", "1").await;
        shop.send(0..3, 1).await;
        let (mut worker, began) = (shop.worker(1).await, now());
        next(&mut worker).await.unwrap().retry_after(60 * SECOND).await.unwrap();
        assert_eq!(drain(&mut worker).await, [1, 2]);
        assert_eq!(shop.described().await[0].delayed, 1);
        let again = worker.next().await.unwrap();
        assert_eq!((number_of(&again), again.deliveries(), began.elapsed().as_secs()), (0, 2, 60));
    });
}

#[test]
fn a_worker_that_leaves_uses_up_no_delivery_of_what_it_has_not_seen() {
    run(2, &[], async |shop| {
        shop.send(0..20, 2).await;
        for round in 0..20 {
            let mut worker = shop.worker(4).await;
            let job = next(&mut worker).await.unwrap();
            assert_eq!(job.deliveries(), 1);
            if round % 2 == 0 {
                job.ack_later();
                worker.close().await.unwrap();
            } else {
                drop(worker);
                job.ack().await.unwrap();
            }
        }
        assert!(shop.described().await.iter().all(|one| one.lag == 0));
    });
}

#[test]
fn records_of_a_key_keep_their_order_among_many_workers() {
    run(1, &[], async |shop| {
        shop.set("order", "key").await;
        shop.set("share.partition.max.record.locks", "25").await;
        let producer =
            shop.client.producer(ORDERS).compression(Compression::Zstd).linger(SECOND).build().await.unwrap();
        for number in 0..300 {
            producer.send(Record::new(format!("{number:100}")).key((number % 7).to_string())).await.unwrap();
            if number % 40 == 0 {
                producer.flush().await;
            }
        }
        producer.close(SILENCE).await.unwrap();
        let done = std::rc::Rc::new(std::cell::RefCell::new(Vec::from_iter(0..7)));
        let work = async |pace: u32| {
            let mut worker = shop.worker(3).await;
            while let Some(job) = next(&mut worker).await {
                let number = number_of(&job);
                assert_eq!(done.borrow()[number as usize % 7], number);
                sleep(pace * SECOND / 100).await;
                if number.is_multiple_of(11) && job.deliveries() == 1 {
                    job.retry_after(SECOND).await.unwrap();
                } else {
                    done.borrow_mut()[number as usize % 7] += 7;
                    job.ack_later();
                }
            }
        };
        futures_util::future::join_all((1..5).map(work)).await;
        assert!(done.borrow().iter().all(|next| *next >= 300), "{done:?}");
    });
}

#[test]
fn a_worker_gets_only_its_part_of_a_large_batch() {
    run(1, &[], async |shop| {
        let mut worker = shop.bare_worker().await;
        shop.send_all((0..400).map(|number| Record::new(format!("{number:1000}")))).await;
        for _ in 0..3 {
            let (ranges, bytes) = worker.take(2).await;
            assert!((2_000..2_200).contains(&bytes), "{bytes}");
            assert_eq!(worker.ack(&ranges).await, [0_u32; 0]);
        }
        assert_eq!(drain(&mut shop.worker(20).await).await, all(6..400));
    });
}

#[test]
fn large_records_come_in_several_pushes_without_losing_a_delivery() {
    run(1, &[], async |shop| {
        shop.send_all((0..12).map(|number| Record::new(format!("{number}{}", " ".repeat(600_000))))).await;
        let mut worker = shop.worker(100).await;
        for number in 0..12 {
            let job = next(&mut worker).await.unwrap();
            assert_eq!((number_of(&job), job.deliveries()), (number, 1));
            job.ack_later();
        }
    });
}
