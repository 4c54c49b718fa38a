//! Returns the memory of large frames and long replies to the system.
//!
//! The allocator keeps freed memory, so after a burst of large frames the process would stay large. Returning
//! the memory has a price: later large frames cause page faults, and cores that allocate at that moment have
//! to wait. So it is done once after a burst has ended, and not between the frames of a steady producer.

use std::time::Duration;

use ringlog_reactor::{boxed, memory, sleep};

use crate::limits::FREED_BYTES;
use crate::net::reassembly_budget::ReassemblyBudget;
use crate::net::reply_budget::ReplyBudget;

/// How long there must be little use before memory is returned.
const QUIET: Duration = Duration::from_secs(5);

/// Checks every `QUIET` whether the use of memory was above [`FREED_BYTES`] and is below it now. If so,
/// returns freed memory.
#[boxed]
pub async fn give_back_when_quiet(reassembly: &ReassemblyBudget, replies: &ReplyBudget) {
    let mut is_due = false;
    loop {
        sleep(QUIET).await;
        let is_busy = reassembly.most_taken() + replies.most_taken() > FREED_BYTES;
        if is_due && !is_busy {
            memory::give_back_freed_aside();
        }
        is_due = is_busy;
    }
}
