//! A data directory from which a part is missing at a start.

use ringlog_reactor::fs;

use super::*;

async fn refusal() -> String {
    serve(config(), 2, |_| panic!("it must not start"), std::future::ready(())).await.unwrap_err().to_string()
}

#[test]
fn a_start_without_the_folder_of_a_topic_changes_nothing_until_an_operator_accepts_the_loss() {
    let simulation = Simulation::new(51);
    let disk = simulation.disk();
    simulation.run(async {
        let (node, mut client) = start_with_topic(2, Some(0), 2).await;
        let handle = open(&mut client, 0).await;
        append(&mut client, handle, batch_of(&["one"])).await;
        drop(client);
        node.stop().await;

        let topic = fs::read_dir("/data/topics").await.unwrap()[0].name.clone();
        let folder = Path::new("/data/topics").join(topic);
        fs::rename(&folder, "/elsewhere").await.unwrap();
        let before = disk.files();
        let refused = refusal().await;
        assert!(refused.contains(&*folder.to_string_lossy()) && refused.contains("accept-loss"), "{refused}");
        assert_eq!(disk.files(), before);

        fs::replace("/data/accept-loss", b"").await.unwrap();
        for _ in 0..2 {
            let node = SimNode::start(2).await;
            assert!(!fs::exists("/data/accept-loss").await.unwrap(), "it is for one start");
            let mut client = WireClient::connect(node.address, Some(0)).await;
            let handle = open(&mut client, 0).await;
            assert_eq!(refusal_of(&mut client, handle, batch_of(&["two"])).await, ErrorCode::Quarantined);
            drop(client);
            node.stop().await;
        }
    });
}

#[test]
fn metadata_that_cannot_be_read_now_is_not_called_damaged() {
    const EACCES: i32 = 13;
    let simulation = Simulation::new(52);
    let disk = simulation.disk();
    simulation.run(async {
        start_and_stop(2).await;
        for file in ["/data/metadata", "/data/cluster"] {
            let copy = format!("{file}.copy");
            disk.forbid(file, EACCES, false);
            disk.forbid(&copy, EACCES, false);
            let refused = refusal().await;
            assert!(refused.contains("Permission denied") && refused.contains(file), "{refused}");
            assert!(!refused.contains("damaged"), "{refused}");
            // One copy is enough.
            disk.allow(&copy);
            start_and_stop(2).await;
            disk.allow(file);
        }
        start_and_stop(2).await;
    });
}
