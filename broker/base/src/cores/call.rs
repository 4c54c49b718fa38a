//! Work for other cores of the node.
//!
//! A core offers some values to the others, one of each type. Work for a core gets the one that it asks for.
//! So this folder need not know them.

use std::any::Any;
use std::rc::Rc;

/// Work for a core.
pub type Work = Box<dyn FnOnce(&Offers) + Send>;

/// What a core offers to the others.
pub struct Offers(Vec<Rc<dyn Any>>);

impl Offers {
    /// These values, each of another type.
    pub fn new(all: impl Into<Vec<Rc<dyn Any>>>) -> Offers {
        Offers(all.into())
    }

    /// Adds a value of a further type.
    pub fn add(&mut self, value: Rc<dyn Any>) {
        self.0.push(value);
    }

    /// The value of this type.
    pub fn get<C: 'static>(&self) -> Rc<C> {
        let mut found = self.0.iter().filter_map(|one| Rc::clone(one).downcast().ok());
        found.next().expect("all cores offer the same, see node/core_loop.rs")
    }
}
