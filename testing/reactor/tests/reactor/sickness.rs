//! Faults of simulated machines and links that still work a little.

use std::cell::{Cell, RefCell};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_reactor::fs::{self, File, OpenOptions, Sync};
use ringlog_reactor::net::{Listener, TcpStream};
use ringlog_reactor::{now, sleep, spawn};
use ringlog_reactor_sim::{Bottleneck, DiskHang, Host, MAIN_IP, SimDisk, SimNet, Simulation};

const SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)), 7171);
const SECOND: Duration = Duration::from_secs(1);

/// Runs `main` for several seeds, with a second machine that has no process yet.
fn beside_host(main: impl AsyncFn(Host, SimNet)) {
    for seed in 0..10 {
        let simulation = Simulation::new(seed);
        let host = simulation.host("server", SERVER.ip(), SimDisk::new(seed));
        simulation.run(main(host, simulation.network()));
    }
}

async fn create(path: &str) -> File {
    File::open(path, &OpenOptions::new().read(true).write(true).create(true)).await.expect("open")
}

/// Reads and writes a file every 100 ms, in two tasks. Returns the numbers of reads and of writes with fsync.
fn use_disk(host: &Host) -> Rc<(Cell<u32>, Cell<u32>)> {
    let counts = Rc::new((Cell::new(0), Cell::new(0)));
    let (reading, writing) = (Rc::clone(&counts), Rc::clone(&counts));
    host.start(async move || {
        let file = create("/file").await;
        let _reader = spawn(async move {
            loop {
                fs::read("/file").await.expect("read");
                reading.0.set(reading.0.get() + 1);
                sleep(SECOND / 10).await;
            }
        });
        loop {
            file.write_at(vec![Bytes::from_static(b"x")], 0, Sync::Data).await.expect("write");
            writing.1.set(writing.1.get() + 1);
            sleep(SECOND / 10).await;
        }
    });
    counts
}

/// The reads and writes that end within this time.
async fn ended_within(counts: &(Cell<u32>, Cell<u32>), time: Duration) -> (u32, u32) {
    counts.0.set(0);
    counts.1.set(0);
    sleep(time).await;
    (counts.0.take(), counts.1.take())
}

#[test]
fn operations_of_a_hung_disk_end_when_it_is_released() {
    beside_host(async |host, _| {
        let counts = use_disk(&host);
        sleep(SECOND).await;
        for (hang, reads) in [(DiskHang::All, 0), (DiskHang::Writes, 100)] {
            host.hang_disk(hang);
            assert_eq!(ended_within(&counts, 10 * SECOND).await, (reads, 0), "{hang:?}");
            host.release_disk();
            assert_eq!(ended_within(&counts, SECOND).await, (10, 10), "after {hang:?}");
        }
    });
}

#[test]
fn a_process_can_be_killed_while_its_disk_hangs() {
    beside_host(async |host, _| {
        host.hang_disk(DiskHang::All);
        use_disk(&host);
        sleep(SECOND).await;
        host.kill();
        let counts = use_disk(&host);
        assert_eq!(ended_within(&counts, SECOND).await, (0, 0));
        host.release_disk();
        assert_eq!(ended_within(&counts, SECOND).await, (10, 10));
    });
}

#[test]
fn a_slow_disk_delays_only_syncs() {
    beside_host(async |host, _| {
        host.slow_disk(SECOND);
        let counts = use_disk(&host);
        assert_eq!(ended_within(&counts, 11 * SECOND).await, (110, 10));
    });
}

#[test]
fn a_starved_process_runs_only_in_its_slices() {
    beside_host(async |host, _| {
        let (begun, ticks) = (now(), Rc::new(RefCell::new(Vec::new())));
        let seen = Rc::clone(&ticks);
        host.starve(SECOND / 4, SECOND);
        host.start(async move || {
            loop {
                seen.borrow_mut().push((now() - begun).as_millis() / 10);
                sleep(SECOND / 10).await;
            }
        });
        sleep(3 * SECOND).await;
        host.stop_starving();
        sleep(SECOND / 20).await;
        assert_eq!(*ticks.borrow(), [100, 110, 120, 225, 235, 245, 300]);
    });
}

#[test]
fn files_of_a_removed_folder_stay_open_and_do_not_come_back() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        fs::create_dir_all("/data/inner").await.expect("make");
        let file = create("/data/inner/file").await;
        assert!(simulation.disk().remove_all("/data"));
        file.write_at(vec![Bytes::from_static(b"x")], 0, Sync::Data).await.expect("write");
        assert!(!fs::exists("/data").await.expect("look"));
    });
    simulation.crash();
    assert_eq!(simulation.disk().files(), []);
    assert!(!simulation.disk().remove_all("/data"));
}

#[test]
fn without_inodes_files_grow_and_none_is_made() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let file = create("/file").await;
        simulation.disk().set_no_inodes(true);
        file.write_at(vec![Bytes::from_static(b"x")], 0, Sync::Data).await.expect("write");
        let refused = fs::create_dir_all("/folder").await.expect_err("there is no inode");
        assert_eq!(refused.kind(), std::io::ErrorKind::StorageFull);
    });
}

/// Starts a server, and returns the number of bytes that it has received on all connections.
async fn count_bytes(host: &Host) -> Rc<Cell<usize>> {
    let received = Rc::new(Cell::new(0));
    let all = Rc::clone(&received);
    host.start(async move || {
        let listener = Listener::bind(SERVER).expect("bind");
        loop {
            let ((stream, _), all) = (listener.accept().await.expect("accept"), Rc::clone(&all));
            let count = async move {
                while let Ok(Some(bytes)) = stream.recv().await {
                    all.set(all.get() + bytes.len());
                }
            };
            spawn(count).detach();
        }
    });
    sleep(SECOND).await;
    received
}

async fn send_all(sends: &[usize]) -> TcpStream {
    let stream = TcpStream::connect(SERVER).await.expect("connect");
    for bytes in sends {
        stream.send(vec![Bytes::from(vec![0; *bytes])]).await.expect("send");
    }
    stream
}

#[test]
fn a_connection_stands_still_from_its_first_large_packet_on() {
    beside_host(async |host, network| {
        let received = count_bytes(&host).await;
        network.set_bottleneck(MAIN_IP, SERVER.ip(), Some(Bottleneck::LargestPacket(1400)));
        let _streams = [send_all(&[1400, 1401, 10]).await, send_all(&[5]).await];
        network.cut(MAIN_IP, SERVER.ip());
        network.heal();
        sleep(10 * SECOND).await;
        assert_eq!(received.get(), 1405);
        network.set_bottleneck(MAIN_IP, SERVER.ip(), None);
        sleep(SECOND).await;
        assert_eq!(received.get(), 2816);
    });
}

#[test]
fn a_slow_link_carries_its_rate_until_it_is_fast_again() {
    beside_host(async |host, network| {
        let received = count_bytes(&host).await;
        let rate = Bottleneck::BytesPerSecond(10_000.try_into().expect("not zero"));
        network.set_bottleneck(MAIN_IP, SERVER.ip(), Some(rate));
        let _stream = send_all(&[100_000, 100_000]).await;
        sleep(3 * SECOND).await;
        assert!((28_000..=30_000).contains(&received.get()), "{received:?}");
        network.set_bottleneck(MAIN_IP, SERVER.ip(), None);
        sleep(SECOND).await;
        assert_eq!(received.get(), 200_000);
    });
}
