//! Accepts connections, and bounds those that are in their handshake.
//!
//! Invariant: if there are too many, the machine that has the most loses its oldest one. So connections that
//! send nothing keep out no client of their machine, and end no handshake of another.
//! Tested by `a_flood_from_one_machine_ends_no_login_of_another`.

use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::by_machine::ByMachine;
use ringlog_reactor::net::Listener;
use ringlog_reactor::{Task, sleep, spawn, yield_now};

/// Pause after a failed accept.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// The handshakes of some ports.
pub struct Handshakes {
    running: Rc<RefCell<ByMachine<Option<Task<()>>>>>,
    /// Returns how many handshakes may run now.
    most: Box<dyn Fn() -> usize>,
}

impl Handshakes {
    /// Allows at most as many handshakes at a time as `most` returns.
    pub fn new(most: impl Fn() -> usize + 'static) -> Handshakes {
        Handshakes { running: Rc::default(), most: Box::new(most) }
    }

    async fn begin(&self, address: IpAddr, handshake: impl Future<Output = ()> + 'static) {
        let is_full = || self.running.borrow().len() >= (self.most)();
        if is_full() {
            // Handshakes that wait for nothing end in their first turn.
            yield_now().await;
        }
        if is_full() {
            let oldest = self.running.borrow_mut().take_oldest_of_largest();
            drop(oldest);
        }
        let (ticket, running) = (self.running.borrow_mut().add(address, None), Rc::downgrade(&self.running));
        let task = spawn(async move {
            handshake.await;
            let own = running.upgrade().and_then(|running| running.borrow_mut().remove(ticket));
            own.flatten().into_iter().for_each(Task::detach);
        });
        *self.running.borrow_mut().get_mut(ticket).expect("the task has not run yet") = Some(task);
    }

    /// Accepts connections forever, and begins a handshake for each.
    pub async fn accept_each<F: Future<Output = ()> + 'static>(
        &self,
        listener: &Listener,
        mut handshake: impl FnMut(Stream) -> F,
    ) {
        let mut complained = false;
        loop {
            match listener.accept().await {
                Ok((socket, _)) => {
                    complained = false;
                    self.begin(socket.peer_addr().ip(), handshake(socket.into())).await;
                }
                // The listener skips connections that failed themselves. Other errors persist: descriptors or
                // memory are exhausted, or a firewall rule forbids it.
                Err(error) => {
                    if !complained {
                        tracing::warn!(
                            %error,
                            "cannot accept a connection; it is tried again (for `Too many open files`, raise that limit)"
                        );
                        complained = true;
                    }
                    sleep(ACCEPT_AGAIN_AFTER).await;
                }
            }
        }
    }
}

impl Drop for Handshakes {
    /// Handshakes that have begun still get their answer.
    fn drop(&mut self) {
        self.running.take().into_values().flatten().for_each(Task::detach);
    }
}
