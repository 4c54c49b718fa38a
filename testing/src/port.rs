//! A port that stays reserved for one broker, also while that broker does not run.

use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// A socket that is bound and does not listen. The kernel chooses its port for no other socket, and refuses
/// connections to it. A broker can still listen there, because both sockets have `SO_REUSEADDR` (socket(7)).
#[derive(Debug)]
pub(crate) struct Port {
    _socket: Socket,
    pub address: SocketAddr,
}

impl Port {
    pub fn reserve() -> Port {
        let bind = || {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
            socket.set_reuse_address(true)?;
            socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
            let address = socket.local_addr()?.as_socket().expect("the socket has an IP address");
            std::io::Result::Ok(Port { _socket: socket, address })
        };
        bind().unwrap_or_else(|error| panic!("cannot get a port for the test broker: {error}"))
    }
}
