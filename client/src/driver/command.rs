//! Commands from the application to the driver, from any thread.
//!
//! Commands go through a bounded queue; a sender waits while it is full. The doorbell only says which
//! endpoint's shared state has changed. Its queue needs no limit of its own, because the number of endpoints
//! is limited.
//!
//! A command that opens a producer or consumer has the `CommandSender` of the new endpoint in it. So the
//! driver runs at least until the reply is received. If the `build` was cancelled, dropping the endpoint
//! rings the doorbell.
//!
//! The crate that awaits a future compiles it. So each public function that sends a command awaits a private
//! one with `#[boxed_lazily(Send + Sync)]`, and a release compiles the command and its work once.
//!
//! After fork(2), the child has no driver. So it does not wait for replies, and all its endpoints are closed.

use std::fmt;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::doorbell::{Doorbell, EndpointId, Shared};
use super::engine::{Engine, Opened};
use super::pool::Pool;
use super::runtime::EventLoop;
use crate::block_on;
use crate::error::ConnectError;
use crate::limits;
use crate::platform::{mailbox, oneshot, process_id};

/// The sender of the reply to one command. The receiver may have been dropped.
type ReplyTo<T, E> = oneshot::Sender<Result<T, E>>;

/// A closure that creates a task of the driver. A closure is compiled only into the programs that send it.
pub(crate) struct Command(pub Box<dyn FnOnce(Arc<Engine>) -> BoxFuture<'static, ()> + Send + Sync>);

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Command")
    }
}

/// The driver's end of the command queue and the doorbell.
#[derive(Debug)]
pub(crate) struct CommandReceiver {
    pub queue: mailbox::Receiver<Command>,
    pub doorbell: Arc<Doorbell>,
}

impl Drop for CommandReceiver {
    fn drop(&mut self) {
        self.doorbell.remove();
    }
}

/// The application's end of the command queue and the doorbell.
#[derive(Clone, Debug)]
pub(crate) struct CommandSender {
    queue: mailbox::Sender<Command>,
    doorbell: Arc<Doorbell>,
    /// The id of the process that has the driver.
    process: u32,
    /// With this, the application's threads can run the driver.
    pub event_loop: Option<Arc<EventLoop>>,
}

impl CommandSender {
    pub fn new() -> (Self, CommandReceiver) {
        let (queue, receiver) = mailbox::channel(limits::COMMAND_QUEUE);
        let doorbell = Arc::new(Doorbell::default());
        let sender = Self { queue, doorbell: Arc::clone(&doorbell), process: process_id(), event_loop: None };
        (sender, CommandReceiver { queue: receiver, doorbell })
    }

    fn has_driver(&self) -> bool {
        self.process == process_id()
    }

    /// Sends a command. Returns false if the driver has ended.
    async fn send(&self, command: Command) -> bool {
        if !self.has_driver() {
            return false;
        }
        self.remember();
        self.queue.send(command).await.is_ok()
    }

    /// Runs `work` as a task of the driver, and waits for the reply that it sends. The error is
    /// `ConnectError::Closed` if the driver has ended.
    pub async fn request<T, E, F>(
        &self,
        work: impl FnOnce(Arc<Engine>, ReplyTo<T, E>) -> F + Send + Sync + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<ConnectError> + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let (reply, answer) = oneshot::channel();
        let is_sent = self.send(Command(Box::new(|engine| Box::pin(work(engine, reply))))).await;
        let answer = if is_sent { answer.await } else { None };
        answer.unwrap_or_else(|| Err(ConnectError::Closed.into()))
    }

    /// As `request`, for work that needs only the connections. The task continues if this future is dropped.
    pub async fn call<T, E, F>(
        &self,
        work: impl FnOnce(Arc<Pool>) -> F + Send + Sync + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<ConnectError> + Send + 'static,
        F: Future<Output = Result<T, E>> + Send + 'static,
    {
        self.request(|engine, reply| async move { reply.send(work(Arc::clone(&engine.pool)).await) }).await
    }

    /// The application's end of a new producer or consumer. The task that opens it must call this, so that a
    /// reply that is dropped closes it.
    pub fn into_endpoint<S: Shared>(self, (id, shared): Opened<S>) -> Endpoint<S> {
        Endpoint { id, commands: self, shared }
    }

    /// Asks the driver to check an endpoint's shared state. False: the driver has ended.
    pub fn ring(&self, id: EndpointId) -> bool {
        self.has_driver() && self.doorbell.ring(id)
    }

    /// As `ring`, and this thread does the driver's work if it can.
    pub fn ring_and_run(&self, id: EndpointId) -> bool {
        let Some(event_loop) = &self.event_loop else { return self.ring(id) };
        self.has_driver() && event_loop.run_at_once(|| self.doorbell.ring(id))
    }

    /// Notes that the next `block_on` of this thread probably waits for this client.
    pub fn remember(&self) {
        self.event_loop.iter().for_each(block_on::remember);
    }
}

/// The application's end of a producer or consumer. Dropping it ends that producer or consumer.
#[derive(Debug)]
pub(crate) struct Endpoint<S: Shared> {
    pub id: EndpointId,
    pub commands: CommandSender,
    pub shared: Arc<S>,
}

impl<S: Shared> Drop for Endpoint<S> {
    fn drop(&mut self) {
        if self.shared.release() {
            self.commands.ring(self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::block_on::block_on_timeout;

    #[test]
    fn a_child_process_does_not_wait_for_the_driver_of_its_parent() {
        let (mut sender, _receiver) = CommandSender::new();
        assert!(sender.ring(1));
        sender.process += 1;
        let asked = block_on_timeout(Duration::from_secs(5), sender.call(|_| async { Ok(()) }));
        assert!(matches!(asked, Some(Err(ConnectError::Closed))));
        assert!(!sender.ring(1));
    }
}
