//! Shared subscriptions. Each is a queue on the topics of MQTT, whose group has the name
//! `$share/NAME/FILTER`. Its members acknowledge the records that do not match.

use std::rc::Rc;

use ringlog_broker_base::metadata::group_config::DELIVERIES;
use ringlog_client::{AdminError, Position, Queue, steered};
use ringlog_reactor::{Task, sleep, spawn};

use crate::filters::mqtt_matches;
use crate::limits::RETRY_AFTER;
use crate::mqtt::codec::{Fault, Reason};
use crate::mqtt::entry::{Source, Subscription};
use crate::mqtt::hub::Hub;
use crate::mqtt::inbox::{Inbox, Pending};
use crate::mqtt::limits::SHARE_PREFETCH;
use crate::mqtt::message::Message;
use crate::mqtt::sessions::unavailable;

pub const PREFIX: &str = "$share/";

/// The name and the filter of a shared subscription. `None`: the subscription is not shared.
pub fn parts_of(filter: &str) -> Option<(&str, &str)> {
    filter.strip_prefix(PREFIX).map(|rest| rest.split_once('/').unwrap_or((rest, "")))
}

/// Makes an inbox a member of a shared subscription. The queue begins with the next record if it is new.
pub async fn join(
    hub: &Rc<Hub>,
    (inbox, most_open): (&Rc<Inbox>, usize),
    group: &str,
    subscription: &Rc<Subscription>,
) -> Result<Vec<Task<()>>, Fault> {
    let mut workers = Vec::new();
    for lane in hub.feed.lanes.iter().filter(|lane| lane.log.partition == 0) {
        let member = Member {
            hub: Rc::clone(hub),
            inbox: Rc::clone(inbox),
            subscription: Rc::clone(subscription),
            topic: lane.log.topic.clone(),
            group: group.to_owned(),
            prefetch: most_open.min(SHARE_PREFETCH),
        };
        let queue = member.join().await?;
        workers.push(spawn(member.work(queue)));
    }
    Ok(workers)
}

struct Member {
    hub: Rc<Hub>,
    inbox: Rc<Inbox>,
    subscription: Rc<Subscription>,
    topic: String,
    group: String,
    prefetch: usize,
}

impl Member {
    async fn join(&self) -> Result<Queue, Fault> {
        let gateway = &self.hub.gateway;
        let failed = |error: AdminError| Reason::Unspecified.because(error);
        let client = gateway.client().await.map_err(unavailable)?;
        if gateway.shard.groups().borrow().get(&self.group).is_none() {
            // A message must not become dead only because its clients have lost their connections.
            client
                .admin()
                .alter_queue(&self.group, [(DELIVERIES.to_owned(), Some("-1".to_owned()))])
                .await
                .map_err(failed)?;
        }
        client
            .queue(&self.topic, &self.group)
            .from(Position::End)
            .prefetch(self.prefetch)
            .build()
            .await
            .map_err(failed)
    }

    async fn work(self, mut queue: Queue) {
        let (_, filter) = parts_of(&self.group).expect("it is shared");
        loop {
            let Ok(mut job) = queue.next().await else {
                // The queue may have been deleted at the moment in which this member came.
                sleep(RETRY_AFTER).await;
                queue = self.join().await.unwrap_or(queue);
                continue;
            };
            let record = steered::take_record(&mut job);
            let Some(topic) = self.hub.feed.topic_of(&record).filter(|topic| mqtt_matches(filter, topic))
            else {
                drop(job.ack());
                continue;
            };
            let message = Rc::new(Message::of(&record, topic));
            let qos = self.subscription.qos().min(message.qos);
            let retain = self.subscription.keeps_retain() && message.retain;
            let subscription_ids = self.subscription.id.into_iter().collect();
            self.inbox.push(Pending {
                message,
                source: Source::Share,
                qos,
                retain,
                subscription_ids,
                sent_as: None,
                job: Some(job),
            });
        }
    }
}
