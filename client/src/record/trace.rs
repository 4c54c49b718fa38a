//! The header `traceparent` of W3C Trace Context, and spans that follow it.

use bytes::Bytes;
use tracing::Span;

use super::{ConsumedRecord, Record};

const TRACEPARENT: &str = "traceparent";

impl Record {
    /// Sets the header `traceparent`, and removes an earlier one. The value is
    /// `00-<trace id>-<span id>-<flags>`, as OpenTelemetry's `TraceContextPropagator` writes it.
    pub fn traceparent(mut self, value: impl Into<Bytes>) -> Self {
        self.headers.retain(|header| header.name != TRACEPARENT);
        self.header(TRACEPARENT, value)
    }
}

impl ConsumedRecord {
    /// The header `traceparent`, if it is valid by W3C Trace Context.
    pub fn traceparent(&self) -> Option<&str> {
        let text = str::from_utf8(self.header(TRACEPARENT)?).ok()?;
        ids(text).map(|_| text)
    }

    /// A span `process` for the work on this record, at level `INFO`. It has OpenTelemetry's fields for
    /// messaging, and `trace_id` and `parent_id` from the header `traceparent`. If the span is disabled, the
    /// headers are not read.
    ///
    /// With `tracing-opentelemetry`, also extract a context from
    /// [`traceparent`](ConsumedRecord::traceparent), and pass it to the span's `set_parent`.
    pub fn span(&self) -> Span {
        let ids = || self.traceparent().and_then(ids);
        tracing::info_span!(
            "process",
            otel.kind = "consumer",
            messaging.system = "ringlog",
            messaging.destination.name = &*self.topic,
            messaging.destination.partition.id = self.partition,
            messaging.ringlog.offset = self.offset,
            trace_id = ids().map(|(trace, _)| trace),
            parent_id = ids().map(|(_, parent)| parent),
        )
    }
}

/// The trace id and the parent id. Later versions than 00 may add fields.
fn ids(traceparent: &str) -> Option<(&str, &str)> {
    let mut fields = traceparent.split('-');
    let is_hex = |field: &str| field.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    let mut next = |digits| fields.next().filter(|field| field.len() == digits && is_hex(field));
    let (version, trace, parent, _flags) = (next(2)?, next(32)?, next(16)?, next(2)?);
    let is_zero = |id: &str| id.bytes().all(|digit| digit == b'0');
    let is_known = version != "ff" && (version != "00" || fields.next().is_none());
    (is_known && !is_zero(trace) && !is_zero(parent)).then_some((trace, parent))
}
