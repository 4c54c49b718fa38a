//! The settings of a member.

use std::sync::Arc;
use std::time::Duration;

use regex_lite::Regex;
use ringlog_protocol::TopicName;

use super::consumer::GroupConsumer;
use crate::consumer::inbox::Commits;
use crate::consumer::plan::{MemberPlan, OffsetReset};
use crate::consumer::reader::Reader;
use crate::driver::command::CommandSender;
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::name::check_name;
use crate::platform::boxed_lazily;
use crate::position::Position;

/// Settings for a new member; from [`Client::consumer_group`](crate::Client::consumer_group).
#[derive(Clone, Debug)]
#[must_use = "call build() to join the group"]
pub struct GroupBuilder {
    commands: CommandSender,
    plan: MemberPlan,
    pattern: Option<String>,
    reset: Option<OffsetReset>,
}

impl GroupBuilder {
    pub(crate) fn new(commands: CommandSender, group: &str) -> Self {
        Self { commands, plan: MemberPlan::of(group), pattern: None, reset: None }
    }

    /// The topics to read. Members of a group may have different ones. A topic that does not exist is read
    /// when it is created, and the log has a warning.
    pub fn topics<T: Into<String>>(mut self, topics: impl IntoIterator<Item = T>) -> Self {
        self.plan.topics = topics.into_iter().map(Into::into).collect();
        self
    }

    /// Also reads the topics whose whole names match this regular expression, such as `orders-.*`, except the
    /// broker's own. The member finds new ones within ten seconds. The syntax is that of the crate
    /// `regex-lite`.
    pub fn pattern(mut self, pattern: impl Into<String>) -> Self {
        self.pattern = Some(pattern.into());
        self
    }

    /// Where the group starts in partitions for which it has no committed offset; default
    /// [`Position::Begin`].
    ///
    /// With [`Position::End`], [`build`](GroupBuilder::build) commits the present ends. So the group gets all
    /// records of these topics that are sent after it, also in added partitions. A later topic is read from
    /// its first record if a running member commits its start before the next one is built, or if the
    /// [`pattern`](GroupBuilder::pattern) also matches older topics. Otherwise it starts at its end too.
    pub fn from(mut self, position: Position) -> Self {
        self.plan.from = position.into();
        self
    }

    /// What to do when the group's offset is not in the log. By default the member logs a warning and
    /// continues at the oldest record, or at the end if it starts [`from`](GroupBuilder::from) there.
    pub fn offset_reset(mut self, reset: OffsetReset) -> Self {
        self.reset = Some(reset);
        self
    }

    /// Commits offsets only when the application asks for it. By default, the member commits what is
    /// processed in the background, before it gives a partition back, and when it is closed.
    pub fn manual_commits(mut self) -> Self {
        self.plan.reading.commits = Some(Commits { is_manual: true, ..self.plan.commits() });
        self
    }

    /// A record is processed only when it is [marked](super::Committer::mark), in any order and by any task.
    /// This is for workers that run in parallel. By default, a record is also processed when the next one is
    /// asked for.
    ///
    /// Mark every record, also those that are skipped: no offset after an unmarked record is committed.
    pub fn manual_marks(mut self) -> Self {
        self.plan.reading.commits = Some(Commits { needs_marks: true, ..self.plan.commits() });
        self
    }

    /// How often the member commits in the background; default five seconds, at least ten milliseconds.
    pub fn commit_interval(mut self, interval: Duration) -> Self {
        self.plan.commit_interval =
            interval.clamp(Duration::from_millis(10), Duration::from_secs(u32::MAX.into()));
        self
    }

    /// A name that the member keeps over restarts (static membership, Kafka's `group.instance.id`). When it
    /// ends, its partitions wait 45 seconds for it, so a restart moves none.
    ///
    /// A new member with the name replaces the earlier one at once. If that one still runs, it loses its
    /// partitions, and returns errors with the code [`GroupInUse`](ErrorCode::GroupInUse).
    pub fn instance_id(mut self, id: impl Into<String>) -> Self {
        self.plan.instance = Some(id.into());
        self
    }

