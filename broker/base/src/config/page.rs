//! Compares the tables of docs/configuration.md with the settings. `RINGLOG_WRITE_PAGES=1` writes them.

use std::path::Path;

use clap::Arg;
use ringlog_reactor::cold::ColdSort;

use super::sources::flags;
use super::variables::variable_of;

/// The page is written by hand up to this line.
const FIRST_LINE: &str = "## Broker\n";

fn row(flag: &Arg) -> String {
    let (key, help) = (flag.get_long().unwrap(), flag.get_help().unwrap().to_string());
    let (meaning, default) = help.split_once(" [default: ").unwrap_or((&help, "]"));
    let values = Vec::from_iter(flag.get_possible_values().iter().map(|value| value.get_name().to_owned()));
    let form = flag.get_value_names().unwrap()[0].to_string();
    let form = if form == "MODE" { values.join("|") } else { form };
    let older = flag.get_env().map(|name| format!(", `{}`", name.display())).unwrap_or_default();
    let cells = [
        format!("`{key}`"),
        format!("`{form}`"),
        default.strip_suffix(']').unwrap().to_owned(),
        meaning.to_owned(),
        format!("`{}`{older}", variable_of(key)),
    ];
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}

fn tables() -> String {
    let (flags, mut text, mut last) = (flags(), String::new(), None);
    let mut shown = Vec::from_iter(flags.get_arguments().filter(|flag| !flag.is_hide_set()));
    let headings = Vec::from_iter(shown.iter().map(|flag| flag.get_help_heading()));
    shown.sort_cold_by_key(|flag| headings.iter().position(|heading| *heading == flag.get_help_heading()));
    for flag in shown {
        let heading = flag.get_help_heading().unwrap_or("Broker");
        if last.replace(heading) != Some(heading) {
            let (title, page) = heading.split_once(" (see docs/").unwrap_or((heading, ")"));
            text += &format!("\n## {title}\n\n");
            if let Some(page) = page.strip_suffix(')').filter(|page| !page.is_empty()) {
                text += &format!("[{page}]({page}) explains these settings.\n\n");
            }
            text += "| setting | value | default | meaning | variable |\n|---|---|---|---|---|\n";
        }
        text += &row(flag);
    }
    text.trim_start().to_owned()
}

#[test]
fn the_page_has_each_setting_as_it_is_declared() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/configuration.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let wanted = page[..page.find(FIRST_LINE).unwrap()].to_owned() + &tables();
    if std::env::var_os("RINGLOG_WRITE_PAGES").is_some() {
        return std::fs::write(path, wanted).unwrap();
    }
    assert!(page == wanted, "run this test with RINGLOG_WRITE_PAGES=1 to update docs/configuration.md");
}
