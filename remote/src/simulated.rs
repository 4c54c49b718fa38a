//! An object store for simulations. It is outside of all hosts, and has the faults of a real one.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use ringlog_reactor::{random_u64, sleep, wall_clock_ms};

use crate::bucket::{Bucket, Call, Error, Object};

thread_local! {
    /// The stores by name. They are thread-local, because a simulation has one thread.
    static STORES: RefCell<BTreeMap<String, Weak<State>>> = RefCell::default();
}

/// How a simulated store behaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Behaviour {
    /// Each call works, after a few milliseconds.
    #[default]
    Sound,
    /// Calls are slow, fail with or without their effect, return short ranges, or never return. The write of
    /// such a call happens up to a minute later.
    Faulty,
    /// No call returns.
    Hanging,
    /// Each call fails.
    Down,
}

#[derive(Default)]
struct State {
    objects: RefCell<BTreeMap<String, (Bytes, i64)>>,
    /// The delayed writes, each with its time. A write without content is a delete.
    late: RefCell<Vec<(i64, Write)>>,
    behaviour: Cell<Behaviour>,
    /// How far the clock of the store is ahead of its caller's.
    skew_ms: Cell<i64>,
    calls: Cell<u64>,
    fetched_bytes: Cell<u64>,
}

type Write = Vec<(String, Option<Bytes>)>;

/// A simulated store. Clones are the same one.
#[derive(Clone)]
pub struct SimulatedBucket(Rc<State>);

impl SimulatedBucket {
    /// An empty store with the address `sim://NAME`, for as long as a clone of it exists.
    pub fn create(name: &str) -> SimulatedBucket {
        let state = Rc::<State>::default();
        STORES.with_borrow_mut(|all| all.insert(name.to_owned(), Rc::downgrade(&state)));
        SimulatedBucket(state)
    }

    pub(crate) fn named(name: &str) -> Option<SimulatedBucket> {
        STORES.with_borrow(|all| all.get(name)?.upgrade().map(SimulatedBucket))
    }

    /// Sets how calls behave from now on.
    pub fn set_behaviour(&self, behaviour: Behaviour) {
        self.0.behaviour.set(behaviour);
    }

    /// Sets how far the times of new objects are ahead of the writer's clock.
    pub fn set_clock_skew(&self, skew_ms: i64) {
        self.0.skew_ms.set(skew_ms);
    }

    /// Copies all objects into a new store. As with `cp -r`, their times say nothing about their order.
    pub fn copy_as(&self, name: &str) -> SimulatedBucket {
        let copy = SimulatedBucket::create(name);
        for (name, (content, _)) in self.0.objects.borrow().iter() {
            let written_ms = wall_clock_ms() - (random_u64() % 1000) as i64;
            copy.0.objects.borrow_mut().insert(name.clone(), (content.clone(), written_ms));
        }
        copy
    }

    /// The names of all objects.
    pub fn names(&self) -> Vec<String> {
        self.0.objects.borrow().keys().cloned().collect()
    }

    /// The content of an object.
    pub fn content(&self, name: &str) -> Option<Bytes> {
        self.0.objects.borrow().get(name).map(|(content, _)| content.clone())
    }

    /// Writes an object at once, or deletes it.
    pub fn set(&self, name: &str, content: Option<Bytes>) {
        self.0.apply(vec![(name.to_owned(), content)]);
    }

    /// The number of calls so far, and the bytes that were read.
    pub fn used(&self) -> (u64, u64) {
        (self.0.calls.get(), self.0.fetched_bytes.get())
    }

    /// Simulates a call: applies `write`, and then runs `read`.
    fn call<T: 'static>(
        &self,
        write: Write,
        read: impl FnOnce(&State) -> Result<T, Error> + 'static,
    ) -> Call<T> {
        let state = Rc::clone(&self.0);
        let call = async move {
            state.calls.update(|calls| calls + 1);
            let behaviour = state.behaviour.get();
            let fate = if behaviour == Behaviour::Faulty { random_u64() % 60 } else { u64::MAX };
            if behaviour == Behaviour::Hanging || fate == 0 {
                let at_ms = wall_clock_ms() + (random_u64() % 60_000) as i64;
                state.late.borrow_mut().extend((fate == 0).then_some((at_ms, write)));
                return std::future::pending().await;
            }
            sleep(Duration::from_millis(1 + random_u64() % if fate < 10 { 400 } else { 10 })).await;
            let due = Vec::from_iter(
                state.late.borrow_mut().extract_if(.., |(at_ms, _)| *at_ms <= wall_clock_ms()),
            );
            due.into_iter().for_each(|(_, write)| state.apply(write));
            let failure = Err(Error::Unavailable("the simulated store fails".to_owned()));
            if behaviour == Behaviour::Down || fate == 1 {
                return failure;
            }
            state.apply(write);
            if fate == 2 { failure } else { read(&state) }
        };
        call.boxed_local()
    }
}

impl State {
    fn apply(&self, write: Write) {
        let mut objects = self.objects.borrow_mut();
        for (name, content) in write {
            match content {
                Some(content) => objects.insert(name, (content, wall_clock_ms() + self.skew_ms.get())),
                None => objects.remove(&name),
            };
        }
    }
}

impl Bucket for SimulatedBucket {
    fn put(&self, name: String, content: Vec<Bytes>) -> Call<()> {
        self.call(vec![(name, Some(content.concat().into()))], |_| Ok(()))
    }

    fn get(&self, name: String, range: Option<Range<u64>>) -> Call<Bytes> {
        self.call(Vec::new(), move |state| {
            let (mut content, _) = state.objects.borrow().get(&name).cloned().ok_or(Error::Missing(name))?;
            if let Some(range) = range {
                let is_short = state.behaviour.get() == Behaviour::Faulty && random_u64().is_multiple_of(60);
                let end = (range.end.saturating_sub(is_short.into()) as usize).min(content.len());
                content = content.slice(end.min(range.start as usize)..end);
            }
            state.fetched_bytes.update(|bytes| bytes + content.len() as u64);
            Ok(content)
        })
    }

    fn list(&self, folder: String, after: String, most: usize) -> Call<Vec<Object>> {
        self.call(Vec::new(), move |state| {
            let objects = state.objects.borrow();
            let folder = format!("{folder}/");
            let later = objects.range((Bound::Excluded(after.max(folder.clone())), Bound::Unbounded));
            let object = |(name, (content, written_ms)): (&String, &(Bytes, i64))| Object {
                name: name.clone(),
                bytes: content.len() as u64,
                written_ms: *written_ms,
            };
            let mut found = Vec::from_iter(
                later.take_while(|(name, _)| name.starts_with(&folder)).take(most).map(object),
            );
            found.sort_by_cached_key(|_| random_u64());
            Ok(found)
        })
    }

    fn folders(&self) -> Call<Vec<String>> {
        self.call(Vec::new(), |state| {
            let objects = state.objects.borrow();
            let mut all =
                Vec::from_iter(objects.keys().filter_map(|name| Some(name.split_once('/')?.0.to_owned())));
            all.dedup();
            Ok(all)
        })
    }

    fn delete(&self, names: Vec<String>) -> Call<()> {
        self.call(names.into_iter().map(|name| (name, None)).collect(), |_| Ok(()))
    }
}
