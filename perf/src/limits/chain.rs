//! A replicated write with bare `io_uring`: a server writes each request to its disk while other servers do
//! the same, and replies when all have written it.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use ringlog_reactor::fs::{File, OpenOptions, Sync};
use ringlog_reactor::net::{Listener, TcpStream};
use ringlog_reactor::{CoreConfig, aligned, print_line, spawn};

use super::disk::{DiskProbe, PROBE_FILE_BYTES};
use super::echo::E_SIZE;
use crate::cpus::server_core;
use crate::failure::Failure;
use crate::process::Server;
use crate::wait::Wait;

const WRITE_BYTES: usize = 4096;

/// Starts a server that has this many followers. It is the last one of the returned servers.
pub fn start_chain(folder: &Path, followers: usize, wait: Wait) -> Result<Vec<Server>, Failure> {
    std::fs::create_dir_all(folder)?;
    let mut servers: Vec<Server> = Vec::new();
    for number in 0..=followers {
        let file = folder.join(number.to_string());
        DiskProbe::make(&file)?;
        let mut arguments = vec!["chain".into(), file.into_os_string(), "--wait".into()];
        arguments.push(wait.to_string().into());
        if number == followers {
            arguments.extend(servers.iter().map(|follower| follower.address.to_string().into()));
        }
        servers.push(Server::start(arguments.iter().map(AsRef::as_ref))?);
    }
    Ok(servers)
}

/// The main function of the process of a server in a chain. It runs until it is killed.
pub fn serve(file: PathBuf, followers: Vec<SocketAddr>, wait: Wait) -> Result<(), Failure> {
    let core = CoreConfig { wait: wait.policy(), ..server_core("chain") };
    ringlog_reactor::run(core, async move {
        let file = Rc::new(File::open(&file, &OpenOptions::new().write(true).direct(true)).await?);
        let position = Rc::new(Cell::new(0));
        let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0)))?;
        print_line!("{}", listener.local_addr());
        loop {
            let (stream, _) = listener.accept().await?;
            let mut following = Vec::new();
            for follower in &followers {
                following.push(TcpStream::connect(*follower).await?);
            }
            let (file, position) = (Rc::clone(&file), Rc::clone(&position));
            spawn(async move { drop(answer(stream, following, &file, &position).await) }).detach();
        }
    })?
}

async fn answer(
    stream: TcpStream,
    followers: Vec<TcpStream>,
    file: &File,
    position: &Cell<usize>,
) -> std::io::Result<()> {
    let (request, reply) = (Bytes::from(vec![3; E_SIZE.request]), Bytes::from(vec![7; E_SIZE.reply]));
    let mut block = aligned(WRITE_BYTES);
    block.resize(WRITE_BYTES, 0x5A);
    let block = block.freeze();
    while receive(&stream, E_SIZE.request).await? {
        for follower in &followers {
            follower.send(vec![request.clone()]).await?;
        }
        let at = position.replace((position.get() + WRITE_BYTES) % PROBE_FILE_BYTES);
        file.write_at(vec![block.clone()], at as u64, Sync::Data).await?;
        for follower in &followers {
            receive(follower, E_SIZE.reply).await?;
        }
        stream.send(vec![reply.clone()]).await?;
    }
    Ok(())
}

/// Receives this many bytes. False if the connection has ended. There is only one message at a time.
async fn receive(stream: &TcpStream, mut bytes: usize) -> std::io::Result<bool> {
    while bytes > 0 {
        let Some(received) = stream.recv().await? else { return Ok(false) };
        bytes -= received.len();
    }
    Ok(true)
}
