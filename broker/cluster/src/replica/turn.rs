//! Keeps the turns of a task short. A core has one thread, so all other tasks wait for the end of a turn,
//! including the heartbeats for other nodes.

use ringlog_reactor::yield_now;

/// The length of the present turn of a task.
#[derive(Default)]
pub struct Turn {
    steps: u32,
}

impl Turn {
    /// The steps of one turn: about a tenth of a millisecond.
    pub const STEPS: u32 = 100;

    /// Call this after each step of a long loop. After [`Turn::STEPS`] steps, it lets other tasks run.
    pub async fn step(&mut self) {
        self.steps += 1;
        if self.steps == Turn::STEPS {
            self.steps = 0;
            yield_now().await;
        }
    }
}
