//! Begins and ends the tasks of a shard for the object store, to match the settings.

use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::{Task, boxed, spawn};
use ringlog_remote::objects::Rate;
use ringlog_storage::RemoteReader;

use super::entries::{Definition, Entry, Mode, Restore};
use super::registry::{Link, Remote, Work};
use super::{importing, recovered, supervisor, uploads};

impl Remote {
    /// Starts and ends the tasks when the settings change, for as long as the node runs.
    #[boxed]
    pub async fn follow(self: Rc<Self>) {
        let mut known_definition = Ok(None);
        let mut known_restore = Ok(None);
        let mut store_tasks = Vec::new();
        let mut restore_tasks = Vec::new();
        loop {
            let changed = self.shard.settings_changed();
            let definition = Definition::of(&self.shard);
            if definition != known_definition {
                self.follow_store(definition.clone().ok().flatten(), &mut store_tasks);
                if definition.is_err() {
                    // Nothing is uploaded, but the cluster may have a store: compaction must wait for it.
                    self.shard.store().set_remote(None, true);
                }
                known_definition = definition;
            }
            let restore = Restore::of(&self.shard);
            if restore != known_restore {
                restore_tasks.clear();
                self.imported.take();
                [Work::Preparation, Work::Import].into_iter().for_each(|work| self.forget(work));
                if let Ok(Some(restore)) = &restore {
                    restore_tasks = self.begin_restore(restore.clone());
                }
                known_restore = restore;
            }
            changed.await;
        }
    }

    fn follow_store(self: &Rc<Self>, definition: Option<Definition>, tasks: &mut Vec<Task<()>>) {
        let shard = &self.shard;
        let store = self.shard.store();
        let known = self.link.take().filter(|link| definition.as_ref().is_some_and(|new| link.is_for(new)));
        if known.is_none() {
            tasks.clear();
            store.set_remote(None, false);
            self.forget_all_but(&[Work::Preparation, Work::Import]);
        }
        let Some(definition) = definition else { return };
        if definition.mode == Mode::Off {
            let is_there = |log: &Rc<ringlog_storage::Partition>| {
                log.remote_part().is_some_and(|part| definition.homes().contains(&part.last_branch().home))
            };
            return store.partitions().into_iter().filter(is_there).for_each(|log| log.set_remote_part(None));
        }
        let link = known.unwrap_or_else(|| {
            let link = Link::new(self, definition.clone());
            let is_active = definition.mode == Mode::Active;
            store.set_remote(Some(Rc::new(link.reader.clone()) as Rc<dyn RemoteReader>), is_active);
            tasks.push(spawn(uploads::run(Rc::clone(self), Rc::clone(&link))));
            if is_active && definition.cluster != shard.node().cluster {
                tasks.push(spawn(recovered::watch(Rc::clone(self), Rc::clone(&link))));
            }
            if is_active && shard.index() == HOME_SHARD {
                tasks.push(spawn(supervisor::keep_points(Rc::clone(self), Rc::clone(&link))));
            }
            link
        });
        link.objects.set_rates([0, 1].map(|kind| self.rate(kind, definition.rates[kind])));
        link.definition.replace(definition);
        self.link.replace(Some(link));
    }

    /// The limiter for a rate, which all shards of the node share. `None`: there is no limit.
    fn rate(&self, kind: usize, bytes_a_second: u64) -> Option<Rate> {
        let buckets = &self.shard.security().node().remote_buckets;
        let bucket = (bytes_a_second > 0).then(|| buckets.by_key(kind, bytes_a_second as f64))?;
        Some(Rc::new(move |bytes| -> Duration {
            bucket.charge(bytes);
            bucket.debt()
        }))
    }

    fn begin_restore(self: &Rc<Self>, restore: Restore) -> Vec<Task<()>> {
        if self.shard.index() == HOME_SHARD {
            // This task is not cancelled, because a change of topics must run to its end.
            spawn(supervisor::lead_restore(Rc::clone(self), restore.clone())).detach();
        }
        Vec::from_iter(restore.is_prepared.then(|| spawn(importing::run(Rc::clone(self), restore))))
    }
}
