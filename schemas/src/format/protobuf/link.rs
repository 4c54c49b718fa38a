//! Parses the text of a schema and of its imports, and resolves their names. No file is read: an import is a
//! reference or built in.

use std::collections::{BTreeSet, HashMap};

use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DescriptorPool, FileDescriptor, Value};

use super::built_in;
use super::descriptor::{descriptor_to_text, from_base64, read_descriptor};
use super::screen::Screen;
use crate::format::errors::{Invalid, quoted, shortened};
use crate::format::source::Source;
use crate::limits::MAX_DEPTH;

/// The path of the schema itself while it is linked.
const ROOT: &str = "<schema>";
/// The path of the schema in its descriptor, as in Confluent's registry.
const SERIALIZED_ROOT: &str = "default";

/// A schema, linked with its imports.
pub struct File {
    pub linked: FileDescriptor,
    /// The `FileDescriptorProto` for clients.
    pub encoded: Vec<u8>,
}

pub fn link(text: &str, references: &[Source<'_>]) -> Result<File, Invalid> {
    let references = references.iter().map(|source| (source.name, source.text)).collect();
    let mut linker = Linker { references, ..Linker::default() };
    let file = linker.parse(text)?;
    let imports = [
        ("dependency", file.dependency.iter().cloned().map(Value::String).collect()),
        ("public_dependency", file.public_dependency.iter().copied().map(Value::I32).collect()),
    ];
    linker.add(ROOT, file)?;
    let linked = linker.pool.get_file_by_name(ROOT).expect("the file was just added");
    let mut descriptor = read_descriptor(&linked.encode_to_vec(), &linker.pool)?;
    descriptor.set_field_by_name("name", Value::String(SERIALIZED_ROOT.into()));
    for (field, list) in imports {
        descriptor.set_field_by_name(field, Value::List(list));
    }
    Ok(File { linked, encoded: descriptor.encode_to_vec() })
}

#[derive(Default)]
struct Linker<'a> {
    references: HashMap<&'a str, &'a str>,
    pool: DescriptorPool,
    screen: Screen,
    /// For each linked file, the other files that an import of it makes visible.
    exports: HashMap<String, BTreeSet<String>>,
    /// The files that wait for their imports.
    open: Vec<String>,
}

impl Linker<'_> {
    fn parse(&mut self, text: &str) -> Result<FileDescriptorProto, Invalid> {
        let plain = self.screen.text(text)?;
        // Only the `Debug` form of the error has the line and column.
        let parsed = protox::file::File::from_source("line", &plain)
            .map_err(|error| Invalid(shortened(&format!("{error:?}").replacen("line:", "line ", 1), 300)))?;
        let mut file = FileDescriptorProto::from(parsed);
        // The source locations are dropped, because the linker would search all of them for each error.
        file.source_code_info = None;
        // Some clients register `descriptor.proto` itself. The built-in version takes its place.
        if file.package() == "google.protobuf"
            && file.message_type.iter().any(|message| message.name() == "FileDescriptorSet")
            && let Some(built_in) = well_known("google/protobuf/descriptor.proto")
        {
            return Ok(built_in);
        }
        self.screen.file(&file)?;
        // Confluent's converters write these options without their import.
        let uses_meta = ["file", "message", "field", "enum", "enum_value"]
            .iter()
            .any(|kind| plain.contains(&format!("(confluent.{kind}_meta)")));
        if uses_meta
            && file.package() != "confluent"
            && !file.dependency.iter().any(|path| path.ends_with("meta.proto"))
        {
            file.dependency.push(built_in::META.into());
        }
        Ok(file)
    }

    fn add(&mut self, path: &str, mut file: FileDescriptorProto) -> Result<(), Invalid> {
        self.open.push(path.to_owned());
        let mut direct = BTreeSet::new();
        let mut visible = BTreeSet::new();
        let mut exports = BTreeSet::new();
        for (index, import) in (0..).zip(&file.dependency) {
            if !direct.insert(import.clone()) {
                return Err(Invalid(format!("{} is imported twice", quoted(import))));
            }
            self.import(import)?;
            let further = &self.exports[import];
            self.screen.count(further.len())?;
            visible.extend(further.iter().cloned());
            if file.public_dependency.contains(&index) {
                exports.extend(further.iter().chain([import]).cloned());
            }
        }
        self.open.pop();
        // `prost-reflect` misses a public import of a public import, and takes exponential time if several
        // lead to the same file. So it gets all visible files as plain imports.
        file.dependency.extend(visible.difference(&direct).cloned());
        file.public_dependency.clear();
        file.name = Some(path.to_owned());
        self.pool.add_file_descriptor_proto(file).map_err(|error| {
            let error = Invalid(shortened(&error.to_string(), 300));
            if path == ROOT { error } else { error.in_reference(path) }
        })?;
        self.exports.insert(path.to_owned(), exports);
        Ok(())
    }

    fn import(&mut self, path: &str) -> Result<(), Invalid> {
        if self.exports.contains_key(path) {
            return Ok(());
        }
        if self.open.iter().any(|open| open == path) {
            return Err(Invalid(format!("{} imports itself", quoted(path))));
        }
        if self.open.len() > MAX_DEPTH {
            return Err(Invalid(format!("the imports are nested more than {MAX_DEPTH} levels deep")));
        }
        let file = if let Some(file) = well_known(path) {
            file
        } else if let Some(&text) = self.references.get(path) {
            self.reference(text).map_err(|error| error.in_reference(path))?
        } else if let Some(text) = built_in::text(path) {
            self.parse(&text)?
        } else {
            return Err(Invalid(format!("the import {} is neither a reference nor built in", quoted(path))));
        };
        self.add(path, file)
    }

    fn reference(&mut self, text: &str) -> Result<FileDescriptorProto, Invalid> {
        match from_base64(text) {
            Some(encoded) => self.parse(&descriptor_to_text(&encoded, &DescriptorPool::global())?),
            None => self.parse(text),
        }
    }
}

/// A file of `google/protobuf/`.
fn well_known(path: &str) -> Option<FileDescriptorProto> {
    let mut file = DescriptorPool::global().get_file_by_name(path)?.file_descriptor_proto().clone();
    file.source_code_info = None;
    Some(file)
}
