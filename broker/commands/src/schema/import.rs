//! `ringlog schema import`: copies another registry, with its ids and versions.
//!
//! Invariant: the new registry stays in the mode IMPORT until it has all versions, because it would otherwise
//! give away their ids. Tested by `an_import_that_fails_leaves_no_id_to_give_away`.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::say;
use serde_json::{Value, json};

use super::remote::{DEFAULT_URL, Refused, Remote, URL_VARIABLE, path_of};
use crate::failure::Failure;
use crate::output::counted;

/// Work with the schema registry
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog schema import http://old-registry:8081
  ringlog schema import http://old-registry:8081 --registry http://broker:8081 --force")]
pub struct SchemaArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Copy the subjects, versions, ids, compatibility levels and read-only modes of another registry
    ///
    /// Stop registrations at the old registry first. The command can be run again, also after a failure.
    Import {
        /// The old registry, with USER:PASSWORD@ if it needs a login
        #[arg(value_name = "URL", env = "RINGLOG_IMPORT_URL", hide_env_values = true)]
        from: String,
        /// The new registry
        #[arg(long, value_name = "URL", env = URL_VARIABLE, hide_env_values = true, default_value = DEFAULT_URL)]
        registry: String,
        /// Import also if the new registry has other schemas. Their ids and versions are not changed
        #[arg(long)]
        force: bool,
    },
}

/// A subject and the number of a version.
type Place = (String, i64);

/// What the old registry has.
#[derive(Default)]
struct Export {
    versions: BTreeMap<Place, Value>,
    deleted: BTreeSet<Place>,
    /// The configurations, by their paths.
    configs: BTreeMap<String, Value>,
    /// The modes of read-only subjects, by their paths.
    modes: BTreeMap<String, Value>,
    /// The highest id that the old registry has assigned, if that is higher than those of `versions`.
    deleted_id: Option<u64>,
}

/// Runs `schema import`.
pub fn run(
    SchemaArgs { command: Command::Import { from, registry, force } }: &SchemaArgs,
) -> Result<(), Failure> {
    let registry = Some(registry.trim()).filter(|url| !url.is_empty()).unwrap_or(DEFAULT_URL);
    let (old, new) = (Remote::at(from)?, Remote::at(registry)?);
    if old.to_string() == new.to_string() {
        return Err(Failure::refused("the URL is that of the new registry; name that one with --registry"));
    }
    let export = Export::fetch(&old)?;
    let force = *force || export.covers(&new)?;
    let import = json!({ "mode": "IMPORT" });
    new.send::<Value>("PUT", &format!("/mode?force={force}"), Some(&import))
        .map_err(|refused| Failure::said(refused.why.replace("?force=true", "--force")))?;
    // After an earlier run, these subjects would refuse all changes.
    for path in export.modes.keys() {
        if_there(new.send::<Value>("DELETE", path, None))?;
    }
    let mut failures = 0;
    let mut send = |what: String, method, path: String, body| match new.send::<Value>(method, &path, body) {
        // These errors are about one item. After any other error, the next request would fail too.
        Err(Refused { status: Some(404 | 409 | 413 | 422), why }) => {
            say!("ringlog: cannot {what}: {why}");
            failures += 1;
            Ok(())
        }
        sent => sent.map(drop),
    };
    let order = export.references_first();
    for place @ (subject, number) in &order {
        let path = format!("{}/versions", path_of("subjects", subject));
        send(format!("import version {number} of `{subject}`"), "POST", path, Some(&export.versions[place]))?;
    }
    let reserved = export.deleted_id.map(|id| json!({ "maxId": id }));
    if let Some(body) = &reserved {
        send("reserve the deleted ids".to_owned(), "PUT", "/schemas/reserved".to_owned(), Some(body))?;
    }
    for (subject, number) in order.iter().rev().filter(|place| export.deleted.contains(place)) {
        let path = format!("{}/versions/{number}", path_of("subjects", subject));
        send(format!("delete version {number} of `{subject}`"), "DELETE", path, None)?;
    }
    for (path, setting) in export.configs.iter().chain(&export.modes) {
        send(format!("set {path}"), "PUT", path.clone(), Some(setting))?;
    }
    if failures > 0 {
        return Err(Failure::said(format!(
            "{} failed, so {new} stays in the mode IMPORT; run this again, or end that mode with DELETE /mode",
            counted(failures, "request")
        )));
    }
    new.send::<Value>("DELETE", "/mode", None)?;
    let subjects = order.iter().map(|(subject, _)| subject).collect_cold::<BTreeSet<_>>().len();
    say!("imported {} of {}", counted(order.len(), "version"), counted(subjects, "subject"));
    Ok(())
}

