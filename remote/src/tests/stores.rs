//! What Ringlog assumes about each kind of store.

use std::time::Duration;

use ringlog_reactor::{CoreConfig, timeout};

use super::*;
use crate::bucket::Error;
use crate::homes;
use crate::limits::{CALL_WITHIN, MAX_PACK_BYTES, PAGE_NAMES};
use crate::names::PointName;
use crate::point::Point;
use crate::simulated::Behaviour;

async fn suite(objects: &Objects, (large_bytes, many): (usize, usize)) {
    homes::try_out(objects).await.unwrap();
    let content = Bytes::from_iter((0..large_bytes).map(|at| (at % 251) as u8));
    objects.put("a/large".into(), vec![content.slice(..7), content.slice(7..)]).await.unwrap();
    assert!(objects.get("a/large", large_bytes as u64).await.unwrap() == content);
    assert_eq!(objects.get_range("a/large", 5..300).await.unwrap(), content.slice(5..300));
    assert_eq!(objects.get("a/none", 0).await, Err(Error::Missing("a/none".into())));
    assert_eq!(objects.get_range("a/none", 0..1).await, Err(Error::Missing("a/none".into())));

    let names = Vec::from_iter((0..many).map(|number| format!("a/b/{number:05}-x")));
    for name in names.iter().rev().cloned().chain(["a/bb/other".to_owned()]) {
        objects.put(name, vec!["xy".into()]).await.unwrap();
    }
    let listed = objects.list_all("a/b", "").await.unwrap();
    assert!(listed.iter().map(|one| &one.name).eq(&names) && listed.iter().all(|one| one.bytes == 2));
    // The name to begin after need not be that of an object.
    let some = objects.list("a/b", "a/b/00003", 2).await.unwrap();
    assert!(some.iter().map(|one| &one.name).eq(&names[3..5]));
    assert_eq!(objects.list("a", "", many + 10).await.unwrap().len(), many + 2);
    assert_eq!(objects.list("none", "", 1).await, Ok(Vec::new()));
    assert!(objects.folders().await.unwrap().contains(&"a".to_owned()));

    for some in names.chunks(100) {
        objects.delete([some, &["a/none".to_owned()]].concat()).await.unwrap();
    }
    assert_eq!(objects.list_all("a", "").await.unwrap().len(), 2);
    objects.delete(vec!["a/large".into(), "a/bb/other".into()]).await.unwrap();
}

fn on_real_store(address: Address, key_file: &str, sizes: (usize, usize)) {
    let key_file = key_file.into();
    ringlog_reactor::run(CoreConfig::default(), async move {
        suite(&Objects::open(&address, key_file), sizes).await
    })
    .unwrap();
}

#[test]
fn the_simulated_store_does_what_ringlog_assumes() {
    run(None, async |_, objects| suite(&objects, (1000, PAGE_NAMES + 100)).await);
}

#[test]
fn a_directory_does_what_ringlog_assumes() {
    let directory = tempfile::tempdir().unwrap();
    on_real_store(Address::new(directory.path().to_str().unwrap(), "", "").unwrap(), "", (1 << 20, 12));
}

#[test]
#[ignore = "scripts/faults/remote-loop starts a server for it"]
fn s3_does_what_ringlog_assumes() {
    let [url, endpoint, keys] =
        ["URL", "ENDPOINT", "KEYS"].map(|name| std::env::var(format!("RINGLOG_TEST_S3_{name}")).unwrap());
    on_real_store(Address::new(&url, &endpoint, "").unwrap(), &keys, (MAX_PACK_BYTES, PAGE_NAMES + 100));
}

#[test]
fn a_call_that_never_returns_fails_at_its_deadline() {
    run(None, async |bucket, objects| {
        bucket.set_behaviour(Behaviour::Hanging);
        let put = timeout(CALL_WITHIN + Duration::from_secs(1), objects.put("a".into(), Vec::new())).await;
        assert!(put.unwrap().unwrap_err().to_string().contains("has not answered"));
        assert_eq!((objects.usage().calls[0], objects.usage().failures), (1, 1));
    });
}

#[test]
fn a_copy_of_a_cluster_stops_at_a_point_that_it_has_not_made() {
    run_and_find(&["old-copy-uploads"], async |_, objects| {
        let home = homes::create(&objects, "one", &[]).await.unwrap();
        let check = async |announced| homes::check_own(&objects, home, || Ok(announced)).await;
        check((0, 0)).await.unwrap();
        Point::default()
            .write(&objects, PointName { home, number: 2, time_ms: 50, is_exact: true })
            .await
            .unwrap();
        for (announced, is_own) in [((2, 50), true), ((3, 60), true), ((1, 40), false), ((2, 51), false)] {
            assert_eq!(
                check(announced).await.map_err(|error| matches!(error, Error::Taken(_))),
                is_own.then_some(()).ok_or(true)
            );
        }
        homes::end(&objects, home, 1).await.unwrap();
        assert!(check((3, 60)).await.unwrap_err().to_string().contains("was restored from it"));
        let elsewhere = homes::check_own(&objects, home + 1, || Ok((0, 0))).await;
        assert!(elsewhere.unwrap_err().to_string().contains("check the endpoint, or the mount"));
    });
}
