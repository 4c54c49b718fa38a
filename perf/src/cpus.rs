//! Assigns the work to CPUs, and measures how busy they are.

use std::time::Instant;

use procfs::process::{Process, Stat, StatFlags, all_processes};
use procfs::{CurrentSI, KernelStats};
use ringlog_loadgen::machine::{CpuTimes, seconds_of};
use ringlog_reactor::CoreConfig;
use rustix::time::{ClockId, clock_gettime};

use crate::failure::Failure;

/// The CPU on which brokers, echo servers and disk writers run.
pub const SERVER_CPU: usize = 0;
/// The CPU on which the measuring client runs.
pub const CLIENT_CPU: usize = 1;

/// The configuration of a server's core.
pub fn server_core(name: &str) -> CoreConfig {
    CoreConfig { name: name.to_string(), cpu: Some(SERVER_CPU), ..CoreConfig::default() }
}

/// Runs the client on its own thread, pinned to its CPU. The thread is a reactor core. `make` may block it,
/// or return a future that uses the reactor.
pub fn on_client_cpu<T, F>(make: impl FnOnce() -> F + Send) -> Result<T, Failure>
where
    T: Send,
    F: Future<Output = Result<T, Failure>>,
{
    on_core(CoreConfig { name: "client".into(), cpu: Some(CLIENT_CPU), ..CoreConfig::default() }, make)
}

/// Runs the client on any core.
pub fn on_core<T, F>(config: CoreConfig, make: impl FnOnce() -> F + Send) -> Result<T, Failure>
where
    T: Send,
    F: Future<Output = Result<T, Failure>>,
{
    std::thread::scope(|scope| {
        let thread = scope.spawn(move || ringlog_reactor::run(config, async { make().await })?);
        thread.join().map_err(|_| "a measuring thread panicked")?
    })
}

/// Measures the CPU time of the whole machine from `Busy::begin` on, because a process's own CPU time does
/// not include kernel threads and interrupts. The CPU time of other programs is subtracted.
pub struct Busy {
    begun: Instant,
    cpus: f64,
    idle: f64,
    others: f64,
    ours: Vec<u32>,
}

impl Busy {
    /// Starts the measurement. `ours` are the other processes that belong to it.
    pub fn begin(ours: &[u32]) -> Result<Busy, Failure> {
        let mut ours = ours.to_vec();
        ours.push(std::process::id());
        let (cpus, idle) = idle_seconds()?;
        Ok(Busy { begun: Instant::now(), cpus, idle, others: seconds_of_others(&ours)?, ours })
    }

    /// CPU seconds since the start.
    pub fn seconds(&self) -> Result<f64, Failure> {
        let (_, idle) = idle_seconds()?;
        let passed = self.begun.elapsed().as_secs_f64() * self.cpus;
        let others = (seconds_of_others(&self.ours)? - self.others).max(0.0);
        // The rest belongs to the measurement, including the kernel's work for it. This uses the idle time,
        // because the kernel measures that exactly, and busy time only by samples.
        Ok((passed - (idle - self.idle) - others).max(0.0))
    }
}

/// The CPU seconds of all threads of a process so far.
pub fn seconds_of_process(pid: u32) -> Result<f64, Failure> {
    Ok(CpuTimes::now(Some(pid)).broker.ok_or("the broker has no /proc/PID/stat")?)
}

/// The CPU seconds of the running threads of a process, counted in nanoseconds instead of ticks.
pub fn exact_seconds_of_process(pid: u32) -> Result<f64, Failure> {
    let threads = Process::new(pid.try_into()?)?.tasks()?.flatten();
    Ok(threads.filter_map(|thread| Some(thread.schedstat().ok()?.sum_exec_runtime as f64 / 1e9)).sum())
}

pub fn seconds_of_this_thread() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// The number of CPUs, and how long they were idle or used by other virtual machines since the machine
/// started.
fn idle_seconds() -> Result<(f64, f64), Failure> {
    let cpus = KernelStats::current()?.cpu_time;
    let idle = cpus.iter().map(|cpu| cpu.idle + cpu.iowait.unwrap_or(0) + cpu.steal.unwrap_or(0));
    Ok((cpus.len() as f64, seconds_of(idle.sum())))
}

/// The CPU seconds that all other programs and their ended children have used so far.
fn seconds_of_others(ours: &[u32]) -> Result<f64, Failure> {
    // A process may have ended. Then its time counts for its parent.
    let others = all_processes()?.flatten().filter(|process| !ours.contains(&(process.pid as u32)));
    Ok(seconds_of(others.filter_map(|process| user_ticks(&process.stat().ok()?)).sum()))
}

/// The CPU time of a program and its ended children. `None` for a kernel thread.
fn user_ticks(stat: &Stat) -> Option<u64> {
    // `Stat::flags` fails if the kernel has a flag that `procfs` does not know.
    let is_program = stat.flags & StatFlags::PF_KTHREAD.bits() == 0;
    is_program.then(|| (stat.utime + stat.stime).saturating_add_signed(stat.cutime + stat.cstime))
}

#[cfg(test)]
mod tests {
    use procfs::FromRead;

    use super::*;

    #[test]
    fn a_program_counts_and_a_kernel_thread_does_not() {
        let stat = |front: &str| Stat::from_read((front.to_owned() + &" 0".repeat(35)).as_bytes()).unwrap();
        assert_eq!(user_ticks(&stat("7 (a b) c) S 1 1 1 0 -1 4194304 1 2 3 4 10 20 30 40")), Some(100));
        assert_eq!(user_ticks(&stat("7 (kworker) S 1 1 1 0 -1 2129984 1 2 3 4 10 20 30 40")), None);
    }

    #[test]
    fn work_of_our_own_counts() {
        let busy = Busy::begin(&[]).unwrap();
        let begun = Instant::now();
        // While other programs are running, our part may be small, and the kernel counts theirs in whole
        // ticks.
        while busy.seconds().unwrap() == 0.0 {
            assert!(begun.elapsed().as_secs() < 60, "work was done all the time");
            std::hint::spin_loop();
        }
    }
}
