//! What a command says while a broker waits for its cluster.

use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::thread;

use super::cluster::{free_addresses, serve};
use super::helpers::{Running, folder, patiently, ringlog, run};

#[test]
fn a_command_names_the_broker_that_waits_for_its_cluster() {
    let (data, nodes, clients) = (folder(), free_addresses(3), free_addresses(3));
    let waiting = &clients[1];
    let _broker = Running::spawn(&mut serve(data.path(), "2", &nodes.join(","), waiting));
    patiently(|wait| TcpStream::connect(waiting).inspect_err(|_| thread::sleep(wait)).ok()).unwrap();
    let status = ["cluster", "status", "--broker", &clients.join(",")];
    let mut patient = Running::spawn(ringlog().args(status).args(["--connect-timeout", "20s"]));

    let ended = run(ringlog().args(status)).code(1);
    for part in [&format!("the broker at {waiting} "), "waits for its cluster", "start the other nodes"] {
        assert!(ended.last_words().contains(part), "{}", ended.stderr);
    }

    let said = BufReader::new(patient.child.stderr.take().unwrap()).lines().nth(1).unwrap().unwrap();
    assert!(
        said.contains(&format!("{waiting} starts, or waits for its cluster; this command waits")),
        "{said}"
    );
}
