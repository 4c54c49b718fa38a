//! Shows the values of settings and quotas.

use std::collections::BTreeMap;

use ringlog_client::access::Rate;

/// The settings of a topic, by their keys.
pub type Settings = BTreeMap<String, String>;

const TIME_UNITS: [(u64, &str); 4] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
const SIZE_UNITS: [(u64, &str); 4] = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];

/// The value with the largest unit that states it exactly.
pub fn with_unit(key: &str, value: &str) -> String {
    let units = match key {
        _ if key.ends_with(".ms") => &TIME_UNITS[..],
        _ if key.ends_with(".bytes") => &SIZE_UNITS[..],
        _ => &[],
    };
    let number = value.parse::<u64>().ok().filter(|number| *number > 0);
    let exact = |(size, unit): &(u64, &str)| {
        number.filter(|number| number.is_multiple_of(*size)).map(|number| format!("{}{unit}", number / size))
    };
    units.iter().find_map(exact).unwrap_or_else(|| value.to_owned())
}

/// The limit of a quota, with a unit if it is a number of bytes.
pub fn limit_text(rate: Rate, limit: f64) -> String {
    match rate {
        Rate::Produce | Rate::Consume => with_unit(".bytes", &limit.to_string()),
        _ => limit.to_string(),
    }
}