    /// How long the group waits for partitions that this member must give back; default five minutes (Kafka's
    /// `max.poll.interval.ms`). A member keeps a partition while the application processes one of its
    /// records, so this limits how long an application that hangs blocks the other members. After this time,
    /// the member has lost all its partitions, and joins again.
    pub fn rebalance_timeout(mut self, timeout: Duration) -> Self {
        self.plan.rebalance_timeout = Some(timeout);
        self
    }

    /// Leaves out records of aborted transactions, and waits before those of open ones.
    pub fn read_committed(mut self) -> Self {
        self.plan.reading.committed = true;
        self
    }

    /// The most bytes to receive before the application takes them, over all partitions: see
    /// [`ConsumerBuilder::prefetch_bytes`](crate::ConsumerBuilder::prefetch_bytes).
    pub fn prefetch_bytes(mut self, bytes: usize) -> Self {
        self.plan.reading.prefetch_bytes = bytes;
        self
    }

    /// Whether to check each batch's CRC; default yes.
    pub fn check_crc(mut self, check: bool) -> Self {
        self.plan.reading.check_crc = check;
        self
    }

    /// Whether to continue after a batch that cannot be read; default: no, the member tries it again. Its
    /// error is returned in both cases.
    pub fn skip_unreadable(mut self, skip: bool) -> Self {
        self.plan.reading.skip_unreadable = skip;
        self
    }

    /// Lets [`GroupConsumer::next_event`] report when it has reached the [end](crate::ConsumerEvent::End) of
    /// a partition.
    pub fn end_events(mut self) -> Self {
        self.plan.reading.end_events = true;
        self
    }

    /// Joins the group. Its other members may first have to give partitions back.
    ///
    /// Cancel safe: the member leaves again.
    ///
    /// # Errors
    /// With the code [`InvalidTopicName`](ErrorCode::InvalidTopicName) if there is no topic and no pattern,
    /// or one of them is not valid. With [`InvalidConfig`](ErrorCode::InvalidConfig) if the name of the group
    /// or of the instance is empty or too long. With [`Position::End`], also if a partition without an offset
    /// has no leader for ten seconds.
    pub async fn build(self) -> Result<GroupConsumer, AdminError> {
        self.join().await
    }

    #[boxed_lazily(Send + Sync)]
    async fn join(self) -> Result<GroupConsumer, AdminError> {
        let Self { commands, mut plan, pattern, reset } = self;
        plan.pattern = check_topics(&plan.topics, pattern)
            .map_err(|reason| Refusal::by_client(ErrorCode::InvalidTopicName, reason))?;
        check_name("the name of a group", &plan.group)?;
        plan.instance.iter().try_for_each(|instance| check_name("an instance id", instance))?;
        let is_from_end = plan.from == Position::End.into();
        plan.reset = reset.unwrap_or(if is_from_end { OffsetReset::Latest } else { OffsetReset::Earliest });
        let own = commands.clone();
        let joining = commands.request(|engine, reply| async move {
            reply.send(engine.join(plan).await.map(|(opened, joined)| (own.into_endpoint(opened), joined)));
        });
        let (endpoint, joined) = joining.await?;
        Ok(GroupConsumer::new(Reader::new(Arc::new(endpoint), None), joined))
    }
}

/// Refuses names and patterns that no topic can ever match. Returns the compiled pattern.
fn check_topics(topics: &[String], pattern: Option<String>) -> Result<Option<Regex>, String> {
    for topic in topics {
        TopicName::check(topic).map_err(|error| {
            format!(
                "{topic:?}: {error}; give `topics` each name by itself, and `pattern` a regular expression"
            )
        })?;
    }
    let Some(pattern) = pattern else {
        let has_topics = !topics.is_empty();
        return has_topics.then_some(None).ok_or("a member needs `topics` or a `pattern`".to_owned());
    };
    // Compiles the pattern alone first, because a pattern such as `a)|(b` would be valid within parentheses.
    let whole = Regex::new(&pattern).and_then(|_| Regex::new(&format!("^(?:{pattern})$")));
    whole.map(Some).map_err(|error| format!("the pattern {pattern:?} is no regular expression: {error}"))
}
