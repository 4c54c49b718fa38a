//! The `ringlog` binary: reads the command line and runs one subcommand. The exit code says how it ended.
#![forbid(unsafe_code)]

use std::process::ExitCode;
use std::time::Duration;
use std::{panic, process, thread};

use ringlog_reactor::{signal, stdio, threads};

/// Time limit for the report of a panic, which may include a backtrace.
const REPORT_WITHIN: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    abort_on_panic();
    signal::outlive_writes();
    let code = ringlog_broker::cli::main();
    stdio::flush_error();
    code
}

/// A panic means that an invariant is broken, so the process aborts before another core can continue with
/// wrong data. The profile still unwinds, because a simulation must survive the panics of the nodes it
/// simulates.
fn abort_on_panic() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        // These threads only read copies or are clients, and their panics must not stop the broker.
        let is_of_port = |name| {
            ringlog_broker::admin::THREADS.contains(&name)
                || ringlog_broker_http::THREADS.contains(&name)
                || name == ringlog_broker_http::registry::THREAD
        };
        if thread::current().name().is_some_and(is_of_port) {
            return tracing::error!("a request on the admin port has failed: {panic}");
        }
        // The report goes to standard error, and a write there can block.
        let limit = threads::start("abort", || {
            thread::sleep(REPORT_WITHIN);
            process::abort();
        });
        if limit.is_ok() {
            stdio::flush_error();
            report(panic);
        }
        process::abort();
    }));
}
