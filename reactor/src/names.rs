//! Looks up the addresses of host names.
//!
//! getaddrinfo(3) blocks, for half a minute if no name server answers. So it runs on a thread of its own.
//!
//! Invariant: at most one thread looks for each name, however many callers wait and give up. Tested by
//! `callers_share_the_thread_that_looks_for_a_name`.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Mutex, PoisonError};

use crate::{boxed, core, oneshot, threads};

type Found = Result<Vec<IpAddr>, (io::ErrorKind, String)>;

/// The callers that wait for each name.
static WAITING: Mutex<BTreeMap<String, Vec<oneshot::Sender<Found>>>> = Mutex::new(BTreeMap::new());

/// Returns the addresses of a host. In a simulation, returns the addresses from `SimNet::set_name`.
///
/// # Errors
/// If the name is not known, or no name server answers.
#[boxed]
pub async fn look_up(host: &str) -> io::Result<Vec<IpAddr>> {
    if let Ok(address) = host.parse() {
        return Ok(vec![address]);
    }
    let simulated = core::try_with(|core| core.machine().map(|machine| machine.look_up(host)));
    if let Some(found) = simulated.flatten() {
        return found.map(|address| vec![address]).ok_or_else(|| io::Error::other("the name is not known"));
    }
    let found = ask(host)?.await.ok_or_else(|| io::Error::other("the thread has ended"))?;
    found.map_err(|(kind, why)| io::Error::new(kind, why))
}

/// Lets a thread look for the name, unless one does already.
fn ask(host: &str) -> io::Result<oneshot::Receiver<Found>> {
    let (sender, receiver) = oneshot::channel();
    let mut waiting = WAITING.lock().unwrap_or_else(PoisonError::into_inner);
    let is_sought = waiting.contains_key(host);
    let callers = waiting.entry(host.to_owned()).or_default();
    callers.retain(|caller| !caller.is_closed());
    callers.push(sender);
    if !is_sought {
        let name = host.to_owned();
        if let Err(error) = threads::start("ringlog-names", move || find(&name)) {
            waiting.remove(host);
            return Err(error);
        }
    }
    Ok(receiver)
}

fn find(name: &str) {
    let found: Found = match (name, 0).to_socket_addrs() {
        Ok(addresses) => Ok(addresses.map(|address| address.ip()).collect()),
        Err(error) => Err((error.kind(), error.to_string())),
    };
    let callers = WAITING.lock().unwrap_or_else(PoisonError::into_inner).remove(name);
    for caller in callers.expect("one thread looks for each name") {
        // A caller that has given up does not receive it.
        caller.send(found.clone());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn callers_share_the_thread_that_looks_for_a_name() {
        // A name with a zero byte fails at once, without a name server.
        const NAME: &str = "no\0name";
        // The test has the role of the thread. Its first caller has given up.
        WAITING.lock().unwrap().insert(NAME.to_owned(), vec![oneshot::channel().0]);
        drop(ask(NAME).unwrap());
        let mut callers = [ask(NAME).unwrap(), ask(NAME).unwrap()];
        std::thread::sleep(Duration::from_millis(50));
        assert!(callers[0].try_recv().is_none(), "no other thread answers");
        find(NAME);
        assert!(callers.iter_mut().all(|caller| matches!(caller.try_recv(), Some(Err(_)))));
    }
}
