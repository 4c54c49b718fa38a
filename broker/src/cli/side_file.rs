//! `ringlog side-file`: lists and prints the records that a replica has kept before its log was cut.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::config;
use bytes::Bytes;
use clap::{Args, Subcommand};
use jiff::Timestamp;
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::output::Output;
use ringlog_client::{ConsumedRecord, Header};
use ringlog_protocol::batch::{BatchHeader, Compression, Marker, RecordIter, records_section};
use ringlog_protocol::codec;
use ringlog_protocol::limits::MAX_DECOMPRESSED_BYTES;
use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::say;
use ringlog_storage::format::FormatError;
use ringlog_storage::format::side_file::{SideFileHeader, SideFileReader, SideItem};
use ringlog_storage::{SIDE_FILES, is_side_file};
use serde_json::json;

use super::format::Format;
use super::records::RecordOutput;

/// List and print the records that a replica has kept before its log was cut
///
/// A follower cuts its log where it differs from the leader's. If the removed records may have been
/// acknowledged, it first copies them into a side file in its data directory. These commands read that
/// directory, also while the broker runs. Only you remove a side file: delete it when you are done with it.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog side-file list --data /var/lib/ringlog
  ringlog side-file print FILE --format '%o %k %v\\n'
  ringlog side-file print FILE --committed --format json > saved.jsonl
  ringlog produce orders --format json --compression zstd --name saved-1 --resume saved.jsonl")]
pub struct SideFileArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List the side files of a data directory, the oldest first
    ///
    /// Records below HIGH-WATERMARK were acknowledged; later ones may have been. Exit code 1: the header of a
    /// file cannot be read; 2: the directory cannot be read.
    #[command(after_help = "\
Examples:
  ringlog side-file list --data /var/lib/ringlog
  ringlog side-file list --data /var/lib/ringlog --json | jq -r '.[].file'")]
    List {
        /// The data directory
        #[arg(long, value_name = "DIR", default_value = config::default_data_dir())]
        data: PathBuf,
        /// Print the list as JSON
        #[arg(long)]
        json: bool,
    },
    Print(PrintArgs),
}

/// Print the records of a side file, as `ringlog consume` does
///
/// Of a corrupt or truncated file, it prints what can be read, and names the missing offsets on standard
/// error.
/// Exit code 0: all records are printed; 1: some are not; 2: the file cannot be opened.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog side-file print FILE --format '%o %T %k %v\\n'
  ringlog side-file print FILE --committed --format json > saved.jsonl
  ringlog produce orders --format json --compression zstd --name saved-1 --resume saved.jsonl

The last two commands append the records again, to the same partition, with new offsets. A record that was
written compressed may fit only with --compression. If `produce` is interrupted, run it again: with --name and
--resume it appends no record twice. Choose another name for each side file.
For the log `N-schedule`, add `--deliver-at header`. The log `N-state` has the states of queues, and no records.
`ringlog consume --help` describes the formats.")]
struct PrintArgs {
    /// The side file, as `ringlog side-file list` names it
    file: PathBuf,
    /// Only records without a transaction, and those whose transaction is committed in this file
    #[arg(long)]
    committed: bool,
    /// Only records from this offset on, and those of transactions that have not ended before it
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    from: Option<i64>,
    /// What to print for a null key, value or header value [default: nothing]
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    null: String,
    /// What to print of each record
    #[arg(
        long,
        value_name = "FORMAT|json",
        default_value = "%v\\n",
        default_value_if("json", "true", "json")
    )]
    format: Format,
    /// Short for --format json
    #[arg(long, conflicts_with = "format")]
    json: bool,
}

/// Runs the subcommand.
pub fn run(args: &SideFileArgs) -> Result<(), Failure> {
    let mut output = RecordOutput::open()?;
    let is_whole = match &args.command {
        Command::List { data, json } => list(data, *json, &mut output)?,
        Command::Print(args) => print(args, &mut output)?,
    };
    if is_whole { Ok(()) } else { Err(Failure::Told(1)) }
}

