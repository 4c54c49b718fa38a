//! Calls that cannot succeed name their cause.

use super::*;

#[track_caller]
fn assert_says<T: std::fmt::Debug>(result: Result<T, impl std::fmt::Display>, begin: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.starts_with(begin), "{message}");
}

#[test]
fn what_no_broker_can_accept_is_refused_by_the_client() {
    run(1, &[], async |Shop { client, .. }| {
        let long = "x".repeat(100_000);
        let group = |name: &str| client.consumer_group(name).topics([ORDERS]);
        assert_says(group("").build().await, "the client refused: the name of a group must not be empty");
        assert_says(
            client.admin().group(&long).await,
            "the client refused: the name of a group has 100000 bytes",
        );
        assert_says(group("g").instance_id("").build().await, "the client refused: an instance id must not");
        assert_says(client.transaction("").build().await, "the client refused: a transactional id must not");
        assert_says(client.transaction(&long).build().await, "the client refused: a transactional id has");
        let too_large = client.admin().create_topic("t").config("retention.ms", long.repeat(100));
        assert_says(too_large.send().await, "the client refused: a CreateTopic body of");
        assert_says(
            client.producer(ORDERS).delivery_timeout(Duration::ZERO).build().await,
            "delivery_timeout",
        );
        assert_says(client.producer("a b").build().await, "there is no topic `a b`: a topic name has only");
        assert_says(client.admin().group("g").await, "the broker refused: there is no such group");
        let mut member = group("g").build().await.unwrap();
        assert_says(member.seek(ORDERS, 0, Position::Offset(-1)).await, "the client refused: the offset -1");
    });
}
