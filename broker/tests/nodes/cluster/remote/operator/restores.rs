//! The steps that make points, restore, and copy the store.

use super::*;

impl Operator<'_> {
    pub async fn make_point(&mut self) {
        let time_ms = self.site.point().await;
        println!("  point {time_ms}");
        self.topics.values_mut().for_each(Topic::save);
        self.points.push(Known { time_ms, made_at: now(), topics: self.topics.clone() });
    }

    /// Forgets the points that have expired. No jump of a clock makes the newest ones expire.
    async fn forget_expired(&mut self) {
        let listed =
            patiently("a list", async || self.site.ask(RemoteRequest::ListPoints(None)).await).await.points;
        let is_listed = |known: &Known| listed.iter().any(|point| point.time_ms == known.time_ms);
        let is_new = |known: &&Known| known.made_at.elapsed() < Duration::from_millis(self.keep_ms / 3);
        assert!(self.points.iter().rev().take(2).filter(is_new).all(is_listed), "a new point has expired");
        self.points.retain(is_listed);
    }

    /// A name for a restored topic.
    async fn make_room(&mut self) -> &'static str {
        if self.free_name().is_none() {
            self.delete().await;
        }
        self.free_name().unwrap()
    }

    /// Waits for a restore, and checks that it has brought this state. The topic is in use from then on.
    async fn take_restored(&mut self, name: &str, state: &mut Topic) {
        println!("  as {name}");
        self.site.restored().await;
        self.reconnect().await;
        state.check_restored(name, &self.site.find(&self.nodes, name).await);
        let life = self.next_number();
        self.topics.insert(name.to_owned(), Topic { life, ..state.clone() });
    }

    /// Restores any topic of a known point.
    async fn restore_from(&mut self, from: Option<StoreAddress>, known: &mut Known) {
        let copied = known.topics.iter().filter(|(_, topic)| topic.is_copied).map(|(name, _)| name.clone());
        let Some(old) = any(&Vec::from_iter(copied)) else { return };
        let name = self.make_room().await;
        println!("  {old} of {}", known.time_ms);
        let topic = Some(old.clone());
        let spec = RestoreSpec {
            from,
            topic,
            new_name: Some(name.into()),
            at_ms: Some(known.time_ms),
            ..RestoreSpec::default()
        };
        let begun = self.site.ask(RemoteRequest::Restore(spec.clone())).await;
        if begun.as_ref().is_ok_and(|reply| reply.points[0].time_ms == known.time_ms) {
            return self.take_restored(name, known.topics.get_mut(&old).unwrap()).await;
        }
        self.forget_expired().await;
        let has_expired = spec.from.is_none() && self.points.iter().all(|one| one.time_ms != known.time_ms);
        assert!(has_expired, "{spec:?}: {begun:?}");
        // An earlier cluster's clock may have been slow, so that it has a point up to that time.
        if begun.is_ok() {
            self.site.restored().await;
            self.site.admin.delete_topic(name).await.unwrap();
            self.deleted.push((name.to_owned(), Topic::default()));
        }
    }

    pub async fn restore_old_point(&mut self) {
        self.forget_expired().await;
        let Some(mut known) = any(&self.points) else { return };
        self.restore_from(None, &mut known).await;
        // The point must restore the same the next time.
        self.points
            .iter_mut()
            .filter(|one| one.time_ms == known.time_ms)
            .for_each(|one| *one = known.clone());
    }

    /// Without `--at`, a restore brings the newest records of the only topic that has had the name, or stops.
    pub async fn restore_by_name(&mut self) {
        let name = self.make_room().await;
        let Some((old, _)) = any(&self.deleted) else { return };
        self.make_point().await;
        self.forget_expired().await;
        let last = self.deleted.iter().rfind(|(name, _)| *name == old).map(|(_, topic)| topic);
        let mut state = self.topics.get(&old).or(last).unwrap().clone();
        let spec =
            RestoreSpec { topic: Some(old.clone()), new_name: Some(name.into()), ..RestoreSpec::default() };
        match self.site.ask(RemoteRequest::Restore(spec)).await {
            Ok(_) => {
                self.forget_expired().await;
                let others = self.points.iter().filter_map(|known| known.topics.get(&old));
                let others = others.filter(|other| other.is_copied && other.life != state.life);
                assert_eq!(others.count(), 0, "the points have another topic `{old}`");
                self.take_restored(name, &mut state).await;
            }
            Err(why) => assert!(
                ["Choose: `--at ", "was found", "had no copy"].iter().any(|text| why.contains(text)),
                "{why}"
            ),
        }
    }

    /// Copies the store to a new address. Its objects get new times.
    fn copy_store(&mut self) -> (SimulatedBucket, String) {
        let name = self.next_number().to_string();
        (self.site.bucket.copy_as(&name), format!("sim://{name}"))
    }

    /// Restores from the last copy of the store, and makes a new one.
    pub async fn restore_from_copy(&mut self) {
        if let Some((_bucket, url, mut known)) = self.copy.take() {
            self.restore_from(at(&url), &mut known).await;
        }
        self.make_point().await;
        let (bucket, url) = self.copy_store();
        self.copy = self.points.last().map(|known| (bucket, url, known.clone()));
    }

    /// Moves the store as the manual says. Until the rest is copied, the status says what is missing.
    pub async fn move_store(&mut self) {
        let (bucket, url) = self.copy_store();
        let copied = bucket.names();
        self.write().await;
        sleep(2 * SECOND).await;
        let set = RemoteRequest::Set(RemoteSpec { address: at(&url), ..RemoteSpec::default() });
        self.site.ask(set).await.unwrap();
        sleep(3 * SECOND).await;
        let old = std::mem::replace(&mut self.site.bucket, bucket);
        for name in old.names().iter().filter(|name| !copied.contains(name)) {
            self.site.bucket.set(name, old.content(name));
        }
        self.url = url;
        self.without_problems().await;
    }

    async fn without_problems(&self) {
        let problems = async || match self.site.admin.remote_status().await.map(|status| status.problems) {
            Ok(problems) if problems.is_empty() => Ok(()),
            other => Err(other),
        };
        patiently("the status", problems).await;
    }

    fn whole_cluster(&self) -> RestoreSpec {
        RestoreSpec { from: at(&self.url), ..RestoreSpec::default() }
    }

    /// Starts an empty broker on the spare machine.
    pub async fn start_spare(&self) -> (Site, Notify) {
        self.machines.lose_disk(LATER);
        let (_, stop) = start_node(self.machines, LATER, true);
        (reach(&[LATER], &self.site.bucket).await, stop)
    }

    pub async fn drill(&mut self) {
        self.make_point().await;
        let (spare, _stop) = self.start_spare().await;
        spare.restore(RestoreSpec { is_drill: true, ..self.whole_cluster() }).await;
        for (name, mut topic) in self.topics.clone() {
            topic.check_restored(&name, &spare.find(&[LATER], &name).await);
            spare.admin.delete_topic(&name).await.unwrap();
        }
        self.machines.kill(LATER);
    }

    /// Whatever the clocks say, a cluster that runs keeps its store.
    pub async fn forget_drill(&mut self) {
        self.make_point().await;
        let (spare, _stop) = self.start_spare().await;
        let refusal = loop {
            match spare.ask(RemoteRequest::Restore(self.whole_cluster())).await {
                Ok(reply) => assert!(reply.waits.is_some(), "the store of a running cluster was taken over"),
                Err(why) => break why,
            }
            sleep(SECOND).await;
        };
        assert!(refusal.contains("still writes"), "{refusal}");
        self.machines.kill(LATER);
    }

    /// A trial cluster takes the store with the flag, and deletes its topics. The first one then takes it
    /// back.
    pub async fn take_over(&mut self) {
        self.make_point().await;
        let (spare, _stop) = self.start_spare().await;
        spare.restore(RestoreSpec { is_urgent: true, ..self.whole_cluster() }).await;
        for name in self.topics.keys() {
            spare.admin.delete_topic(name).await.unwrap();
        }
        sleep(50 * SECOND).await;
        let symptoms = self.site.admin.health().await.unwrap().symptoms;
        assert!(symptoms.iter().any(|one| one.is_fault && one.cause == "replaced"), "{symptoms:?}");
        self.machines.kill(LATER);
        self.site
            .ask(RemoteRequest::Set(RemoteSpec {
                address: at(&self.url),
                is_urgent: true,
                ..RemoteSpec::default()
            }))
            .await
            .unwrap();
        self.begin_new_home().await;
    }

    /// `remote set` says that the points of a new home lack the newest records of paused topics.
    async fn begin_new_home(&mut self) {
        self.topics.values_mut().flat_map(|topic| &mut topic.logs).for_each(|log| log.saved = 0);
        self.make_point().await;
        self.check().await;
    }

    pub async fn unset_and_set(&mut self) {
        if self.site.ask(RemoteRequest::Unset).await.is_ok() {
            sleep(SECOND).await;
            let times = RemoteSpec {
                point_ms: Some(POINT_EVERY_MS),
                keep_ms: Some(self.keep_ms),
                ..RemoteSpec::default()
            };
            self.site.ask(RemoteRequest::Set(RemoteSpec { address: at(&self.url), ..times })).await.unwrap();
            self.begin_new_home().await;
        }
    }

    /// All disks are lost, after a point or an orderly stop. The new cluster may use a copy of the store, and
    /// an application may create a topic there first.
    pub async fn replace_cluster(&mut self) {
        if below(2) == 0 {
            self.make_point().await;
            self.nodes.iter().for_each(|node| self.machines.kill(*node));
        } else {
            self.machines.stop_all(std::mem::take(&mut self.stops)).await;
            self.topics.values_mut().for_each(Topic::save);
        }
        if below(2) == 0 {
            (self.site.bucket, self.url) = self.copy_store();
        }
        self.nodes.iter().for_each(|node| self.machines.lose_disk(*node));
        self.start_all().await;
        if let Some(name) = self.any_topic().filter(|_| below(2) == 0) {
            let settings =
                [[("retention.ms", "1000")], [("remote.storage.enable", "false")], [("ack", "memory")]];
            self.site.create(&name, self.topics[&name].logs.len() as u32, &settings[below(3)]).await;
        }
        let spec = RestoreSpec { is_urgent: below(2) == 0, ..self.whole_cluster() };
        // The last point of nodes that stop together may be partial.
        match self.site.ask(RemoteRequest::Restore(spec.clone())).await {
            Ok(reply) if reply.waits.is_none() => self.site.restored().await,
            Ok(_) => self.site.restore(spec).await,
            Err(why) => {
                assert!(why.contains("a partial point has later records"), "{why}");
                self.site.restore(RestoreSpec { takes_partial: true, ..spec }).await;
            }
        }
        self.reconnect().await;
        for (name, topic) in &mut self.topics {
            topic.check_restored(name, &self.site.find(&self.nodes, name).await);
        }
        self.make_point().await;
    }
}