fn open(path: &Path) -> Result<SideFileReader<File>, Failure> {
    let opened = File::open(path).and_then(SideFileReader::new);
    opened.map_err(|error| Failure::refused(Failure::cannot_read(path)(error).message()))
}

fn side_files(data: &Path) -> Result<Vec<PathBuf>, Failure> {
    let data = config::data_folder(data.to_path_buf()).map_err(Failure::refused)?;
    let unreadable = |path: &Path, error| {
        Failure::refused(format!(
            "cannot read {}: {error}; name the data directory with --data",
            path.display()
        ))
    };
    let dir = data.join(SIDE_FILES);
    let entries = match fs::read_dir(&dir).and_then(Iterator::collect::<Result<Vec<_>, _>>) {
        // A wrong directory must not look like one without side files.
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let topics = data.join("topics");
            return fs::metadata(&topics).map(|_| Vec::new()).map_err(|error| unreadable(&topics, error));
        }
        entries => entries.map_err(|error| unreadable(&dir, error))?,
    };
    let is_wanted = |entry: &&fs::DirEntry| entry.file_name().to_str().is_some_and(is_side_file);
    Ok(entries.iter().filter(is_wanted).map(fs::DirEntry::path).collect())
}

/// Lists the side files. Returns false if a header cannot be read.
fn list(data: &Path, as_json: bool, output: &mut Output) -> Result<bool, Failure> {
    let paths = side_files(data)?;
    let mut files: Vec<(&PathBuf, SideFileHeader)> = Vec::new();
    for path in &paths {
        match open(path).map(|reader| reader.header().cloned()) {
            Ok(Ok(header)) => files.push((path, header)),
            Ok(Err(error)) => say!(
                "ringlog: the header of {} cannot be read: {error}; `ringlog side-file print` prints what is left",
                path.display()
            ),
            Err(failure) => say!("ringlog: {}", failure.message()),
        }
    }
    files.sort_cold_by_key(|(path, header)| (header.kept_at_ms, *path));
    if as_json {
        let rows = files.iter().map(|(path, header)| {
            json!({
                "file": path.to_string_lossy(),
                "topic": header.topic_name,
                "topic_id": header.id.topic,
                "partition": header.id.records().partition,
            "log": header.id.label(),
                "first_offset": header.offsets.start,
                "end_offset": header.offsets.end,
                "high_watermark": header.high_watermark,
                "kept_at": header.kept_at_ms,
            })
        });
        output.write_json(&rows.collect::<Vec<_>>())?;
    } else if paths.is_empty() {
        say!("no side files");
    } else {
        let rows = files.iter().map(|(path, header)| {
            let time = Timestamp::from_millisecond(header.kept_at_ms);
            [
                header.topic_name.clone(),
                header.id.label(),
                format!("{} to {}", header.offsets.start, header.offsets.end - 1),
                header.high_watermark.to_string(),
                time.map_or_else(|_| header.kept_at_ms.to_string(), |time| format!("{time:.0}")),
                path.display().to_string(),
            ]
        });
        output.write_table(["TOPIC", "PARTITION", "OFFSETS", "HIGH-WATERMARK", "KEPT", "FILE"], rows)?;
    }
    Ok(files.len() == paths.len())
}

