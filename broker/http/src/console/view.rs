//! The parts of a page.

use super::chart::Chart;
use super::display::shown;
use super::form::Form;
use super::table::{Cell, Link, State, Table};
use super::value::Code;

pub type Facts = Vec<(&'static str, Cell)>;

pub enum Block {
    /// The verdict with its findings, and this text beside it.
    Verdict(String),
    Note(State, String),
    Facts(Facts),
    Charts(Vec<Chart>),
    Squares(&'static str, Vec<Square>),
    Code(Code),
    Table(Table),
    Records(Box<Records>),
    Record(Box<Record>),
}

/// A partition in a grid.
pub struct Square {
    pub link: Link,
    pub exact: String,
    /// The size of the partition relative to the largest one, from 0 to 4.
    pub shade: u8,
    pub state: State,
}

/// The records that a search has found, and its form.
#[derive(Default)]
pub struct Records {
    pub action: String,
    pub from: String,
    pub partitions: String,
    pub filter: String,
    pub table: Table,
    pub errors: Vec<String>,
    pub progress: String,
    pub percent: Option<i64>,
    pub more: Link,
    /// The page is not full and the limit for a search is not reached, so the script loads `more` by itself.
    pub is_unfinished: bool,
    /// The address of the records that arrive after these.
    pub newer: String,
}

/// One record.
pub struct Record {
    pub link: Link,
    pub again: Form,
    pub facts: Facts,
    pub parts: Vec<Code>,
}

#[derive(Default)]
pub struct Page {
    /// The page's entry in the navigation.
    pub section: &'static str,
    /// The links to the pages above this one.
    pub path: Vec<Link>,
    pub title: String,
    pub forms: Vec<Form>,
    pub tabs: Vec<Link>,
    pub blocks: Vec<Block>,
    /// The URL from which the script refreshes the page, if that is not the page's own URL.
    pub source: &'static str,
}

/// The refresh URL of a page whose blocks do not change. It returns only the verdict.
pub const ONLY_VERDICT: &str = "/console/verdict";

impl Page {
    /// The first page of a section.
    pub fn new(section: &'static str) -> Page {
        Page { section, title: section.to_owned(), ..Page::default() }
    }

    /// A page below the first one of its section.
    pub fn below(section: &'static str, title: &str) -> Page {
        let path = vec![Link::new(section, format!("/console/{}", section.to_lowercase()))];
        Page { section, path, title: shown(title), ..Page::default() }
    }

    pub fn add(&mut self, table: Table) {
        self.blocks.push(Block::Table(table));
    }

    pub fn has_charts(&self) -> bool {
        self.blocks.iter().any(|block| matches!(block, Block::Charts(_)))
    }
}
