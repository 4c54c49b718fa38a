//! A move to another site, and the way back.

use ringlog_client::{MirrorAction, MirrorSpec, MirrorState};

use super::model::key_of;
use super::*;

const NAME: &str = "site";

async fn change(site: &Site, action: MirrorAction) {
    site.admin.change_mirror(NAME, action).await.unwrap();
}

async fn wait_for(site: &Site, is_reached: impl Fn(Option<&MirrorState>) -> bool) {
    let reached = async || match site.admin.mirrors().await {
        Ok(mirrors) if is_reached(mirrors.first()) => Ok(()),
        other => Err(other),
    };
    patiently("the mirror", reached).await;
}

fn from(node: u32, topic: &str) -> MirrorSpec {
    MirrorSpec { from: vec![kafka_address(node).to_string()], topics: topic.into(), ..MirrorSpec::default() }
}

impl Operator<'_> {
    /// Both sites get records that the other lacks. The first one then fails back, and says how many of its
    /// records are only in side files.
    pub async fn promote_and_fail_back(&mut self) {
        let is_plain = |topic: &Topic| !topic.is_paused && !topic.is_held && !topic.was_compacted;
        let Some(name) = self.any_topic().filter(|name| is_plain(&self.topics[name])) else { return };
        self.write_to(&name, 8).await;
        let (spare, _stop) = self.start_spare().await;
        change(&spare, MirrorAction::Create(from(self.nodes[0], &name))).await;
        let mut moved = self.topics[&name].clone();
        let ends = Vec::from_iter(moved.logs.iter().map(|log| log.numbers.len() as i64));
        let has_all = |mirror: &MirrorState| {
            mirror.topics.iter().any(|topic| topic.partitions.iter().map(|one| &one.end).eq(&ends))
        };
        wait_for(&spare, |mirror| mirror.is_some_and(has_all)).await;
        change(&spare, MirrorAction::Pause).await;
        sleep(2 * SECOND).await;
        let uncopied = below(3 * PER_SEGMENT as usize);
        self.write_to(&name, uncopied).await;
        self.make_point().await;
        change(&spare, MirrorAction::PromoteNow).await;
        wait_for(&spare, |mirror| mirror.is_none()).await;
        let producer = spare.client.producer(&name).build().await.unwrap();
        for _ in 0..below(2 * PER_SEGMENT as usize) {
            let number = self.next_number();
            let record = record(number).key(key_of(number).to_string()).partition(0);
            producer.send(record).await.unwrap().await.unwrap();
            moved.logs[0].numbers.push(number);
        }

        let refusal = self.site.admin.change_mirror(NAME, MirrorAction::Create(from(LATER, &name))).await;
        assert!(refusal.unwrap_err().to_string().contains("--failback"));
        let settings = vec![("mirror.failback".to_owned(), true.to_string())];
        change(&self.site, MirrorAction::Create(MirrorSpec { settings, ..from(LATER, &name) })).await;
        wait_for(&self.site, |mirror| mirror.is_some_and(|mirror| mirror.waits_for.is_empty())).await;
        let failback = self.site.admin.mirror_history().await.unwrap().pop().unwrap();
        let notes = failback.topics[0].partitions.iter().filter_map(|one| one.trouble.split(' ').next());
        let kept: usize = notes.filter_map(|count| count.parse::<usize>().ok()).sum();
        assert!(kept >= uncopied, "{uncopied} records were only here: {failback:?}");
        change(&self.site, MirrorAction::Promote).await;
        wait_for(&self.site, |mirror| mirror.is_none()).await;
        self.machines.kill(LATER);
        self.topics.insert(name.clone(), moved);
        self.reconnect().await;
        self.commit_in(&name).await;
        self.make_point().await;
        self.check().await;
    }
}
