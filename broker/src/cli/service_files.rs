//! Notices a command that misses or harms the data directory of the packaged service.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::config::DEFAULT_DATA_DIR;
use ringlog_reactor::say;

/// Filters know this module as a part of the binary. One for the library must not hide its lines.
const LOG_TARGET: &str = "ringlog::cli::service_files";

/// The configuration file of the service.
const CONFIG: &str = "/etc/ringlog/ringlog.toml";

/// Prints how to run `command` on the data of the service, if the service is installed and `data` is the
/// default.
pub fn mention(command: &str, data: &Path) {
    if data == Path::new(DEFAULT_DATA_DIR) && Path::new(CONFIG).exists() {
        say!(
            "ringlog: looking at ./{DEFAULT_DATA_DIR}; for the service, run `sudo -u ringlog ringlog {command} --config {CONFIG}`"
        );
    }
}

/// Warns if root is about to create files that the usual user of the data directory cannot open.
pub fn warn_of_root(data: &Path, config: Option<&Path>) {
    let is_of_another = data.metadata().is_ok_and(|directory| directory.uid() != 0);
    let is_service =
        config.and_then(|path| path.canonicalize().ok()).is_some_and(|path| path == Path::new(CONFIG));
    if rustix::process::geteuid().is_root() && (is_of_another || is_service) {
        tracing::warn!(target: LOG_TARGET,
            "running as root: new files in {data} belong to root, so a service with its own user cannot start with them; use `systemctl start ringlog`, or afterwards `chown -R USER: {data}`",
            data = data.display()
        );
    }
}
