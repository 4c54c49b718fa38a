//! Work for other cores of the node.
//!
//! A core has one service of each type. Work for a core asks for a service by its type, so this module need
//! not know the services.

use std::any::Any;
use std::rc::Rc;

/// Work for a core.
pub type Work = Box<dyn FnOnce(&Services) + Send>;

/// The services of a core, for protocols and for other cores.
pub struct Services(Vec<Rc<dyn Any>>);

impl Services {
    /// Creates the services from values that all have different types.
    pub fn new(all: impl Into<Vec<Rc<dyn Any>>>) -> Services {
        Services(all.into())
    }

    /// Adds a value of a further type.
    pub fn add(&mut self, value: Rc<dyn Any>) {
        self.0.push(value);
    }

    /// The value of this type.
    pub fn get<C: 'static>(&self) -> Rc<C> {
        let mut found = self.0.iter().filter_map(|one| Rc::clone(one).downcast().ok());
        found.next().expect("all cores have the same services, see node/core_loop.rs")
    }
}
