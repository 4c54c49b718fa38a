//! The offsets that are being stored. Who asks for them meanwhile must ask again: with the earlier ones, the
//! next member of the group would go back.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ringlog_reactor::marks::mutant;

/// A partition, by the name of its topic.
type Place = (String, i32);

/// See the head of this file.
#[derive(Default)]
pub struct Arriving {
    /// How many offsets of each group and partition are being stored.
    groups: RefCell<BTreeMap<String, BTreeMap<Place, usize>>>,
}

/// While this exists, the offsets arrive.
pub struct Arrival<'a> {
    arriving: &'a Arriving,
    group: &'a str,
    places: Vec<Place>,
}

impl Arriving {
    /// Begins to store offsets of a group for these partitions.
    pub fn begin<'a, 'p>(&'a self, group: &'a str, places: impl Iterator<Item = &'p Place>) -> Arrival<'a> {
        let places: Vec<Place> = places.cloned().collect();
        let mut groups = self.groups.borrow_mut();
        let of_group = groups.entry(group.to_owned()).or_default();
        places.iter().for_each(|place| *of_group.entry(place.clone()).or_default() += 1);
        Arrival { arriving: self, group, places }
    }

    /// Whether no offset is being stored.
    pub fn is_empty(&self) -> bool {
        self.groups.borrow().is_empty()
    }

    /// Whether an offset for this partition is being stored.
    pub fn has(&self, group: &str, topic: &str, partition: i32) -> bool {
        let groups = self.groups.borrow();
        let place = || (topic.to_owned(), partition);
        groups.get(group).is_some_and(|places| places.contains_key(&place())) && !mutant("arriving-ignored")
    }
}

impl Drop for Arrival<'_> {
    fn drop(&mut self) {
        let mut groups = self.arriving.groups.borrow_mut();
        // There is none if all arrivals have no offsets.
        let Some(of_group) = groups.get_mut(self.group) else { return };
        for place in &self.places {
            match of_group.get_mut(place).expect("it was added at the beginning") {
                1 => drop(of_group.remove(place)),
                count => *count -= 1,
            }
        }
        if of_group.is_empty() {
            groups.remove(self.group);
        }
    }
}
