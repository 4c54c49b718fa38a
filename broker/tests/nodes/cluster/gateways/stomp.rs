use super::*;

#[test]
fn an_ack_settles_one_message_or_all_up_to_it_and_a_nack_returns_them() {
    on_both(&[], async |nodes| {
        let (mut client, mut observer) = (nodes.stomp(1).await, nodes.amqp(2).await);
        for body in ["a", "b", "c", "d"] {
            client.send("/queue/jobs", body).await.unwrap();
        }
        let terms = [("destination", "/queue/jobs"), ("id", "s"), ("ack", "client"), ("prefetch-count", "3")];
        client.ask("SUBSCRIBE", &terms, "").await.unwrap();
        let mut ids = Vec::new();
        for _ in 0..3 {
            ids.push(client.message().await.unwrap().get("ack").unwrap().to_owned());
        }
        assert_eq!(observer.counts("jobs").await, Ok((1, 1)));
        client.ask("ACK", &[("message-id", &ids[1])], "").await.unwrap();
        client.ask("NACK", &[("id", &ids[2])], "").await.unwrap();
        let [last, again] = [client.message().await.unwrap(), client.message().await.unwrap()];
        assert_eq!(
            (&last.body[..], &again.body[..], again.get("redelivered")),
            (&b"d"[..], &b"c"[..], Some("true"))
        );
        assert!(client.ask("ACK", &[("id", "1-99")], "").await.unwrap_err().contains("has no message"));
        assert_eq!(observer.counts("jobs").await, Ok((2, 0)));
    });
}

#[test]
fn the_frames_of_a_transaction_wait_for_its_commit_within_a_limit() {
    on_each(&[1], &[], async |nodes| {
        let (mut client, sent) =
            (nodes.stomp(1).await, [("transaction", "t"), ("destination", "/topic/news")]);
        client.subscribe("/topic/news").await.unwrap();
        for end in ["ABORT", "COMMIT"] {
            client.ask("BEGIN", &sent[..1], "").await.unwrap();
            client.ask("SEND", &sent, end).await.unwrap();
            assert!(timeout(QUIET, client.message()).await.is_err());
            client.ask(end, &sent[..1], "").await.unwrap();
        }
        assert_eq!(client.message().await.unwrap().body, "COMMIT");
        client.ask("BEGIN", &sent[..1], "").await.unwrap();
        assert!(client.ask("SEND", &sent, &"x".repeat(1 << 20)).await.unwrap_err().contains("at most"));
    });
}

#[test]
fn a_commit_settles_its_messages_only_after_the_others_are_stored() {
    on_both(&[], async |nodes| {
        let (mut admin, transaction) = (nodes.amqp(1).await, ("transaction", "t"));
        let full = [("x-max-length", Value::long(0)), ("x-overflow", Value::text("reject-publish"))];
        admin.ask_all([declare("jobs", &[]), declare("full", &full), declare("results", &[])]).await;
        admin.fill("jobs", &["a", "b"]).await;
        for (results, left) in [("/amq/queue/typo", 2), ("/queue/full", 2), ("/queue/results", 0)] {
            let mut client = nodes.stomp(2).await;
            client.ask("SUBSCRIBE", &[("destination", "/queue/jobs"), ("ack", "client")], "").await.unwrap();
            let jobs = [client.message().await.unwrap(), client.message().await.unwrap()];
            client.ask("BEGIN", &[transaction], "").await.unwrap();
            for job in jobs.iter().rev() {
                client.ask("ACK", &[transaction, ("id", job.get("message-id").unwrap())], "").await.unwrap();
            }
            client.ask("SEND", &[transaction, ("destination", results)], "").await.unwrap();
            assert_eq!(client.ask("COMMIT", &[transaction], "").await.is_ok(), left == 0);
            drop(client);
            sleep(QUIET).await;
            assert_eq!(admin.counts("jobs").await, Ok((left, 0)));
        }
    });
}

#[test]
fn a_request_gets_its_reply_from_amqp_and_its_queues_end_with_the_connection() {
    on_both(&[], async |nodes| {
        let (mut client, mut server) = (nodes.stomp(1).await, nodes.amqp(2).await);
        client.subscribe("/exchange/amq.topic/a.*").await.unwrap();
        client
            .ask("SEND", &[("destination", "/queue/rpc"), ("reply-to", "/temp-queue/mine")], "question")
            .await
            .unwrap();
        let address =
            text(server.get("rpc").await.unwrap().unwrap().properties.get("amqp.reply-to").unwrap());
        server.fill(&address, &["answer"]).await;
        assert_eq!(client.message().await.unwrap().get("subscription"), Some("/temp-queue/mine"));
        assert_eq!(server.publish("amq.topic", "a.b", "news").await, Ok(true));
        assert_eq!(client.message().await.unwrap().get("destination"), Some("/exchange/amq.topic/a.b"));
        client.ask("DISCONNECT", &[], "").await.unwrap();
        assert_eq!(nodes.client().await.admin().queues().await.unwrap(), ["rpc"]);
    });
}
