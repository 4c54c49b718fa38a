//! Members of consumer groups: the group shares the partitions of its topics, and remembers up to where it
//! has read.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use ringlog_protocol::messages::{
    GroupAction, GroupOffset, GroupPartition, GroupReply, GroupRequest, TopicMetadata, TransactionReply,
};

use crate::command::{Command, CommandSender};
use crate::consumer::{Consumer, ConsumerBuilder};
use crate::error::{AdminError, ConnectError, ErrorCode, GroupError, OpenError, TransactionError};
use crate::limits::{AUTO_COMMIT_WITHIN, COORDINATOR_WITHIN, NEXT_LEADER_WITHIN, TOPIC_KNOWN_WITHIN};
use crate::membership::Membership;
use crate::plan::OffsetReset;
use crate::platform::marks::mutant;
use crate::platform::{Instant, now};
use crate::position::Position;
use crate::record::ConsumedRecord;

/// How often offsets are committed, unless the application does it.
const COMMIT_EVERY: Duration = Duration::from_secs(5);

/// Settings for a new member; from [`Client::consumer_group`](crate::Client::consumer_group).
#[derive(Clone, Debug)]
#[must_use = "call build() to join the group"]
pub struct GroupBuilder {
    commands: CommandSender,
    group: String,
    topics: Vec<String>,
    from: Position,
    commits_itself: bool,
    committed: bool,
}

impl GroupBuilder {
    pub(crate) fn new(commands: CommandSender, group: &str) -> Self {
        let (topics, from) = (Vec::new(), Position::Begin);
        Self { commands, group: group.to_owned(), topics, from, commits_itself: true, committed: false }
    }

    /// The topics to read. Members of a group may have different ones.
    pub fn topics<T: Into<String>>(mut self, topics: impl IntoIterator<Item = T>) -> Self {
        self.topics = topics.into_iter().map(Into::into).collect();
        self
    }

    /// Where the group starts in partitions for which it has no committed offset; default
    /// [`Position::Begin`]. If an offset of the group is not in the log, the member logs a warning and goes
    /// on at the oldest record, or at the end if this is [`Position::End`].
    pub fn from(mut self, position: Position) -> Self {
        self.from = position;
        self
    }

    /// Commits offsets only in [`GroupConsumer::commit`]. By default, the member commits every five seconds
    /// what the application has processed: a record is processed when the next one is asked for.
    pub fn manual_commits(mut self) -> Self {
        self.commits_itself = false;
        self
    }

    /// Leaves out records of aborted transactions, and waits before those of open ones.
    pub fn read_committed(mut self) -> Self {
        self.committed = true;
        self
    }

    /// Joins the group. Its other members may first have to give partitions back.
    pub async fn build(self) -> Result<GroupConsumer, AdminError> {
        let Self { commands, group, topics, from, commits_itself, committed } = self;
        let member = commands.request(|reply| Command::JoinGroup { group, topics, reply }).await?;
        Ok(GroupConsumer {
            commands,
            member,
            from,
            commits_itself,
            committed,
            seen: 0,
            lacked_topics_at: None,
            losses: 0,
            parts: Vec::new(),
            turn: 0,
            positions: BTreeMap::new(),
            has_lost_some: false,
            committed_at: now(),
        })
    }
}

/// Reads the partitions that the group gives to this member. They change when members come and go, and when
/// topics change.
///
/// A record is delivered at least once: after a failure, another member begins at the last commit. Call
/// [`close`](GroupConsumer::close) at the end. Without it, the other members get the partitions only after 45
/// seconds.
#[derive(Debug)]
pub struct GroupConsumer {
    commands: CommandSender,
    member: Arc<Membership>,
    from: Position,
    commits_itself: bool,
    /// Whether only records of committed transactions are read.
    committed: bool,
    /// The version of the assignment that `parts` was built from.
    seen: u64,
    /// When a broker did not know all topics of that assignment. They are looked up again.
    lacked_topics_at: Option<Instant>,
    /// How often the group has given all partitions of this member to others.
    losses: u64,
    parts: Vec<Part>,
    /// Which topic is asked first for the next record.
    turn: usize,
    /// The next offset of each partition from which there were records.
    positions: BTreeMap<(Arc<str>, u32), Next>,
    /// Others read records again that this member has returned, because they were not committed before the
    /// partitions changed.
    has_lost_some: bool,
    committed_at: Instant,
}

