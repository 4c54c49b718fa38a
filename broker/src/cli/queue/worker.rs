//! `ringlog consume --queue`: prints the jobs of a queue, or runs a program for each.
//!
//! Invariant: a job is acknowledged only after it was written to standard output, or its program has
//! succeeded. Tested by `jobs_are_not_acknowledged_if_the_output_is_full`.

use std::cell::Cell;
use std::thread;
use std::time::Duration;

use futures_util::FutureExt;
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::misspelled;
use ringlog_broker_commands::output::counted;
use ringlog_broker_commands::stop::{Reason, Stop, stopped_by, unless_stopped};
use ringlog_broker_http::describe::position::Place;
use ringlog_client::{Admin, AdminError, Job, Queue, block_on, block_on_timeout};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::{now, say};

use crate::cli::consume::{ConsumeArgs, PRINT_WITHIN, silence_of};
use crate::cli::records::RecordOutput;

/// The most jobs that are printed together.
const PRINTED_TOGETHER: u64 = 500;
/// How often a worker without jobs checks whether it is done.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The jobs of a command, up to its limits.
struct Jobs<'a> {
    args: &'a ConsumeArgs,
    group: &'a str,
    admin: Admin,
    queue: Queue,
    stop: &'a Stop,
    left: u64,
    /// The worker has printed what `--until-end` waits for.
    has_warned: Cell<bool>,
}

/// Works until there are enough jobs, or there is a reason to stop.
pub fn run(args: &ConsumeArgs, group: &str) -> Result<(), Failure> {
    let Place::At(from) = args.from else {
        return Err(Failure::refused(
            "--from -N cannot be used with --queue: start at `begin`, `end` or a time",
        ));
    };
    let has_program = args.program.run.is_some();
    // A program may need any time for the job that it has.
    let stop = Stop::at_signals((!has_program).then_some(PRINT_WITHIN))?;
    let mut output = (!has_program).then(|| RecordOutput::decoding(&args.decode)).transpose()?;
    // The programs write to standard output too, and would fail for each job if it is closed.
    stop.when_output_closes()?;
    let client = args.broker.connect_unless(&stop)?;
    let (admin, left) = (client.admin(), args.count.unwrap_or(u64::MAX));
    let at_once = if has_program { args.program.jobs.into() } else { PRINTED_TOGETHER };
    let worker = client.queue(&args.topic, group).from(from).prefetch(at_once.min(left).max(1) as usize);
    let queue = block_on(unless_stopped(&stop, worker.build())).map_err(stopped_by)?;
    let queue = queue.map_err(|error| misspelled::about(&admin, &args.topic, error))?;
    let mut jobs = Jobs { args, group, admin, queue, stop: &stop, left, has_warned: Cell::new(false) };
    match &mut output {
        Some(output) => {
            let printed = print(&mut jobs, output);
            jobs.close();
            printed
        }
        None => run_programs(jobs),
    }
}

impl Jobs<'_> {
    /// Waits for a job. `None`: the command is done. `is_busy` says whether earlier jobs still run.
    fn next(&mut self, is_busy: impl Fn() -> bool) -> Result<Option<Job>, Failure> {
        let mut idle_since = now();
        while self.left > 0 {
            if let Some(next) = block_on_timeout(LOOK_EVERY, unless_stopped(self.stop, self.queue.next())) {
                self.left -= 1;
                return next.map_err(stopped_by)?.map(Some).map_err(Failure::said);
            }
            match self.args.timeout {
                _ if is_busy() => idle_since = now(),
                _ if self.args.until_end && self.is_empty()? => break,
                Some(timeout) if now() - idle_since >= timeout => {
                    return Err(Failure::said(silence_of(timeout)));
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// A job that has arrived already.
    fn ready(&mut self) -> Result<Option<Job>, Failure> {
        let job = (self.left > 0).then(|| self.queue.next().now_or_never()).flatten();
        self.left -= u64::from(job.is_some());
        job.transpose().map_err(Failure::said)
    }

    /// Whether all records of the topic are done.
    fn is_empty(&self) -> Result<bool, Failure> {
        match block_on(unless_stopped(self.stop, self.admin.queue(self.group))).map_err(stopped_by)? {
            Ok(all) => {
                let mut own = all.iter().filter(|one| one.topic == self.args.topic);
                if let Some(error) = own.clone().find_map(|one| one.trouble.as_ref())
                    && !self.has_warned.replace(true)
                {
                    say!("ringlog: waiting: {}", one_line(error));
                }
                Ok(own.all(|one| one.lag == 0 && one.start >= 0))
            }
            Err(error) if error.is_retryable() || error == AdminError::OutcomeUnknown => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn close(self) {
        // If the close fails, the jobs are delivered again, as after a crash.
        if let Err(error) = block_on(self.queue.close()) {
            say!("ringlog: warning: {error}");
        }
    }
}

fn print(jobs: &mut Jobs<'_>, output: &mut RecordOutput) -> Result<(), Failure> {
    let ConsumeArgs { format, null, .. } = jobs.args;
    while let Some(first) = jobs.next(|| false)? {
        let mut taken = vec![first];
        let mut write = || {
            while let Some(job) = jobs.ready()? {
                taken.push(job);
            }
            taken.iter().try_for_each(|job| output.write_record(format, job, null))?;
            output.flush()
        };
        let written = write();
        taken.into_iter().for_each(if written.is_ok() { Job::ack_later } else { Job::give_back });
        written?;
    }
    Ok(())
}

fn run_programs(mut jobs: Jobs<'_>) -> Result<(), Failure> {
    let (args, stop) = (jobs.args, jobs.stop);
    let taken = thread::scope(|scope| {
        let mut running: Vec<thread::ScopedJoinHandle<'_, ()>> = Vec::new();
        let taken = loop {
            let job = match jobs.next(|| running.iter().any(|one| !one.is_finished())) {
                Ok(Some(job)) => job,
                ended => break ended.map(drop),
            };
            running.retain(|one| !one.is_finished());
            let work = move || {
                if let Err(failure) = args.program.work(job, &args.format, &args.null) {
                    say!("ringlog: {}", failure.message());
                    stop.raise(Reason::RecordFailed);
                }
            };
            match thread::Builder::new().name("job".to_owned()).spawn_scoped(scope, work) {
                Ok(started) => running.push(started),
                Err(error) => break Err(Failure::cannot("start a thread")(error)),
            }
        };
        let left = running.iter().filter(|one| !one.is_finished()).count();
        if left > 0 && matches!(taken, Err(Failure::Stopped(_))) {
            say!(
                "ringlog: waiting for {}; a second signal ends the worker at once",
                counted(left, "running job")
            );
        }
        jobs.queue.stop();
        taken
    });
    // Closes after the threads have ended, so that the close also waits for the jobs that they have returned.
    jobs.close();
    taken?;
    stop.reason()
        .filter(|reason| *reason == Reason::RecordFailed)
        .map_or(Ok(()), |reason| Err(stopped_by(reason)))
}
