//! The pending work of unauthenticated clients, by their machine, so that one machine cannot displace the
//! others.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::ops::Bound;

/// The machine that has this address. With IPv6, one machine can choose any address of its network.
pub fn machine_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

/// Names one value.
#[derive(Clone, Copy, Debug)]
pub struct Ticket(IpAddr, u64);

/// Values by machine, each machine's in the order of their arrival.
#[derive(Debug)]
pub struct ByMachine<T> {
    machines: BTreeMap<IpAddr, BTreeMap<u64, T>>,
    len: usize,
    added: u64,
}

impl<T> Default for ByMachine<T> {
    fn default() -> ByMachine<T> {
        ByMachine { machines: BTreeMap::new(), len: 0, added: 0 }
    }
}

impl<T> ByMachine<T> {
    /// The number of values.
    #[expect(clippy::len_without_is_empty, reason = "it is only compared with limits")]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Adds the newest value of the machine with this address.
    pub fn add(&mut self, address: IpAddr, value: T) -> Ticket {
        (self.len, self.added) = (self.len + 1, self.added + 1);
        self.machines.entry(machine_of(address)).or_default().insert(self.added, value);
        Ticket(machine_of(address), self.added)
    }

    pub fn get_mut(&mut self, Ticket(machine, number): Ticket) -> Option<&mut T> {
        self.machines.get_mut(&machine)?.get_mut(&number)
    }

    pub fn remove(&mut self, Ticket(machine, number): Ticket) -> Option<T> {
        let own = self.machines.get_mut(&machine)?;
        let value = own.remove(&number)?;
        if own.is_empty() {
            self.machines.remove(&machine);
        }
        self.len -= 1;
        Some(value)
    }

    /// Removes the values that are not to be kept.
    pub fn retain(&mut self, is_kept: impl Fn(&T) -> bool) {
        self.machines.values_mut().for_each(|own| own.retain(|_, value| is_kept(value)));
        self.machines.retain(|_, own| !own.is_empty());
        self.len = self.machines.values().map(BTreeMap::len).sum();
    }

    /// Removes the oldest value of the machine that has the most.
    pub fn take_oldest_of_largest(&mut self) -> Option<T> {
        let oldest = self
            .machines
            .iter()
            .filter_map(|(machine, own)| Some((own.len(), *own.keys().next()?, *machine)));
        let (_, number, machine) = oldest.max_by_key(|(len, number, _)| (*len, Reverse(*number)))?;
        self.remove(Ticket(machine, number))
    }

    /// Removes the oldest or the newest value of the first machine after `before`. Also returns that machine.
    pub fn take_after(&mut self, before: Option<IpAddr>, is_newest: bool) -> Option<(IpAddr, T)> {
        let after = before.map_or(Bound::Unbounded, Bound::Excluded);
        let (&machine, own) = self.machines.range((after, Bound::Unbounded)).next()?;
        let number = *if is_newest { own.keys().next_back() } else { own.keys().next() }?;
        Some((machine, self.remove(Ticket(machine, number))?))
    }

    pub fn into_values(self) -> impl Iterator<Item = T> {
        self.machines.into_values().flat_map(BTreeMap::into_values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machine_with_the_most_loses_its_oldest() {
        let mut all = ByMachine::default();
        let addresses =
            ["10.0.0.2", "2001:db8::1", "2001:db8::2", "2001:db8:0:1::1", "2001:db8::3", "::ffff:10.0.0.2"];
        let tickets =
            Vec::from_iter((0..).zip(addresses).map(|(at, address)| all.add(address.parse().unwrap(), at)));
        assert_eq!([(); 5].map(|()| all.take_oldest_of_largest().unwrap()), [1, 0, 2, 3, 4]);
        assert_eq!((all.remove(tickets[0]), all.len()), (None, 1));
        all.add([1; 4].into(), 6);
        all.retain(|value| *value < 6);
        assert_eq!((all.len(), Vec::from_iter(all.into_values())), (1, vec![5]));
    }
}
