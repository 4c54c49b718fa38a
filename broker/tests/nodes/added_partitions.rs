//! Producers and consumers that run while their topic gets more partitions.

use std::collections::BTreeSet;

use ringlog_client::{Position, Record};

use super::*;

/// A time that is longer than clients need to notice a change.
const NOTICED_WITHIN: Duration = Duration::from_secs(12);

#[test]
fn running_clients_use_partitions_that_are_added() {
    Simulation::new(31).run(async {
        let node = SimNode::start(2).await;
        let client = node.client().await;
        client.admin().create_topic("orders").partitions(1).send().await.unwrap();
        let mut all = client.consumer("orders").from(Position::End).build().await.unwrap();
        let first = client.consumer("orders").partitions([0]).from(Position::Begin).build().await.unwrap();
        let producer = client.producer("orders").build().await.unwrap();
        producer.send(Record::new("before").key("a")).await.unwrap().await.unwrap();

        client.admin().add_partitions("orders", 4).await.unwrap();
        let other = client.producer("orders").build().await.unwrap();
        other.send(Record::new("early").partition(3)).await.unwrap().await.unwrap();
        sleep(NOTICED_WITHIN).await;
        assert_eq!((producer.partitions(), all.partitions()), (4, vec![0, 1, 2, 3]));
        assert_eq!(first.partitions(), [0], "it was to read only this one");

        let mut expected = BTreeSet::from([(0, "before".to_owned()), (3, "early".to_owned())]);
        for key in ["a", "b", "c", "d", "e", "f", "g"] {
            let record = Record::new(key).key(key);
            let partition = producer.partition_of(&record).unwrap();
            assert_eq!(producer.send(record).await.unwrap().await.unwrap().partition, partition);
            expected.insert((partition, key.to_owned()));
        }
        let mut found = BTreeSet::new();
        while let Ok(Some(record)) = timeout(Duration::from_secs(1), all.next()).await {
            let record = record.unwrap();
            found.insert((record.partition, value_of(&record)));
        }
        assert_eq!(found, expected);
        assert!(found.iter().map(|(partition, _)| partition).collect::<BTreeSet<_>>().len() > 2);
        node.stop().await;
    });
}
