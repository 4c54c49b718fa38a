//! Tickets of records: with them, an application learns after a crash the outcome of a record.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// Names a record of a producer that has a [name](crate::ProducerBuilder::name). An application can store it
/// as text, and ask after a crash for the outcome of the record: see
/// [`Client::resolve`](crate::Client::resolve).
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Ticket {
    pub(crate) source: Source,
    /// The record is not before this offset.
    pub(crate) after: i64,
    pub(crate) number: RecordNumber,
}

/// Names a record of a producer in a partition. The next producer with the name uses the sequence numbers of
/// records that were never written again, but in a later epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct RecordNumber {
    pub epoch: i16,
    pub sequence: i32,
}

/// A named producer, in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Source {
    pub topic: Arc<str>,
    pub topic_id: u64,
    pub partition: u32,
    pub producer: Arc<str>,
}

/// The outcome of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The record was written to the log. The offset is `None` if the record was removed since.
    Written {
        /// The record's offset.
        offset: Option<i64>,
    },
    /// The record is not in the log, and will never be.
    Never,
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Source { topic, topic_id, partition, producer } = &self.source;
        let RecordNumber { epoch, sequence } = self.number;
        write!(f, "{topic}/{topic_id}/{partition}/{}/{epoch}/{sequence}/{producer}", self.after)
    }
}

/// The text is not that of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not the text of a ticket")]
pub struct NotATicket;

impl NotATicket {
    /// Always false: the same text would be refused again.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

impl FromStr for Ticket {
    type Err = NotATicket;

    fn from_str(text: &str) -> Result<Ticket, NotATicket> {
        fn number<T: FromStr>(text: &str) -> Result<T, NotATicket> {
            text.parse().map_err(|_| NotATicket)
        }
        let parts: Vec<&str> = text.splitn(7, '/').collect();
        let [topic, topic_id, partition, after, epoch, sequence, producer] = parts[..] else {
            return Err(NotATicket);
        };
        let source = Source {
            topic: Arc::from(topic),
            topic_id: number(topic_id)?,
            partition: number(partition)?,
            producer: Arc::from(producer),
        };
        let of_record = RecordNumber { epoch: number(epoch)?, sequence: number(sequence)? };
        Ok(Ticket { source, after: number(after)?, number: of_record })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_comes_back_from_its_text() {
        let text = "orders/17/3/1200/2/56/import of a/b";
        let ticket: Ticket = text.parse().expect("a ticket");
        assert_eq!(ticket.number, RecordNumber { epoch: 2, sequence: 56 });
        assert_eq!(&*ticket.source.producer, "import of a/b");
        assert_eq!(ticket.to_string(), text);
        for bad in ["", "orders/17/3/1200/2/56", "orders/17/x/1200/2/56/import"] {
            assert_eq!(bad.parse::<Ticket>(), Err(NotATicket), "{bad}");
        }
    }
}
