//! How a command waits for a broker that starts, or waits for its cluster.

use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::thread;

use super::cluster::{free_addresses, serve};
use super::helpers::{Broker, Running, folder, free_address, patiently, ringlog, run};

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

#[test]
fn a_command_tries_again_if_the_port_of_a_killed_broker_closes_its_connection() {
    let (data, dying) = (folder(), TcpListener::bind(free_address()).unwrap());
    let address = dying.local_addr().unwrap().to_string();
    let list = ["topic", "list", "--connect-timeout", "20s", "--broker", &address];
    let command = Running::spawn(ringlog().args(list));
    drop(dying.accept().unwrap());
    drop(dying);

    let _broker = Broker::start_again(data.path(), address.parse().unwrap());
    command.finish().ok();
}
