//! Writes metrics in OpenMetrics 1.0, or in Prometheus's text format 0.0.4.

use std::fmt::{Display, Write};

use ringlog_reactor::Latencies;

/// The prefix of every metric name.
const PREFIX: &str = "ringlog_";

/// The two text formats. They differ in the name of a counter's family, and in how a page ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    OpenMetrics,
    Text,
}

impl Format {
    /// The format for a client that sends this `Accept`.
    pub fn accepted(accept: &str) -> Format {
        if accept.contains("application/openmetrics-text") { Format::OpenMetrics } else { Format::Text }
    }

    pub fn content_type(self) -> &'static str {
        match self {
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Format::Text => "text/plain; version=0.0.4; charset=utf-8",
        }
    }
}

/// A family of series.
pub struct Metric<T> {
    /// The name without the prefix. The name of a counter ends with `_total`.
    pub name: &'static str,
    /// `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
    pub labels: &'static [&'static str],
    pub help: &'static str,
    /// Adds the series of this family.
    pub fill: fn(&T, &mut Series<'_>),
}

/// Writes the series of one metric family to the page.
pub struct Series<'a> {
    page: &'a mut String,
    name: &'static str,
    labels: &'static [&'static str],
}

/// Writes a whole page.
pub fn write<T>(metrics: &[Metric<T>], from: &T, format: Format) -> String {
    let mut page = String::new();
    for &Metric { name, kind, labels, help, fill } in metrics {
        let family = name.strip_suffix("_total").filter(|_| format == Format::OpenMetrics).unwrap_or(name);
        let _ = writeln!(page, "# HELP {PREFIX}{family} {help}\n# TYPE {PREFIX}{family} {kind}");
        fill(from, &mut Series { page: &mut page, name, labels });
    }
    if format == Format::OpenMetrics {
        page.push_str("# EOF\n");
    }
    page
}

impl Series<'_> {
    /// Adds a series, with a value for each label.
    pub fn add(&mut self, labels: &[&dyn Display], value: impl Display) {
        self.line("", labels, None, &value);
    }

    /// Adds the series of a histogram.
    pub fn add_histogram(&mut self, labels: &[&dyn Display], latencies: &Latencies) {
        for (bound, count) in latencies.buckets() {
            self.line("_bucket", labels, Some(&format_args!("{:?}", bound.as_secs_f64())), &count);
        }
        self.line("_bucket", labels, Some(&"+Inf"), &latencies.count());
        self.line("_count", labels, None, &latencies.count());
        self.line("_sum", labels, None, &latencies.sum().as_secs_f64());
    }

    fn line(
        &mut self,
        suffix: &str,
        values: &[&dyn Display],
        bound: Option<&dyn Display>,
        value: &dyn Display,
    ) {
        assert_eq!(values.len(), self.labels.len(), "{} has a value for each label", self.name);
        self.page.extend([PREFIX, self.name, suffix]);
        let mut before = '{';
        for (label, value) in
            self.labels.iter().zip(values.iter().copied()).chain(bound.map(|bound| (&"le", bound)))
        {
            let _ = write!(self.page, "{before}{label}=\"");
            let _ = write!(Escaped(self.page), "{value}");
            self.page.push('"');
            before = ',';
        }
        let _ = writeln!(self.page, "{} {value}", if before == ',' { "}" } else { "" });
    }
}

/// Escapes the value of a label, because clients choose the names of groups.
struct Escaped<'a>(&'a mut String);

impl Write for Escaped<'_> {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        for letter in text.chars() {
            match letter {
                '\\' | '"' => self.0.extend(['\\', letter]),
                '\n' => self.0.push_str("\\n"),
                _ => self.0.push(letter),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_formats_differ_in_the_family_of_a_counter_and_in_their_end() {
        let fill = |name: &&str, series: &mut Series<'_>| series.add(&[name, &7], 3);
        let all =
            [Metric { name: "a_total", kind: "counter", labels: &["group", "core"], help: "Help.", fill }];
        let series = r#"ringlog_a_total{group="\\\"}\n",core="7"} 3"#;
        assert_eq!(
            write(&all, &"\\\"}\n", Format::Text),
            format!("# HELP ringlog_a_total Help.\n# TYPE ringlog_a_total counter\n{series}\n")
        );
        assert_eq!(
            write(&all, &"\\\"}\n", Format::OpenMetrics),
            format!("# HELP ringlog_a Help.\n# TYPE ringlog_a counter\n{series}\n# EOF\n")
        );
    }
}