/// The partitions of one topic.
#[derive(Debug)]
struct Part {
    topic_id: u64,
    partitions: Vec<u32>,
    consumer: Consumer,
}

/// The next offset of a partition.
#[derive(Clone, Copy, Debug)]
struct Next {
    topic_id: u64,
    offset: i64,
    /// Whether this member has returned the record before it.
    is_read: bool,
    is_committed: bool,
}

impl Next {
    /// Whether other members would return the same records again.
    fn is_at_risk(&self) -> bool {
        self.is_read && !self.is_committed
    }
}

impl GroupConsumer {
    /// The next record, of any partition. If the future is dropped before it is ready, no record is lost.
    /// While brokers are offline, this waits for them.
    ///
    /// # Errors
    /// After an error about one partition, the others go on: call it again.
    pub async fn next(&mut self) -> Result<ConsumedRecord, GroupError> {
        loop {
            if self.commits_itself && now() - self.committed_at >= COMMIT_EVERY {
                // The next commit has these offsets too.
                let _ = self.store(None, AUTO_COMMIT_WITHIN).await;
                self.committed_at = now();
            }
            let member = Arc::clone(&self.member);
            let mut heard = pin!(member.heard());
            if let Some(failure) = member.take_failure() {
                return Err(failure.into());
            }
            let lacks_topics = self.lacked_topics_at.is_some_and(|at| now() - at >= TOPIC_KNOWN_WITHIN);
            if member.version() != self.seen || lacks_topics {
                match self.change_partitions().await {
                    Err(error) if is_temporary(&error) && !mutant("outage-ends-member") => heard.await,
                    changed => changed?,
                }
                continue;
            }
            let next = poll_fn(|context| match self.poll_record(context) {
                Poll::Pending => heard.as_mut().poll(context).map(|()| None),
                ready => ready.map(Some),
            });
            if let Some(record) = next.await {
                let record = record?;
                let topic_id = self.parts[self.turn].topic_id;
                let next = Next { topic_id, offset: record.offset + 1, is_read: true, is_committed: false };
                self.positions.insert((Arc::clone(&record.topic), record.partition), next);
                return Ok(record);
            }
        }
    }

    fn poll_record(&mut self, context: &mut Context<'_>) -> Poll<Result<ConsumedRecord, GroupError>> {
        for _ in 0..self.parts.len() {
            self.turn = (self.turn + 1) % self.parts.len();
            if let Poll::Ready(Some(record)) = self.parts[self.turn].consumer.poll_record(context) {
                return Poll::Ready(record.map_err(GroupError::from));
            }
        }
        Poll::Pending
    }

    /// Reads other partitions from now on.
    async fn change_partitions(&mut self) -> Result<(), GroupError> {
        if self.commits_itself {
            // Without it, the next readers begin at the last commit.
            let _ = self.store(None, NEXT_LEADER_WITHIN).await;
        }
        let losses = self.member.id().2;
        if losses != self.losses {
            let has_lost_some = self.has_lost_some || self.positions.values().any(Next::is_at_risk);
            self.forget(losses);
            self.has_lost_some = has_lost_some;
        }
        let (version, wanted) = self.member.partitions();
        let mut by_topic: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        wanted.iter().for_each(|one| by_topic.entry(one.topic_id).or_default().push(one.partition));
        self.parts.retain(|part| by_topic.get(&part.topic_id) == Some(&part.partitions));
        // The future may be dropped at each await, so the losses are noted before others get the partitions.
        self.keep_positions(&wanted);
        if !self.member.reads(version) {
            return Ok(());
        }
        let count = by_topic.len();
        if count > self.parts.len() {
            let topics = self.commands.request(|reply| Command::Topics { reply }).await?;
            let Some(committed) = self.committed(self.unknown(&topics, &by_topic), version).await? else {
                return Ok(());
            };
            for topic in topics {
                let is_read = self.parts.iter().any(|part| part.topic_id == topic.id);
                let Some(partitions) = by_topic.remove(&topic.id).filter(|_| !is_read) else { continue };
                let part = self.open(&topic, partitions, &committed).await?;
                self.parts.push(part);
            }
        }
        self.lacked_topics_at = (self.parts.len() < count).then(now);
        self.seen = version;
        Ok(())
    }

