//! A list of topics lacks those that the user may not describe.

use super::*;

async fn ask_whether_it_may_stop(secured: &Secured) {
    secured.admin.admin().create_topic("other").partitions(2).send().await.unwrap();
    let alice = client_of("alice").connect([secured.node.address.to_string()]).await.unwrap().admin();
    let describe = |resource| (Operation::Describe, resource);
    secured.allow(&[describe(CLUSTER), describe(ORDERS)]).await;
    let plan = alice.restart_plan().await.unwrap();
    assert!(!plan[0].may_stop() && plan[0].hidden >= 2, "{plan:?}");
    // The wildcard does not cover the audit topic.
    secured.allow(&[describe(CLUSTER), describe(Resource::topic("*"))]).await;
    assert_eq!(alice.topics().await.unwrap().len() + 1, secured.admin.admin().topics().await.unwrap().len());
    assert!(alice.restart_plan().await.unwrap()[0].may_stop());
}

#[test]
fn a_node_must_not_stop_if_its_topics_are_hidden() {
    run(&[], ask_whether_it_may_stop);
}
