//! A map from ranges of offsets to values.
//!
//! Invariant: no span is empty, spans do not overlap, and two that touch have different values. So the memory
//! depends on how often the value changes, and not on the offsets. Tested by
//! `spans_are_the_runs_of_a_plain_array`.

use std::collections::BTreeMap;
use std::ops::Range;

/// The end and the value of each span, by its first offset.
#[derive(Clone, Debug)]
pub(crate) struct Spans<T>(BTreeMap<i64, (i64, T)>);

impl<T> Default for Spans<T> {
    fn default() -> Self {
        Spans(BTreeMap::new())
    }
}

impl<T: Copy + PartialEq> Spans<T> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (Range<i64>, T)> {
        self.0.iter().map(|(&first, &(end, value))| (first..end, value))
    }

    pub fn get(&self, offset: i64) -> Option<T> {
        self.0
            .range(..=offset)
            .next_back()
            .filter(|(_, (end, _))| offset < *end)
            .map(|(_, (_, value))| *value)
    }

    pub fn set(&mut self, mut offsets: Range<i64>, value: T) {
        if offsets.is_empty() {
            return;
        }
        self.remove(offsets.clone());
        if let Some((&first, &before)) = self.0.range(..offsets.start).next_back()
            && before == (offsets.start, value)
        {
            offsets.start = first;
        }
        if let Some(&(end, after)) = self.0.get(&offsets.end)
            && after == value
        {
            self.0.remove(&offsets.end);
            offsets.end = end;
        }
        self.0.insert(offsets.start, (offsets.end, value));
    }

    pub fn remove(&mut self, offsets: Range<i64>) {
        if offsets.is_empty() || self.is_empty() {
            return;
        }
        self.split_at(offsets.start);
        self.split_at(offsets.end);
        self.0.extract_if(offsets, |_, _| true).for_each(drop);
        if self.is_empty() {
            // Frees the memory: an emptied B-tree keeps its last node.
            *self = Spans::default();
        }
    }

    fn split_at(&mut self, offset: i64) {
        if let Some((_, (end, value))) = self.0.range_mut(..offset).next_back()
            && *end > offset
        {
            let rest = (std::mem::replace(end, offset), *value);
            self.0.insert(offset, rest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_the_runs_of_a_plain_array() {
        const OFFSETS: i64 = 5;
        let ranges = || (0..=OFFSETS).flat_map(|first| (0..=OFFSETS).map(move |end| (first, end)));
        let changes =
            Vec::from_iter(ranges().flat_map(|range| [None, Some(0), Some(1)].map(|value| (range, value))));
        let (mut spans, mut plain) = (Spans::default(), [None; OFFSETS as usize]);
        // Applies every ordered pair of changes.
        for &((first, end), value) in
            changes.iter().flat_map(|one| changes.iter().flat_map(move |next| [one, next]))
        {
            match value {
                Some(value) => spans.set(first..end, value),
                None => spans.remove(first..end),
            }
            (first..end).for_each(|offset| plain[offset as usize] = value);
            let mut end = 0;
            let runs = plain.chunk_by(PartialEq::eq).filter_map(|run| {
                end += run.len() as i64;
                Some((end - run.len() as i64..end, run[0]?))
            });
            assert!(spans.iter().eq(runs), "{spans:?} for {plain:?}");
        }
    }
}
