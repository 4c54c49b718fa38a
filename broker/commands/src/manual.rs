//! `ringlog completions` and `ringlog man`: the help texts for shells and for man(1).

use std::io::Write;
use std::path::PathBuf;

use clap::{Args, Command};
use clap_complete::Shell;
use ringlog_reactor::say;

use crate::failure::Failure;
use crate::output::Output;

/// Print the completions for a shell
#[derive(Args)]
#[command(after_help = "\
Examples:
  source <(ringlog completions bash)
  ringlog completions fish > ~/.config/fish/completions/ringlog.fish")]
pub struct CompletionsArgs {
    /// The shell
    #[arg(ignore_case = true)]
    shell: Shell,
}

/// Write a man page for each command
#[derive(Args)]
#[command(after_help = "\
Example:
  ringlog man ~/.local/share/man/man1")]
pub struct ManArgs {
    /// The directory for the pages; created if it does not exist
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

/// Prints the completions.
pub fn completions(args: &CompletionsArgs, mut command: Command) -> Result<(), Failure> {
    // The generator panics if it cannot write, so it gets memory.
    let (mut output, mut script) = (Output::open()?, Vec::new());
    clap_complete::generate(args.shell, &mut command, "ringlog", &mut script);
    output.print_raw(|out| out.write_all(&script))
}

/// Writes the man pages.
pub fn man(ManArgs { folder }: &ManArgs, command: Command) -> Result<(), Failure> {
    let written = std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(command, folder));
    written.map_err(|error| {
        Failure::said(format!("cannot write the pages into {}: {error}", folder.display()))
    })?;
    say!(
        "the pages are in {}; read them with: man -l {}",
        folder.display(),
        folder.join("ringlog.1").display()
    );
    Ok(())
}
