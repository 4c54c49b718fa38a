//! Prints the results as a table.

use ringlog_reactor::print_line;

use super::class::Class;
use super::measured::{Comparison, Measured};
use crate::machine::Machine;

/// The table.
pub struct Table {
    /// The descriptions of brokers that were already printed.
    said: Vec<String>,
}

impl Table {
    /// Creates a table without rows.
    pub fn new(machine: &Machine) -> Table {
        print_line!("{}", machine.line());
        print_line!(
            "brokers on one CPU, clients on another; medians of interleaved runs; ratios are the first row's to the row's"
        );
        Table { said: Vec::new() }
    }

    /// Starts the part for an ack class.
    pub fn begin(&self, class: Class, has_peers: bool) {
        print_line!("\nack class: {}", class.name());
        if !has_peers {
            print_line!(
                "(no other broker in this class: give its address; scripts/benchmarks/ can start one)"
            );
        }
    }

    /// Adds a case, with a row for each broker.
    pub fn add(&mut self, comparison: &Comparison) {
        let Comparison { case, rate, all, .. } = comparison;
        print_line!("");
        print_line!(
            "{:<34} {:>10} {:>8} {:>10} {:>10} {:>7} {:>7} {:>7}",
            case.title().to_owned() + &rate.map_or_else(String::new, |rate| format!(", {rate}/s")),
            "records/s",
            "MB/s",
            "p50 µs",
            "p99 µs",
            "client",
            "rate ×",
            "p50 ×"
        );
        for (place, runs) in all.iter().enumerate() {
            let ratio = |figure: fn(&Measured) -> f64| match place {
                0 => "-".to_string(),
                _ => format!("{:.2}", all[0].median(figure) / runs.median(figure)),
            };
            print_line!(
                "  {:<32} {:>10.0} {:>8.1} {:>10.1} {:>10.1} {:>6.0}% {:>7} {:>7}{}{}",
                runs.name,
                runs.median(|run| run.per_second),
                runs.median(Measured::megabytes_per_second),
                runs.median(|run| run.p50_us),
                runs.median(|run| run.p99_us),
                runs.median(|run| run.client_cpu) * 100.0,
                ratio(|run| run.per_second),
                ratio(|run| run.p50_us),
                if runs.kept_up(*rate) { "" } else { "  fell behind" },
                if runs.is_void() { "  VOID: the generator itself was late" } else { "" },
            );
        }
        for run in all.iter().flat_map(|runs| &runs.runs) {
            if !self.said.contains(&run.driven) {
                print_line!("    {}", run.driven);
                self.said.push(run.driven.clone());
            }
        }
    }
}
