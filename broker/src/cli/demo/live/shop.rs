//! The topics of the live demo, and their records.

use std::f64::consts::TAU;

use ringlog_client::Record;
use ringlog_reactor::Random;

/// A topic and its traffic.
pub struct Stream {
    pub topic: &'static str,
    pub partitions: u32,
    /// Settings of this topic, which replace those that all topics have.
    pub settings: &'static [(&'static str, &'static str)],
    /// The mean number of records a second.
    pub rate: f64,
    /// The topic begins with records of this many past seconds, so that lag shows at once.
    pub past_s: i64,
    /// Makes the record with this running number.
    pub record: fn(&Random, u64) -> Record,
}

pub const ORDERS: Stream =
    Stream { topic: "orders", partitions: 6, settings: &[], rate: 12.0, past_s: 900, record: order };
pub const PAYMENTS: Stream =
    Stream { topic: "payments", partitions: 3, settings: &[], rate: 9.0, past_s: 900, record: payment };
pub const CLICKS: Stream =
    Stream { topic: "clicks", partitions: 12, settings: &[], rate: 80.0, past_s: 300, record: click };
pub const MAILS: Stream =
    Stream { topic: "mails", partitions: 2, settings: &[], rate: 4.0, past_s: 60, record: mail };
const STOCK: Stream = Stream {
    topic: "stock",
    partitions: 3,
    settings: &[("cleanup.policy", "compact"), ("segment.bytes", "65536"), ("delete.retention.ms", "600000")],
    rate: 5.0,
    past_s: 900,
    record: stock,
};

pub const STREAMS: [Stream; 5] = [ORDERS, PAYMENTS, CLICKS, MAILS, STOCK];

impl Stream {
    /// How many records arrive in `seconds` at this time. Two waves make the charts vary.
    pub fn count(&self, random: &Random, time_ms: i64, seconds: f64) -> u64 {
        let wave = |period_s: f64| (TAU * time_ms as f64 / 1000.0 / period_s + self.rate).sin();
        let level = 1.0 + 0.4 * wave(190.0) + 0.2 * wave(37.0) + 0.6 * (random.unit() - 0.5);
        (self.rate * seconds * level + random.unit()) as u64
    }
}

/// One of the items. Earlier ones are more likely.
fn pick(random: &Random, items: &[&'static str]) -> &'static str {
    items[(random.unit().powi(2) * items.len() as f64) as usize]
}

fn customer(random: &Random) -> String {
    format!("c-{:03}", random.below(500))
}

fn article(random: &Random) -> String {
    format!("{}-{:02}", pick(random, &["mug", "lamp", "chair", "shelf", "rug", "desk"]), random.below(30))
}

fn price(random: &Random) -> String {
    format!("{:.2}", 4.0 + 380.0 * random.unit().powi(3))
}

fn order(random: &Random, number: u64) -> Record {
    let (id, customer, total) = (10_000 + number, customer(random), price(random));
    let status = match random.below(100) {
        0..4 => format!(
            r#""failed","error":"{}""#,
            pick(random, &["card declined", "out of stock", "unknown address"])
        ),
        _ => format!(r#""{}""#, pick(random, &["paid", "placed", "shipped"])),
    };
    let item = |_| format!(r#"{{"article":"{}","count":{}}}"#, article(random), 1 + random.below(3));
    let items = Vec::from_iter((0..=random.below(3)).map(item)).join(",");
    Record::new(format!(
        r#"{{"id":{id},"status":{status},"customer":"{customer}","total":{total},"currency":"EUR","items":[{items}]}}"#
    ))
    .key(customer)
    .header("source", pick(random, &["web", "app", "phone"]))
    .header("trace-id", format!("{:016x}", random.next()))
}

fn payment(random: &Random, number: u64) -> Record {
    let (order, amount) = (10_000 + number, price(random));
    let (method, approved) =
        (pick(random, &["card", "transfer", "invoice", "voucher"]), random.below(30) > 0);
    Record::new(format!(r#"{{"order":{order},"amount":{amount},"method":"{method}","approved":{approved}}}"#))
        .key(order.to_string())
}

/// The key is the page, and a few pages get most clicks. So the partitions differ in size.
fn click(random: &Random, _: u64) -> Record {
    let page = match random.below(10) {
        0..6 => pick(random, &["/", "/search", "/cart", "/checkout"]).to_owned(),
        _ => format!("/articles/{}", article(random)),
    };
    let (visit, device) = (random.below(1 << 24), pick(random, &["phone", "desktop", "tablet"]));
    let load_ms = 40 + (900.0 * random.unit().powi(4)) as u32;
    Record::new(format!(
        r#"{{"page":"{page}","visit":"{visit:06x}","device":"{device}","load_ms":{load_ms}}}"#
    ))
    .key(page)
}

fn mail(random: &Random, number: u64) -> Record {
    let (customer, order) = (customer(random), 10_000 + number);
    let template = pick(random, &["receipt", "shipped", "reminder"]);
    Record::new(format!(r#"{{"to":"{customer}@example.com","template":"{template}","order":{order}}}"#))
        .key(customer)
}

fn stock(random: &Random, _: u64) -> Record {
    match random.below(50) {
        0 => Record::tombstone(article(random)),
        _ => Record::new(format!(r#"{{"in_stock":{},"price":{}}}"#, random.below(200), price(random)))
            .key(article(random)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_is_json() {
        let random = Random::new(1);
        for record in
            STREAMS.iter().flat_map(|stream| (0..500).map(|number| (stream.record)(&random, number)))
        {
            let parsed = record.value_bytes().map(|value| serde_json::from_slice::<serde_json::Value>(value));
            assert!(parsed.is_none_or(|parsed| parsed.is_ok()), "{record:?}");
        }
    }
}
