//! A blocking socket to a broker.

use std::net::{SocketAddr, TcpStream};

use super::SILENCE;
use crate::failure::Failure;

pub(super) fn connect(address: SocketAddr) -> Result<TcpStream, Failure> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(SILENCE))?;
    stream.set_write_timeout(Some(SILENCE))?;
    Ok(stream)
}