/// Prints the records of a side file. Returns false if a part of the file cannot be read.
fn print(args: &PrintArgs, output: &mut RecordOutput) -> Result<bool, Failure> {
    args.format.warn_if_constant();
    let (mut reader, file) = (open(&args.file)?, args.file.display());
    let topic: Arc<str> = match reader.header() {
        Ok(header) => header.topic_name.as_str().into(),
        Err(error @ FormatError::Version { .. }) => {
            return Err(Failure::refused(format!("{file}: {error}; use a newer version of ringlog")));
        }
        Err(error) => {
            say!("ringlog: the header of {file} cannot be read: {error}; records may be missing");
            "".into()
        }
    };
    let mut is_whole = reader.header().is_ok();
    let markers = if args.committed || args.from.is_some() { markers(&args.file)? } else { BTreeMap::new() };
    while let Some(item) = reader.read().map_err(Failure::cannot_read(&args.file))? {
        let (offsets, why) = match item {
            SideItem::Lost(offsets) => (offsets, "the file is corrupt or truncated".to_owned()),
            SideItem::Batch(_, header, _) if header.is_control() => continue,
            SideItem::Batch(_, header, _) if args.committed && !is_committed(&markers, &header) => continue,
            SideItem::Batch(id, header, batch) => {
                let from = args.from.filter(|from| !is_open_at(&markers, &header, *from)).unwrap_or(0);
                match print_batch(args, (&topic, id.records().partition, from), &header, &batch, output)? {
                    Ok(()) => continue,
                    Err(why) => (header.base_offset..header.next_offset(), why),
                }
            }
        };
        output.flush()?;
        say!("ringlog: offsets {} to {} of {file} cannot be read: {why}", offsets.start, offsets.end - 1);
        is_whole = false;
    }
    output.flush()?;
    Ok(is_whole)
}

/// Whether each marker of a file commits its transaction, by producer and offset.
fn markers(path: &Path) -> Result<BTreeMap<(i64, i64), bool>, Failure> {
    let (mut reader, mut markers) = (open(path)?, BTreeMap::new());
    while let Some(item) = reader.read().map_err(Failure::cannot_read(path))? {
        if let SideItem::Batch(_, header, batch) = item
            && let Some(marker) = Marker::read(&header, &batch)
        {
            markers.insert((marker.producer_id, header.base_offset), marker.is_commit);
        }
    }
    Ok(markers)
}

/// Whether a batch is committed. For a transactional batch, the next marker of its producer decides.
fn is_committed(markers: &BTreeMap<(i64, i64), bool>, header: &BatchHeader) -> bool {
    let mut later = markers.range((header.producer_id, header.base_offset)..=(header.producer_id, i64::MAX));
    !header.is_transactional() || later.next().is_some_and(|(_, is_commit)| *is_commit)
}

/// Whether a batch belongs to a transaction that has no marker before this offset.
fn is_open_at(markers: &BTreeMap<(i64, i64), bool>, header: &BatchHeader, offset: i64) -> bool {
    let mut later = markers.range((header.producer_id, header.base_offset)..=(header.producer_id, i64::MAX));
    header.is_transactional() && later.next().is_none_or(|((_, end), _)| *end >= offset)
}

/// Prints the records of a batch from an offset on. The inner error says why they cannot be read.
fn print_batch(
    args: &PrintArgs,
    (topic, partition, from): (&Arc<str>, u32, i64),
    header: &BatchHeader,
    batch: &Bytes,
    output: &mut RecordOutput,
) -> Result<Result<(), String>, Failure> {
    let packed = batch.slice_ref(records_section(batch));
    let section = match header.compression() {
        Some(Compression::None) => packed,
        Some(codec) => match codec::decompress(codec, &packed, MAX_DECOMPRESSED_BYTES) {
            Ok(unpacked) => unpacked.into(),
            Err(error) => return Ok(Err(error.to_string())),
        },
        None => return Ok(Err("its compression is unknown".to_owned())),
    };
    let slice = |bytes: &[u8]| section.slice_ref(bytes);
    for record in RecordIter::new(header, &section) {
        let record = match record {
            Ok(record) if record.offset(header) < from => continue,
            Ok(record) => record,
            Err(error) => return Ok(Err(error.to_string())),
        };
        let headers = record.headers.into_iter();
        let headers = headers.map(|one| Header { name: one.key_lossy().into(), value: one.value.map(slice) });
        let record = ConsumedRecord {
            topic: Arc::clone(topic),
            partition,
            offset: record.offset(header),
            timestamp_ms: record.timestamp_ms(header),
            key: record.key.map(slice),
            value: record.value.map(slice),
            headers: headers.collect(),
        };
        output.write_record(&args.format, &record, &args.null)?;
    }
    Ok(Ok(()))
}
