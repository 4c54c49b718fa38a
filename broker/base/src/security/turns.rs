//! The turns of a core's clients at the threads that compute signatures and check passwords.
//!
//! Machines take turns, so a flood from one of them delays the authentication of another by one computation.
//! Within a machine, the oldest and the newest client alternate. In the order of arrival alone, each client
//! of a long queue would be served just when it has given up.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::IpAddr;
use std::rc::Rc;

use ringlog_reactor::Notify;
use ringlog_security::sasl::SaslError;

use super::by_machine::{ByMachine, Ticket};
use super::secrets::WORKERS;
use crate::limits::HANDSHAKE_WORKERS;

/// Why an authentication is not decided if [`Turns::run`] fails.
pub(super) const NO_WORKER: SaslError = SaslError("the broker could not check it");
/// The most turns at a time: two for each worker, so that it need not wait for the core between them.
const AT_A_TIME: usize = 2 * HANDSHAKE_WORKERS;

/// The turns of a core's clients at the workers.
#[derive(Default)]
pub struct Turns {
    running: Cell<usize>,
    waiting: RefCell<ByMachine<Rc<Notify>>>,
    /// The machine that had the last turn.
    last: Cell<Option<IpAddr>>,
    /// In this round over the machines, the newest clients have their turn.
    takes_newest: Cell<bool>,
}

/// A client that has its turn, or waits for it with a ticket.
pub struct Turn<'a>(&'a Turns, Option<Ticket>);

impl Turns {
    /// Waits until it is the turn of a client at this address.
    pub async fn take(&self, address: IpAddr) -> Turn<'_> {
        if self.running.get() < AT_A_TIME {
            self.running.set(self.running.get() + 1);
            return Turn(self, None);
        }
        let called = Rc::new(Notify::new());
        let turn = Turn(self, Some(self.waiting.borrow_mut().add(address, Rc::clone(&called))));
        called.notified().await;
        turn
    }

    /// Computes for a client at this address, in its turn.
    ///
    /// # Errors
    /// If the workers cannot do it.
    pub async fn run<T: Send + 'static>(
        &self,
        address: IpAddr,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let _turn = self.take(address).await;
        WORKERS.run(work).await
    }

    fn next(&self) -> Option<Rc<Notify>> {
        let mut waiting = self.waiting.borrow_mut();
        let (machine, called) =
            waiting.take_after(self.last.get(), self.takes_newest.get()).or_else(|| {
                self.takes_newest.set(!self.takes_newest.get());
                waiting.take_after(None, self.takes_newest.get())
            })?;
        self.last.set(Some(machine));
        Some(called)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let Turn(turns, ticket) = *self;
        if ticket.is_some_and(|ticket| turns.waiting.borrow_mut().remove(ticket).is_some()) {
            return;
        }
        match turns.next() {
            Some(called) => called.notify_all(),
            None => turns.running.set(turns.running.get() - 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringlog_reactor::{sleep, spawn};
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn machines_take_turns_and_a_client_that_leaves_takes_none() {
        Simulation::new(1).run(async {
            let (turns, order) = (Rc::new(Turns::default()), Rc::new(RefCell::new(String::new())));
            let mut held = Vec::new();
            for _ in 0..AT_A_TIME {
                held.push(turns.take([9; 4].into()).await);
            }
            let mut clients = Vec::new();
            for name in "abcdxy?".chars() {
                let (turns, order) = (Rc::clone(&turns), Rc::clone(&order));
                clients.push(spawn(async move {
                    let _turn = turns.take([1 + u8::from(name > 'd'); 4].into()).await;
                    order.borrow_mut().push(name);
                }));
                sleep(Duration::from_millis(1)).await;
            }
            drop(clients.pop());
            sleep(Duration::from_millis(1)).await;
            assert_eq!(*order.borrow(), "");
            drop(held.pop());
            sleep(Duration::from_millis(1)).await;
            assert_eq!((&**order.borrow(), turns.running.get()), ("axdybc", AT_A_TIME - 1));
        });
    }
}