/// Turns the status 404 into `None`.
fn if_there<T>(answer: Result<T, Refused>) -> Result<Option<T>, Refused> {
    match answer {
        Err(Refused { status: Some(404), .. }) => Ok(None),
        answer => answer.map(Some),
    }
}

/// The modes of the read-only subjects, by their paths.
fn read_only_modes(old: &Remote, subjects: &[String]) -> Result<BTreeMap<String, Value>, Refused> {
    let mut modes = BTreeMap::new();
    let global = match old.get::<Value>("/mode") {
        Ok(global) => global,
        // Not all registries have modes.
        Err(Refused { why, .. }) => {
            say!("ringlog: warning: the modes of subjects are not copied: {why}");
            return Ok(modes);
        }
    };
    for path in subjects.iter().map(|subject| path_of("mode", subject)) {
        modes.extend(if_there(old.get::<Value>(&path))?.map(|mode| (path, mode)));
    }
    // Some registries answer with the global mode for each subject, and it may be READONLY only for the move.
    if modes.len() == subjects.len() && modes.values().all(|mode| *mode == global) {
        modes.clear();
    }
    modes.retain(|_, mode| mode["mode"].as_str().is_some_and(|name| name.starts_with("READONLY")));
    Ok(modes)
}

impl Export {
    /// Whether the new registry has only versions of this export, as after an earlier run.
    fn covers(&self, new: &Remote) -> Result<bool, Refused> {
        for subject in new.get::<Vec<String>>("/subjects")? {
            let path = path_of("subjects", &subject);
            for number in new.get::<Vec<i64>>(&format!("{path}/versions"))? {
                let Some(version) = self.versions.get(&(subject.clone(), number)) else { return Ok(false) };
                // The registry compares the schemas, because it may store them in another spelling.
                match new.send::<Value>("POST", &path, Some(version)) {
                    Ok(found) if found["id"] == version["id"] => {}
                    Ok(_) | Err(Refused { status: Some(404 | 413 | 422), .. }) => return Ok(false),
                    Err(refused) => return Err(refused),
                }
            }
        }
        Ok(true)
    }

    fn fetch(old: &Remote) -> Result<Export, Refused> {
        let mut export = Export::default();
        export.configs.insert("/config".to_owned(), old.get("/config")?);
        let subjects: Vec<String> = old.get("/subjects?deleted=true")?;
        for subject in &subjects {
            let (path, config) = (path_of("subjects", subject), path_of("config", subject));
            let live: BTreeSet<i64> = if_there(old.get(&format!("{path}/versions")))?.unwrap_or_default();
            for number in old.get::<Vec<i64>>(&format!("{path}/versions?deleted=true"))? {
                export.versions.insert(
                    (subject.clone(), number),
                    old.get(&format!("{path}/versions/{number}?deleted=true"))?,
                );
                export.deleted.extend((!live.contains(&number)).then(|| (subject.clone(), number)));
            }
            export.configs.extend(if_there(old.get(&config))?.map(|value| (config, value)));
        }
        export.modes = read_only_modes(old, &subjects)?;
        export.deleted_id = export.fetch_deleted_id(old)?;
        Ok(export)
    }

    fn fetch_deleted_id(&self, old: &Remote) -> Result<Option<u64>, Refused> {
        let copied = self.versions.values().filter_map(|version| version["id"].as_u64()).max();
        // A registry reports its highest id only together with a schema, and some hide soft-deleted ones.
        let shown = self.versions.iter().min_by_key(|(place, _)| self.deleted.contains(place));
        let ask = |(_, version): (_, &Value)| {
            if_there(old.get::<Value>(&format!("/schemas/ids/{}?fetchMaxId=true", version["id"])))
        };
        let highest = shown.map(ask).transpose()?.flatten().and_then(|answer| answer["maxId"].as_u64());
        if highest.is_none() {
            say!(
                "ringlog: warning: {old} does not report its highest id. If it has permanently deleted ids \
                 above {}, new schemas will get them again",
                copied.unwrap_or(0)
            );
        }
        Ok(highest.filter(|id| Some(*id) > copied))
    }

    /// All versions, each after those that it refers to.
    fn references_first(&self) -> Vec<Place> {
        let (mut order, mut seen) = (Vec::new(), BTreeSet::new());
        // With `true`, the references of the version are in `order` already.
        let mut waiting = Vec::from_iter(self.versions.keys().rev().map(|place| (place.clone(), false)));
        while let Some((place, is_ready)) = waiting.pop() {
            if is_ready {
                order.push(place);
            } else if let Some(version) = self.versions.get(&place).filter(|_| seen.insert(place.clone())) {
                let target = |one: &Value| {
                    Some(((one["subject"].as_str()?.to_owned(), one["version"].as_i64()?), false))
                };
                waiting.push((place, true));
                waiting.extend(version["references"].as_array().into_iter().flatten().filter_map(target));
            }
        }
        order
    }
}