    /// Begins to read partitions of a topic.
    async fn open(
        &mut self,
        topic: &TopicMetadata,
        partitions: Vec<u32>,
        committed: &BTreeMap<(String, u32), i64>,
    ) -> Result<Part, GroupError> {
        let (topic_id, name): (_, Arc<str>) = (topic.id, topic.name.as_str().into());
        let mut offsets = Vec::new();
        for &partition in &partitions {
            let own = self.positions.get(&(Arc::clone(&name), partition)).map(|next| next.offset);
            let offset = match own.or(committed.get(&(topic.name.clone(), partition)).copied()) {
                Some(offset) => Some(offset),
                None => self.begin(&name, topic_id, partition).await?,
            };
            offsets.extend(offset.map(|offset| (partition, offset)));
        }
        let reset = match self.from {
            Position::End => OffsetReset::Latest,
            _ => OffsetReset::Earliest,
        };
        let consumer = ConsumerBuilder::new(self.commands.clone(), &topic.name)
            .topic_id(topic_id)
            .partitions(partitions.iter().copied())
            .from(self.from)
            .from_offsets(offsets)
            .offset_reset(reset);
        let consumer = if self.committed { consumer.read_committed() } else { consumer };
        Ok(Part { topic_id, partitions, consumer: consumer.build().await? })
    }

    /// Looks up where the group begins in a partition. That holds also if another member reads the first
    /// record. `None` if the partition has no leader, and its position means the same offset later: the other
    /// partitions do not wait for it then.
    async fn begin(
        &mut self,
        name: &Arc<str>,
        topic_id: u64,
        partition: u32,
    ) -> Result<Option<i64>, GroupError> {
        let is_moving = self.from == Position::End || mutant("member-awaits-all-leaders");
        let patience = if is_moving { NEXT_LEADER_WITHIN } else { Duration::ZERO };
        let (topic, at) = (Arc::clone(name), self.from.into());
        let ask = |reply| Command::Offsets { topic, partition, at, patience, reply };
        let offset = match self.commands.request(ask).await.map_err(GroupError::Admin) {
            Ok((_, found)) => found.offset,
            Err(error) if !is_moving && is_temporary(&error) => return Ok(None),
            Err(error) => return Err(error),
        };
        let next = Next { topic_id, offset, is_read: false, is_committed: false };
        self.positions.insert((Arc::clone(name), partition), next);
        Ok(Some(offset))
    }

    /// Forgets what this member has read in other partitions.
    fn keep_positions(&mut self, kept: &[GroupPartition]) {
        self.positions.retain(|(_, partition), next| {
            let is_kept = kept.contains(&GroupPartition { topic_id: next.topic_id, partition: *partition });
            self.has_lost_some |= !is_kept && next.is_at_risk();
            is_kept
        });
    }

    /// The partitions in which this member has not read yet, by the names of their topics.
    fn unknown(&self, topics: &[TopicMetadata], wanted: &BTreeMap<u64, Vec<u32>>) -> Vec<(String, Vec<u32>)> {
        let of_topic = |topic: &TopicMetadata| {
            let name: Arc<str> = topic.name.as_str().into();
            let is_unknown = |partition: &u32| !self.positions.contains_key(&(Arc::clone(&name), *partition));
            let unknown = wanted.get(&topic.id)?.iter().copied().filter(is_unknown);
            Some((topic.name.clone(), unknown.collect()))
        };
        topics.iter().filter_map(of_topic).collect()
    }

