//! What this shard proposes to the metadata quorum.
//!
//! Up to [`PROPOSED_TOGETHER`] proposals go to shard 0 in one message, and the next message follows when that
//! one is answered. So a change of all partitions costs few commits, and a fence does not wait for them all.

use std::cell::RefCell;
use std::collections::VecDeque;

use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::limits::PROPOSED_TOGETHER;
use ringlog_reactor::{Notify, oneshot};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::packet::Decision;

/// Takes the decision about one proposal.
pub type Answer = Box<dyn FnOnce(Decision)>;

/// What this shard proposes to the metadata quorum.
#[derive(Default)]
pub struct Proposals {
    waiting: RefCell<VecDeque<(Command, Answer)>>,
    arrived: Notify,
}

impl Proposals {
    /// Proposes a command soon. If the node stops, there is no answer.
    pub fn add(&self, command: Command, answer: Answer) {
        self.waiting.borrow_mut().push_back((command, answer));
        self.arrived.notify_all();
    }

    /// Proposes a command, and waits for the decision.
    pub async fn propose(&self, command: Command) -> Decision {
        let (done, decided) = oneshot::channel();
        self.add(command, Box::new(move |decision| done.send(decision)));
        decided.await.unwrap_or(Decision::Unknown)
    }

    /// Sends the proposals, for as long as the node runs.
    pub async fn send(&self, cores: &Cores) {
        loop {
            let arrived = self.arrived.notified();
            let count = self.waiting.borrow().len().min(PROPOSED_TOGETHER);
            let (commands, answers): (Vec<_>, Vec<_>) = self.waiting.borrow_mut().drain(..count).unzip();
            if commands.is_empty() {
                arrived.await;
                continue;
            }
            let decisions = cores.propose(commands).await;
            answers.into_iter().zip(decisions).for_each(|(answer, decision)| answer(decision));
        }
    }
}
