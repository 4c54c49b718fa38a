//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! One core of Ringlog: an executor, an `io_uring`, files, sockets, timers and mailboxes.
//!
//! A *core* is one thread that owns one ring. Everything in this crate belongs to the core that made it and
//! stays on its thread; only [`mailbox`]es, [`net::SocketParts`], [`CoreThread`] and [`Workers`] cross
//! threads. The same API runs over three drivers, and the crates above never see which: the real ring or
//! epoll ([`run`], [`Backend`]), and a simulated machine with a virtual clock, disk and network
//! (the crate `ringlog-reactor-sim`).
//!
//! ```
//! use std::time::Duration;
//! use ringlog_reactor::{CoreConfig, run, sleep, spawn};
//!
//! let answer = run(CoreConfig::default(), async {
//!     let task = spawn(async {
//!         sleep(Duration::from_millis(1)).await;
//!         42
//!     });
//!     task.await
//! })?;
//! assert_eq!(answer, 42);
//! # Ok::<(), std::io::Error>(())
//! ```
//!
//! # Map
//! - `runtime` starts a core and runs its loop; `affinity` pins it; `executor` has its tasks; `shared` wakes
//!   it from other threads.
//! - `op` defines the operations and the memory they own; `core` has the table of operations in flight.
//! - `driver::uring` and `driver::epoll` pass operations to the kernel. `driver::simulated` passes them to
//!   a simulation, which runs its cores through the hidden module `simulated`.
//! - `fs`, `net`, `timer`, `mailbox`, `notify` and `buffer` are for the other crates, and `marks` is for
//!   their tests. `process`, `signal`, `stdio`, `units` and `command_line` (feature `clap`) are for the whole
//!   process. `workers` runs long computations on other threads, and `names` looks up the addresses of hosts
//!   there. `activity` and [`Latencies`] are for metrics, and `attention` measures the time in which a core
//!   has run. `huge_pages` makes bulk writes cheaper.
//!
//! # Architecture invariants
//! - This is the only crate of the workspace with `unsafe`, and it knows no logs and no protocols.
//! - Memory that the kernel uses stays in the operation table until the operation's last completion. Dropping
//!   a future cancels the operation, but does not free its memory.
//! - Nothing blocks a core's thread, except functions marked as "only for start-up".

mod activity;
mod affinity;
mod attention;
mod backend;
mod buffer;
mod clock;
#[cfg(feature = "clap")]
pub mod command_line;
mod core;
mod descriptor;
mod driver;
pub mod escape;
mod executor;
pub mod fs;
mod huge_pages;
mod lines;
pub mod marks;
pub mod memory;
mod names;
pub mod net;
mod notify;
mod op;
mod pool;
pub mod probe;
mod process;
mod runtime;
mod shared;
pub mod signal;
#[doc(hidden)]
pub mod simulated;
mod slab;
pub mod small_file;
pub mod stdio;
mod sys;
mod timer;
pub mod units;
mod workers;

pub use crate::core::is_simulated;
pub use activity::Activity;
pub use attention::Attention;
pub use backend::Backend;
pub use buffer::{DIRECT_ALIGN, aligned};
pub use clock::{CoreClock, Instant, Random, now, random_u64, turn_began, wall_clock_ms};
pub use executor::{Task, spawn, yield_now};
pub use names::look_up;
pub use notify::{Notified, Notify};
pub use process::process_id;
pub use ringlog_portable::{Latencies, boxed, boxed_lazily, cold, mailbox, oneshot, threads};
pub use runtime::{CoreConfig, CorePanic, CoreThread, WaitPolicy, activity, launch, run};
pub use timer::{Elapsed, Sleep, Watchdog, sleep, sleep_until, timeout};
pub use workers::{Workers, run_in_background};
