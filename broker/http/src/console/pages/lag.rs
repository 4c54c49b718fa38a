//! The cells that tables of groups share.

use crate::console::display::{self, group_path};
use crate::console::table::{Cell, Look};
use crate::console::verdict::progress;
use crate::figures::Reader;

pub fn name_cell(name: &str) -> Cell {
    Cell::text(name).link(group_path(name))
}

pub fn kind_cell(is_queue: bool) -> Cell {
    Cell::text(if is_queue { "queue" } else { "consumers" }).look(Look::Dim)
}

/// The progress of a group or queue, and its lag as a time and in records.
pub fn lag_cells(reader: Option<&Reader>) -> [Cell; 3] {
    let (lag, state) = (reader.and_then(|reader| reader.lag), reader.map(progress));
    let uncommitted = reader.map(|reader| reader.uncommitted).filter(|records| *records > 0);
    let records = lag.map(|(records, _)| records).or(uncommitted);
    [
        state.map_or(Cell::figure(None, display::count), |(state, label)| Cell::state(state, &label)),
        Cell::figure(lag.map(|(_, seconds)| seconds), display::time),
        Cell::figure(records.map(|records| records as f64), display::count),
    ]
}
