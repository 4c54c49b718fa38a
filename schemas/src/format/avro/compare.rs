//! Decides whether one Avro schema can read the records of another, by the specification's "Schema
//! Resolution". As in the Java library, logical types are ignored.

use std::collections::HashSet;

use super::{Field, Id, Type, Types, split};
use crate::format::proof::{self, Budget, Need, TooComplex};

/// A type of the reader, and a type of the writer that it must read.
type Claim = (Id, Id);

pub fn cannot_read(reader: &Types, writer: &Types) -> Vec<String> {
    proof::failures((reader.root, writer.root), |&claim, budget| needs(reader, writer, claim, budget))
}

fn needs(
    readers: &Types,
    writers: &Types,
    (reader_id, writer_id): Claim,
    budget: &mut Budget,
) -> Result<Vec<Need<Claim>>, TooComplex> {
    let reader = &readers.all[reader_id];
    let writer = &writers.all[writer_id];
    let here = |claim| Need::Also(String::new(), claim);
    let need = match (reader, writer) {
        (_, Type::Union(branches)) => return Ok(branches.iter().map(|&id| here((reader_id, id))).collect()),
        (Type::Union(branches), _) => {
            let names =
                branches.iter().filter_map(|&id| readers.all[id].name()).map(|name| steps(&name.full));
            budget.spend(
                names.sum::<usize>() + branches.len() * writer.name().map_or(0, |name| steps(&name.full) - 1),
            )?;
            let matching = branches.iter().filter(|&&id| matches(&readers.all[id], writer));
            match matching.map(|&id| (id, writer_id)).collect::<Vec<Claim>>() {
                // If only one branch can match, the reasons of that branch are more exact.
                claims if claims.len() == 1 => here(claims[0]),
                claims => Need::OneOf(
                    claims,
                    format!("no branch of the reader's union can read the writer's {}", writer.describe()),
                ),
            }
        }
        _ if !matches(reader, writer) => {
            let hint =
                if reader.keyword() == writer.keyword() { "; an alias can give the old name" } else { "" };
            let reader = reader.describe();
            let writer = writer.describe();
            Need::Never(format!("the reader's {reader} cannot read the writer's {writer}{hint}"))
        }
        (Type::Array(reader), Type::Array(writer)) => Need::Also("items".into(), (*reader, *writer)),
        (Type::Map(reader), Type::Map(writer)) => Need::Also("values".into(), (*reader, *writer)),
        (Type::Fixed { name, size, .. }, Type::Fixed { size: written, .. }) if size != written => {
            Need::Never(format!(
                "{} has {size} bytes for the reader, and {written} for the writer",
                name.full
            ))
        }
        (Type::Enum { name, symbols, has_default: false }, Type::Enum { symbols: written, .. }) => {
            budget.spend(symbols.iter().chain(written).map(|symbol| steps(symbol)).sum())?;
            let known: HashSet<&String> = symbols.iter().collect();
            let Some(symbol) = written.iter().find(|symbol| !known.contains(symbol)) else {
                return Ok(Vec::new());
            };
            Need::Never(format!(
                "the reader's enum {} lacks the symbol {symbol}, and has no default",
                name.full
            ))
        }
        (Type::Record { fields, .. }, Type::Record { fields: written, places, .. }) => {
            let mut needs = Vec::new();
            for field in fields {
                let mut names = std::iter::once(&field.name).chain(&field.aliases);
                budget.spend(names.clone().map(|name| steps(name)).sum())?;
                needs.extend(field_need(
                    field,
                    names.find_map(|name| places.get(name)).map(|&at| &written[at]),
                ));
            }
            return Ok(needs);
        }
        _ => return Ok(Vec::new()),
    };
    Ok(vec![need])
}

fn field_need(field: &Field, written: Option<&Field>) -> Option<Need<Claim>> {
    match written {
        Some(written) => Some(Need::Also(field.name.clone(), (field.id, written.id))),
        None if field.has_default => None,
        None => Some(Need::Never(format!(
            "the reader's field {} has no default, and the writer does not have this field",
            field.name
        ))),
    }
}

/// Whether two types other than unions match. Their contents are not compared.
fn matches(reader: &Type, writer: &Type) -> bool {
    match (reader, writer) {
        (Type::Long, Type::Int)
        | (Type::Float, Type::Int | Type::Long)
        | (Type::Double, Type::Int | Type::Long | Type::Float)
        | (Type::String, Type::Bytes { .. })
        | (Type::Bytes { .. }, Type::String) => true,
        _ if reader.keyword() != writer.keyword() => false,
        _ => reader.name().zip(writer.name()).is_none_or(|(reader, writer)| {
            split(&reader.full).1 == split(&writer.full).1 || reader.aliases.contains(&writer.full)
        }),
    }
}

/// The cost of hashing a name.
fn steps(name: &str) -> usize {
    1 + name.len() / 64
}
