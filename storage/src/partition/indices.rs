//! Gives out small unique numbers, to be used as indices of a table.

use std::cell::RefCell;
use std::rc::Rc;

#[derive(Default)]
struct Numbers {
    /// Numbers that were returned, to be used again.
    free: Vec<usize>,
    next: usize,
}

/// Allocates small unique numbers. Clones share the same pool.
#[derive(Clone, Default)]
pub(crate) struct Indices {
    numbers: Rc<RefCell<Numbers>>,
}

/// An allocated number. Dropping it returns the number to the pool.
pub(crate) struct Index {
    number: usize,
    of: Indices,
}

impl Indices {
    /// Allocates a number that is not in use.
    pub(crate) fn take(&self) -> Index {
        let numbers = &mut *self.numbers.borrow_mut();
        let number = numbers.free.pop().unwrap_or_else(|| {
            numbers.next += 1;
            numbers.next - 1
        });
        Index { number, of: self.clone() }
    }
}

impl Index {
    pub(crate) fn number(&self) -> usize {
        self.number
    }
}

impl Drop for Index {
    fn drop(&mut self) {
        self.of.numbers.borrow_mut().free.push(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_returned_number_is_used_again() {
        let indices = Indices::default();
        let [zero, one] = [indices.take(), indices.take()];
        assert_eq!([zero.number(), one.number()], [0, 1]);
        drop(zero);
        assert_eq!([indices.take().number(), one.number()], [0, 1]);
    }
}
