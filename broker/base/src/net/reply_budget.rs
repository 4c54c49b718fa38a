//! The shard's memory for long replies that wait to be sent. A `MetadataReply` can be as long as the longest
//! frame.
//!
//! Invariants:
//! - The long replies of a shard take at most [`REPLY_BYTES`], even if many clients ask and do not read.
//! - While a reply waits for memory, clients that read more slowly than `SLOWEST_BYTES_PER_SECOND` are
//!   disconnected. So they do not hold up other clients.

use std::cell::Cell;
use std::rc::Rc;

use ringlog_reactor::marks::reached;
use ringlog_reactor::{Notify, timeout};

use crate::limits::{REPLY_BYTES, SLOW_CLIENT_CHECK_EVERY};
use crate::net::holder::{Deadlines, Holder};

/// The shard's memory for long replies that wait to be sent.
#[derive(Default)]
pub struct ReplyBudget {
    taken: Cell<usize>,
    most_taken: Cell<usize>,
    returned: Notify,
    deadlines: Deadlines,
}

impl ReplyBudget {
    /// The most memory in use since the last call, in bytes.
    pub fn most_taken(&self) -> usize {
        self.most_taken.replace(self.taken.get())
    }

    fn free(&self) -> usize {
        REPLY_BYTES - self.taken.get()
    }

    /// Returns memory for a reply of at most `bytes`, if it is available.
    pub fn try_take(
        self: &Rc<Self>,
        bytes: usize,
        holder: &Rc<impl Holder + 'static>,
    ) -> Option<ReplyPermit> {
        let bytes = bytes.min(REPLY_BYTES);
        if bytes > self.free() {
            return None;
        }
        self.taken.set(self.taken.get() + bytes);
        self.most_taken.set(self.most_taken.get().max(self.taken.get()));
        let number = self.deadlines.add(bytes, Rc::downgrade(holder) as _);
        Some(ReplyPermit { budget: self.clone(), bytes, number })
    }

    /// Waits for memory for a reply of at most `bytes`.
    pub async fn take(self: &Rc<Self>, bytes: usize, holder: &Rc<impl Holder + 'static>) -> ReplyPermit {
        loop {
            let returned = self.returned.notified();
            if let Some(permit) = self.try_take(bytes, holder) {
                return permit;
            }
            reached("long reply waits for memory");
            self.deadlines.take_late().for_each(|holder| holder.disconnect());
            let _ = timeout(SLOW_CLIENT_CHECK_EVERY, returned).await;
        }
    }
}

/// The memory of one reply; dropping it frees the memory.
pub struct ReplyPermit {
    budget: Rc<ReplyBudget>,
    bytes: usize,
    number: u64,
}

impl ReplyPermit {
    /// Frees the memory above `bytes`, when the size of the reply is known.
    pub fn shrink(&mut self, bytes: usize) {
        let more = self.bytes.saturating_sub(bytes);
        self.bytes -= more;
        self.budget.taken.set(self.budget.taken.get() - more);
    }
}

impl Drop for ReplyPermit {
    fn drop(&mut self) {
        self.budget.deadlines.remove(self.number);
        assert!(self.bytes <= self.budget.taken.get(), "memory is returned once");
        self.budget.taken.set(self.budget.taken.get() - self.bytes);
        self.budget.returned.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use ringlog_reactor::{now, spawn};
    use ringlog_reactor_sim::Simulation;

    use super::*;
    use crate::net::outbox::Outbox;

    const REPLY: usize = 1 << 20;

    #[test]
    fn replies_that_are_not_read_take_a_bounded_part_and_a_reader_is_served_in_a_moment() {
        Simulation::new(1).run(async {
            let budget = Rc::new(ReplyBudget::default());
            let silent: Vec<_> = (0..2_000).map(|_| Rc::new(Outbox::default())).collect();
            let mut held = 0;
            for outbox in &silent {
                if let Some(permit) = budget.try_take(2 * REPLY, outbox) {
                    outbox.push_long(Bytes::from(vec![0; REPLY]), permit);
                    held += REPLY;
                }
            }
            assert_eq!(held, REPLY_BYTES - REPLY, "what a reply does not need goes back");
            let begun = now();
            let reader = Rc::new(Outbox::default());
            let permit = budget.take(2 * REPLY, &reader).await;
            let waited = now() - begun;
            assert!(waited > Duration::ZERO && waited < Duration::from_secs(5), "{waited:?}");
            assert!(silent.iter().any(|outbox| outbox.is_closed()));
            drop(permit);
            drop(silent);
            assert_eq!(budget.free(), REPLY_BYTES);
        });
    }

    #[test]
    fn memory_goes_back_when_the_reply_has_left_or_the_client_has() {
        Simulation::new(1).run(async {
            let budget = Rc::new(ReplyBudget::default());
            let outbox = Rc::new(Outbox::default());
            outbox.push_small(|to| to.extend_from_slice(b"before"));
            for _ in 0..2 {
                let permit = budget.take(REPLY, &outbox).await;
                outbox.push_long(Bytes::from(vec![0; REPLY]), permit);
            }
            let mut pieces = Vec::new();
            let mut sent = 0;
            while sent < 6 + REPLY {
                assert_eq!(budget.free(), REPLY_BYTES - 2 * REPLY, "after {sent} bytes");
                assert!(outbox.take(&mut pieces).await);
                let bytes = pieces.drain(..).map(|piece| piece.len()).sum::<usize>();
                outbox.sent(bytes);
                sent += bytes;
            }
            assert_eq!(budget.free(), REPLY_BYTES - REPLY);
            outbox.close();
            assert_eq!(budget.free(), REPLY_BYTES);
            let waiting = budget.clone();
            let all = budget.take(REPLY_BYTES, &outbox).await;
            let next = spawn(async move { waiting.take(REPLY, &Rc::new(Outbox::default())).await });
            ringlog_reactor::yield_now().await;
            assert!(!next.is_finished());
            drop(all);
            drop(next.await);
        });
    }
}
