//! Standard output for records. They are escaped only for a terminal.

use std::io::{self, IsTerminal, Write};
use std::ops::{Deref, DerefMut};

use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::output::Output;
use ringlog_client::ConsumedRecord;

use super::decoder::{DecodeArgs, Decoder};
use super::format::Format;

/// An [`Output`] that can also write records.
pub struct RecordOutput {
    output: Output,
    is_terminal: bool,
    decoder: Option<Decoder>,
}

impl RecordOutput {
    /// Opens standard output for records as they are stored.
    pub fn open() -> Result<RecordOutput, Failure> {
        Ok(RecordOutput { output: Output::open()?, is_terminal: io::stdout().is_terminal(), decoder: None })
    }

    /// Opens standard output for records that are decoded as these flags say.
    pub fn decoding(args: &DecodeArgs) -> Result<RecordOutput, Failure> {
        Ok(RecordOutput { decoder: args.decoder()?, ..RecordOutput::open()? })
    }

    /// Writes a record. The bytes may stay in the buffer.
    pub fn write_record(
        &mut self,
        format: &Format,
        record: &ConsumedRecord,
        null: &str,
    ) -> Result<(), Failure> {
        let decoded = self.decoder.as_mut().map(|decoder| decoder.decode(record, format)).transpose()?;
        let record = decoded.as_ref().unwrap_or(record);
        if self.is_terminal {
            return self.output.write(|out| out.write_all(format.escaped(record, null)?.as_bytes()));
        }
        self.output.write(|out| format.write(out, record, null))
    }
}

impl Deref for RecordOutput {
    type Target = Output;

    fn deref(&self) -> &Output {
        &self.output
    }
}

impl DerefMut for RecordOutput {
    fn deref_mut(&mut self) -> &mut Output {
        &mut self.output
    }
}
