//! The parameters after the `?` of a path.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use ringlog_reactor::units::parse_span;

use crate::describe::problem::Problem;

/// Names and values, in their order.
pub struct Query(Vec<(String, String)>);

impl Query {
    /// Parses a query string. A parameter that is not in `known` is refused, because it may be misspelled.
    pub fn parse(text: &str, known: &[&str]) -> Result<Query, Problem> {
        let pairs: Vec<_> = form_urlencoded::parse(text.as_bytes()).into_owned().collect();
        for (name, value) in &pairs {
            if !known.contains(&&**name) {
                let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
                return Err(Problem::invalid(format!(
                    "unknown parameter `{name}`; this request has: {known}"
                )));
            }
            if value.contains(char::REPLACEMENT_CHARACTER) {
                return Err(Problem::invalid(format!("`{name}` is not UTF-8")));
            }
        }
        Ok(Query(pairs))
    }

    /// All values of a parameter that may be repeated.
    pub fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(own, _)| own == name).map(|(_, value)| &**value)
    }

    /// All parameters but these.
    pub fn without(&self, names: &[&str]) -> Vec<(&str, &str)> {
        let all = self.0.iter().map(|(name, value)| (&**name, &**value));
        all.filter(|(name, _)| !names.contains(name)).collect()
    }

    /// The value of a parameter.
    pub fn text(&self, name: &str) -> Result<Option<&str>, Problem> {
        let mut values = self.all(name);
        match (values.next(), values.next()) {
            (first, None) => Ok(first),
            _ => Err(Problem::invalid(format!("`{name}` is given twice"))),
        }
    }

    /// The parsed value of a parameter.
    pub fn get<T, E: Display>(
        &self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, Problem> {
        self.text(name)?
            .map(|text| parse(text).map_err(|why| Problem::invalid(format!("`{name}`: {why}"))))
            .transpose()
    }

    /// A whole number in a range.
    pub fn number<T: FromStr + PartialOrd + Display>(
        &self,
        name: &str,
        range: RangeInclusive<T>,
    ) -> Result<Option<T>, Problem> {
        self.get(name, |text| number_in(text, &range))
    }

    /// A time with a unit, in a range.
    pub fn time(&self, name: &str, range: RangeInclusive<Duration>) -> Result<Option<Duration>, Problem> {
        self.get(name, |text| {
            let time = if text.trim() == "0" { Some(Duration::ZERO) } else { parse_span(text) };
            time.filter(|time| range.contains(time)).ok_or_else(|| {
                format!(
                    "expected a time with its unit, such as 5s or 2m, from {} to {} seconds",
                    range.start().as_secs(),
                    range.end().as_secs()
                )
            })
        })
    }

    /// `true` or `false`. A name alone is true.
    pub fn switch(&self, name: &str) -> Result<bool, Problem> {
        let parse = |text: &str| match &*text.trim().to_lowercase() {
            "" | "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err("expected true or false"),
        };
        Ok(self.get(name, parse)?.unwrap_or(false))
    }
}

/// Parses a whole number in a range.
pub fn number_in<T: FromStr + PartialOrd + Display>(
    text: &str,
    range: &RangeInclusive<T>,
) -> Result<T, String> {
    let number = text.trim().parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("expected a whole number from {} to {}", range.start(), range.end()))
}
