//! `--run`: a program does a job, and its exit code is the outcome.
//!
//! Invariant: the bytes of a record reach the program only as its standard input. Tested by
//! `a_program_gets_each_job_as_input_and_its_exit_code_settles_it`.

use std::ffi::OsString;
use std::io;
use std::io::Write;
use std::ops::RangeInclusive;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use clap::Args;
use ringlog_broker_commands::failure::Failure;
use ringlog_client::{Job, block_on};
use ringlog_reactor::units::parse_duration;
use ringlog_reactor::{say, signal, threads};

use crate::cli::format::Format;

/// `EX_TEMPFAIL` of sysexits.h.
const TRY_LATER: i32 = 75;
/// How a shell reports a command that it cannot run or find, and one that a signal has ended.
const NOT_RUN: RangeInclusive<i32> = 126..=127;
const SIGNALED: RangeInclusive<i32> = 129..=192;

/// A delay does not grow beyond this.
const LONGEST_DELAY: Duration = Duration::from_secs(3600);

#[derive(Args)]
pub struct ProgramArgs {
    /// With --queue: run this program for each record, without a shell. Its input is the record, as --format
    /// says. Exit code 0: done; 75, or a signal: again later; 126 or 127: the worker ends; any other: the
    /// record is dead
    #[arg(long, value_name = "PROGRAM", requires = "queue")]
    pub run: Option<PathBuf>,
    /// How many programs run at a time
    #[arg(long, short = 'j', value_name = "N", default_value_t = 1, requires = "run", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub jobs: u16,
    /// The delay before the second delivery; it doubles with each further one, up to an hour
    #[arg(long, value_name = "DUR", default_value = "1s", requires = "run", value_parser = parse_duration)]
    retry_delay: Duration,
    /// Arguments for the program of --run
    #[arg(last = true, value_name = "ARGUMENT", requires = "run")]
    arguments: Vec<OsString>,
}

impl ProgramArgs {
    /// Runs the program for a job, and settles the job.
    ///
    /// # Errors
    /// If the program, or a command of its script, cannot be started. That would fail for all jobs, so this
    /// job returns to the queue.
    pub fn work(&self, job: Job, format: &Format, null: &str) -> Result<(), Failure> {
        let program = self.run.as_ref().expect("there is a program");
        let status = match self.run_for(Command::new(program), &job, format, null) {
            Ok(status) => status,
            Err(error) => {
                job.give_back();
                let hint = match error.kind() {
                    io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied => {
                        "--run takes the path of a program, and its arguments follow after --"
                    }
                    _ => "if too many run at a time, lower -j",
                };
                return Err(Failure::said(format!("cannot run `{}`: {error}; {hint}", program.display())));
            }
        };
        let name =
            format!("partition {} offset {}, delivery {}", job.partition, job.offset, job.deliveries());
        let settled = match status.code().filter(|code| !SIGNALED.contains(code)) {
            // The delivery is counted, because this record alone may cause the failure.
            Some(code) if NOT_RUN.contains(&code) => {
                return Err(Failure::said(format!(
                    "{name}: {status}; the program cannot run one of its commands"
                )));
            }
            Some(0) => block_on(job.ack()),
            None | Some(TRY_LATER) => {
                say!("ringlog: {name}: {status}; it is tried again, unless this was its last delivery");
                let delay = self.delay(job.deliveries());
                block_on(job.retry_after(delay))
            }
            Some(code) => {
                say!("ringlog: {name}: {status}; the record is dead");
                block_on(job.reject(&format!("exit code {code}")))
            }
        };
        if let Err(error) = settled {
            say!("ringlog: warning: {name}: {error}");
        }
        Ok(())
    }

    fn delay(&self, deliveries: u32) -> Duration {
        let grown = self.retry_delay.saturating_mul(2_u32.saturating_pow(deliveries.saturating_sub(1)));
        grown.min(LONGEST_DELAY.max(self.retry_delay))
    }

    fn run_for(
        &self,
        mut command: Command,
        job: &Job,
        format: &Format,
        null: &str,
    ) -> io::Result<ExitStatus> {
        let mut input = Vec::new();
        format.write(&mut input, job, null)?;
        // In a process group of its own, the program finishes its job after Ctrl-C.
        command.args(&self.arguments).stdin(Stdio::piped()).process_group(0).envs([
            ("RINGLOG_JOB_TOPIC", job.topic.to_string()),
            ("RINGLOG_JOB_PARTITION", job.partition.to_string()),
            ("RINGLOG_JOB_OFFSET", job.offset.to_string()),
            ("RINGLOG_JOB_DELIVERIES", job.deliveries().to_string()),
        ]);
        signal::unblock_in(&mut command);
        let mut child = command.spawn()?;
        let mut stdin = child.stdin.take().expect("it is piped");
        // The program need not read its input, and a child of it may keep the pipe open.
        threads::start("input", move || drop(stdin.write_all(&input)))?;
        child.wait()
    }
}