    /// The offsets that the group has committed. If a transaction has some, this waits for its end, but not
    /// longer than the member has these partitions: then it returns `None`.
    async fn committed(
        &self,
        partitions: Vec<(String, Vec<u32>)>,
        version: u64,
    ) -> Result<Option<BTreeMap<(String, u32), i64>>, AdminError> {
        let action = GroupAction::Offsets { partitions };
        let ask = GroupRequest { group: self.member.group().to_owned(), action };
        while self.member.version() == version {
            let ask = ask.clone();
            match self
                .commands
                .request(|reply| Command::Group { ask, patience: NEXT_LEADER_WITHIN, reply })
                .await
            {
                Ok(GroupReply::Offsets { offsets }) => {
                    let offset = |one: GroupOffset| ((one.topic, one.partition), one.offset);
                    return Ok(Some(offsets.into_iter().map(offset).collect()));
                }
                Ok(_) => return Ok(Some(BTreeMap::new())),
                Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UnstableOffsets => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Stores up to where this member has read. When this returns `true`, the offsets of all records that
    /// `next` has returned are on stable storage, and the group does not read these records again. `false`:
    /// other members have got partitions of this one since the last commit, and begin there.
    ///
    /// If the broker of the group has failed, this waits up to a minute for the next one.
    pub async fn commit(&mut self) -> Result<bool, AdminError> {
        self.store(None, COORDINATOR_WITHIN).await
    }

    /// Commits the offsets with a transaction.
    pub(crate) async fn commit_in(
        &mut self,
        id: &str,
        stamp: TransactionReply,
    ) -> Result<bool, TransactionError> {
        if self.commits_itself {
            return Err(TransactionError::CommitsItself);
        }
        Ok(self.store(Some((id, stamp)), COORDINATOR_WITHIN).await?)
    }

    /// Whether there is anything to commit.
    pub(crate) fn has_new_offsets(&self) -> bool {
        !self.commits_itself && self.positions.values().any(|next| !next.is_committed)
    }

    /// Reads again from the last commit on. For use after a transaction was aborted that had the offsets of
    /// this consumer.
    pub fn rewind(&mut self) {
        self.forget(self.losses);
    }

    async fn store(
        &mut self,
        transaction: Option<(&str, TransactionReply)>,
        patience: Duration,
    ) -> Result<bool, AdminError> {
        self.committed_at = now();
        if self.has_lost_some && transaction.is_some() {
            self.forget(self.losses);
            return Ok(false);
        }
        let new = self.positions.iter().filter(|(_, next)| !next.is_committed);
        let offsets: Vec<GroupOffset> = new
            .map(|((topic, partition), next)| GroupOffset {
                topic: topic.to_string(),
                partition: *partition,
                offset: next.offset,
            })
            .collect();
        if offsets.is_empty() {
            return Ok(!std::mem::take(&mut self.has_lost_some));
        }
        loop {
            let (member, epoch, losses) = self.member.id();
            if losses != self.losses {
                // Others read these partitions now, and may have read more.
                self.forget(losses);
                return Ok(false);
            }
            let offsets = offsets.clone();
            let action = match transaction {
                None => GroupAction::Commit { member, epoch, offsets },
                Some((id, TransactionReply { producer, epoch: producer_epoch })) => {
                    let transaction = id.to_owned();
                    GroupAction::CommitInTransaction {
                        member,
                        epoch,
                        offsets,
                        transaction,
                        producer,
                        producer_epoch,
                    }
                }
            };
            let ask = GroupRequest { group: self.member.group().to_owned(), action };
            match self.commands.request(|reply| Command::Group { ask, patience, reply }).await {
                Ok(_) => break,
                // The member has another epoch since, or is lost. The next heartbeat finds out.
                Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UnknownMember => {
                    self.member.beat_now().await;
                }
                Err(error) => return Err(error),
            }
        }
        self.positions.values_mut().for_each(|next| next.is_committed = true);
        Ok(!std::mem::take(&mut self.has_lost_some))
    }

    /// Forgets everything that this member has read.
    fn forget(&mut self, losses: u64) {
        self.parts.clear();
        self.positions.clear();
        self.has_lost_some = false;
        (self.losses, self.seen) = (losses, 0);
    }

    /// Leaves the group, so that other members get the partitions at once. Unless the application commits
    /// itself, the last offsets are committed first.
    pub async fn close(mut self) -> Result<(), AdminError> {
        let committed =
            if self.commits_itself { self.store(None, NEXT_LEADER_WITHIN).await.map(drop) } else { Ok(()) };
        self.parts.clear();
        self.member.leave();
        self.member.left().await;
        committed
    }
}

/// Whether the error ends when the brokers are back.
fn is_temporary(error: &GroupError) -> bool {
    match error {
        GroupError::Admin(AdminError::Connect(error)) | GroupError::Open(OpenError::Connect(error)) => {
            *error != ConnectError::Closed && !error.is_about_identity()
        }
        GroupError::Admin(AdminError::Refused(refusal)) | GroupError::Open(OpenError::Refused(refusal)) => {
            refusal.retryable
        }
        GroupError::Admin(AdminError::OutcomeUnknown) | GroupError::Open(OpenError::ConnectionLost) => true,
        _ => false,
    }
}

impl Drop for GroupConsumer {
    fn drop(&mut self) {
        self.member.leave();
    }
}
