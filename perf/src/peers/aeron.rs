//! Aeron Archive. Its client is a Java program, so a script runs both and prints the result.
//!
//! Each run starts a new archive. Its threads wake every millisecond or never sleep, so an archive that
//! stayed would take CPU time from the other brokers.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use ringlog_loadgen::engine::Plan;
use ringlog_loadgen::result::EncodedHistogram;
use ringlog_loadgen::workload::Load;
use serde::Deserialize;

use super::case::Case;
use super::class::Class;
use super::measured::{Measured, percentile_us};
use crate::cpus::SERVER_CPU;
use crate::failure::Failure;

/// The settings of the archive and its client.
pub struct Aeron {
    /// The path of `scripts/benchmarks/aeron`.
    pub script: PathBuf,
    /// Where to create the data directory.
    pub dir: PathBuf,
    pub class: Class,
    /// `udp` or `ipc`.
    pub transport: &'static str,
    /// Whether both sides poll. Otherwise they have Aeron's default settings.
    pub polls: bool,
}

/// What the client prints.
#[derive(Deserialize)]
struct Printed {
    version: String,
    per_second: f64,
    client_cpu: f64,
    latency: EncodedHistogram,
    lateness: EncodedHistogram,
}

impl Aeron {
    /// Whether Aeron runs this case. All streams of a machine share a media driver, so 32 streams count as
    /// one client.
    pub fn has(&self, case: Case) -> bool {
        match case {
            Case::One | Case::Shared => true,
            Case::Eight | Case::Rate | Case::Subscriber | Case::Loads => !self.polls,
            Case::ThirtyTwo | Case::Large => false,
        }
    }

    /// Runs a plan with a stream for each producer. Call it on the client's CPU, which the client inherits.
    pub fn measure(&self, plan: &Plan) -> Result<Measured, Failure> {
        let folder = tempfile::tempdir_in(&self.dir)?;
        let rate = if let Load::Rate { per_second, .. } = plan.load { per_second } else { 0.0 };
        let seconds = plan.duration.ok_or("the plan has no duration")?.as_secs();
        let output = Command::new(&self.script)
            .args(["measure", self.transport])
            .args([plan.producers.to_string(), rate.to_string(), seconds.to_string()])
            .arg(if plan.consumers > 0 { "subscriber" } else { "ack" })
            .arg(folder.path())
            .args(["--class", self.class.name(), "--wait", self.wait(), "--cpu", &SERVER_CPU.to_string()])
            .stderr(Stdio::inherit())
            .output()
            .map_err(|error| format!("cannot run {}: {error}", self.script.display()))?;
        if !output.status.success() {
            return Err(format!("{} has failed ({})", self.script.display(), output.status).into());
        }
        self.read(&output.stdout)
    }

    fn wait(&self) -> &'static str {
        if self.polls { "poll" } else { "default" }
    }

    /// Reads the result in the last line. Aeron prints its warnings before it.
    fn read(&self, output: &[u8]) -> Result<Measured, Failure> {
        let Printed { version, per_second, client_cpu, latency, lateness } =
            serde_json::from_str(str::from_utf8(output)?.lines().last().unwrap_or_default())?;
        let (transport, wait, sync) = (self.transport, self.wait(), u8::from(self.class == Class::Flushed));
        let driven = format!("Aeron Archive {version}: {transport}, sync level={sync}, wait={wait}");
        let lateness = lateness.decode()?;
        let lateness_p99_us = (!lateness.is_empty()).then(|| percentile_us(&lateness, 99.0));
        Ok(Measured { lateness_p99_us, ..Measured::new(&latency.decode()?, per_second, client_cpu, driven)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Real output, from a run of `aeron.java`.
    const OUTPUT: &str = concat!(
        "a warning\n",
        r#"{"version":"1.51.0","per_second":50.6,"client_cpu":0.73,"#,
        r#""latency":"HISTFAAAAIZ4nC2LoQrCYBhFv3u2n4E/S8OmiGGIGMUsBjGIXfAZDGarIAbTgtEHkWWzYe+hzegH88LlwuHc3qkqzGxvbZL/ypt/V1ubv1vQPMSMRpwDG8ZYWlKSMWJB4CqHU4wbHFmzo08tLqLLS+QULJkwJKaRuxhwoIZK+Mdcinw6JC4Gnhk/1ckTpw==","#,
        r#""lateness":"HISTFAAAAJJ4nJNpmSzMwMBQwQABzFCaEYh5f7hHMNh/gAjwMm1lZMpkKma6zMj0mZGJnYmVSR/If83I5M3Ey+TKJM0kyGTIFMzkyGTL1AxWws00n5GplikXKJXOdJoRpPEnJ1O/ClOvAdNDPqaTrEzfWZnWsjH9Z2JSBipezsHUysK0VYDpPSPTe2amjaxMzEzCTCwA94scow=="}"#,
    );

    #[test]
    fn the_histograms_of_the_java_client_are_read() {
        let aeron = Aeron {
            script: Default::default(),
            dir: Default::default(),
            class: Class::Flushed,
            transport: "udp",
            polls: false,
        };
        let measured = aeron.read(OUTPUT.as_bytes()).unwrap();
        assert_eq!(measured.latency.decode().unwrap().len(), 50);
        assert!(measured.lateness_p99_us.is_some());
        assert_eq!(measured.driven, "Aeron Archive 1.51.0: udp, sync level=1, wait=default");
    }
}
