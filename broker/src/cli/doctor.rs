//! `ringlog doctor`: checks whether this machine can run a broker, and measures an fsync.

use std::path::PathBuf;

use crate::{config, doctor};
use clap::Args;
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::output::Output;
use ringlog_reactor::Backend;

/// Check this machine and a data directory, and measure a synced write
///
/// Prints one line for each requirement: ok, warning or fail, and what to do. `ringlog serve` does not start
/// while a line says fail. The measurement takes two seconds and leaves no files. Exit code 1 if a line says
/// fail.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog doctor
  ringlog doctor --data /var/lib/ringlog
  ringlog doctor --io epoll
  ringlog doctor --config ringlog.toml")]
pub struct DoctorArgs {
    /// The data directory; if it does not exist, its nearest parent is checked
    #[arg(long, value_name = "DIR", default_value = config::default_data_dir())]
    data: PathBuf,

    /// The configuration file of `ringlog serve`: check its data directory, and also its ports and
    /// certificates
    #[arg(long, value_name = "FILE", conflicts_with = "data")]
    config: Option<PathBuf>,

    /// The interface of the kernel that the broker is to use [default: as for `ringlog serve`]
    #[arg(long, value_name = "uring|epoll")]
    io: Option<Backend>,
}

/// Runs the checks and prints the report.
pub fn run(args: &DoctorArgs) -> Result<(), Failure> {
    let data = config::data_folder(args.data.clone()).map_err(Failure::refused)?;
    let of_variable = std::env::var("RINGLOG_IO").ok().filter(|text| args.io.is_none() && !text.is_empty());
    let of_variable = of_variable.map(|text| text.parse()).transpose();
    let of_variable = of_variable.map_err(|why| Failure::refused(format!("variable RINGLOG_IO: {why}")))?;
    let mut output = Output::open()?;
    let report = if args.config.is_some() || config::has_variables() {
        let mut settings = super::serve::settings_in(args.config.as_deref()).map_err(Failure::refused)?;
        if args.config.is_none() {
            settings.broker.data_dir = data;
        }
        settings.broker.io = args.io.unwrap_or(settings.broker.io);
        doctor::run_for_node(&settings)
    } else {
        super::service_files::mention("doctor", &args.data);
        doctor::run(&data, args.io.or(of_variable).unwrap_or(Backend::Uring))
    };
    match output.print(|out| report.print(out)) {
        // The exit code is the result of the checks, even if the reader closed the output early.
        Ok(()) | Err(Failure::OutputClosed) if report.is_fit() => Ok(()),
        Ok(()) | Err(Failure::OutputClosed) => Err(Failure::Told(1)),
        Err(failure) => Err(failure),
    }
}
