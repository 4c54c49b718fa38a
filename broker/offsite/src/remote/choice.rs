//! Chooses the restore point of a restore.
//!
//! Invariant: if the operator may mean another cluster, another topic of that name, or a point with later
//! records, nothing is chosen, and the refusal lists them. Tested by
//! `a_restore_with_a_choice_lists_the_candidates_and_stops`.

use ringlog_protocol::messages::RestoreSpec;
use ringlog_reactor::marks::mutant;
use ringlog_remote::bucket::Error;
use ringlog_remote::lineage::Lineage;
use ringlog_remote::names::{Listed, PointName};
use ringlog_remote::point::Point;

use super::history::{self, State};
use super::messages::{MOST_NAMED, about, contents, counted, time};
use super::source::Source;

type Chosen = (Listed<PointName>, Point);

struct Choice<'a> {
    source: &'a Source,
    spec: &'a RestoreSpec,
    /// The homes with the points up to `--at`.
    lineage: Lineage,
}

/// The point that a request means, and its content. An error is a message for the operator.
pub async fn choose(source: &Source, spec: &RestoreSpec) -> Result<Chosen, String> {
    let mut lineage = source.lineage.clone();
    let Some(oldest) = source.lineage.points().map(|point| point.name.time_ms).min() else {
        return Err(format!(
            "{} has no restore point; check the address, and its prefix",
            source.objects.address()
        ));
    };
    spec.at_ms.inspect(|at_ms| lineage.end_at(*at_ms));
    let Some(newest) = lineage.points().next_back().cloned() else {
        return Err(format!(
            "the oldest restore point is from {}; those up to {} have expired, or were never made",
            time(oldest),
            time(spec.at_ms.unwrap_or_default())
        ));
    };
    let choice = Choice { source, spec, lineage };
    choice.check_one_cluster().await?;
    let point = choice.read(&newest).await?;
    match &spec.topic {
        Some(name) => choice.of_topic(name, (newest, point)).await,
        None => choice.of_cluster((newest, point)).await,
    }
}

/// The refusal that lists the candidates, the newest first.
fn ask(question: &str, candidates: &[String]) -> String {
    let named = Vec::from_iter(candidates.iter().rev().take(MOST_NAMED).map(String::as_str));
    format!("{question}, so nothing was restored. Choose: {}", named.join("; "))
}

impl Choice<'_> {
    fn explain(&self, error: Error) -> String {
        match error {
            Error::Damaged(..) => format!("{error}; --at takes an earlier point, and --list has their times"),
            _ => format!("{}: {error}", self.source.objects.address()),
        }
    }

    async fn read(&self, listed: &Listed<PointName>) -> Result<Point, String> {
        Point::read(&self.source.objects, listed).await.map_err(|error| self.explain(error))
    }

    /// The flags that take a point, and what they bring.
    fn candidate(&self, point: PointName, is_exact: bool, brings: &str) -> String {
        let partial = if is_exact { "" } else { " --partial" };
        let cluster = self.source.cluster_of(point.home);
        format!("`--at {}{partial}` has {brings} of cluster {cluster}", time(point.time_ms))
    }

    fn whole_candidate(&self, (listed, point): &Chosen) -> String {
        let topics =
            Vec::from_iter(point.topics.iter().map(|topic| (&*topic.name, point.records_of(topic.id))));
        self.candidate(listed.name, listed.name.is_exact, &contents(&topics, true))
    }

    async fn check_one_cluster(&self) -> Result<(), String> {
        let newest = Vec::from_iter(self.lineage.newest().filter_map(|home| home.points.last()));
        if newest.len() < 2 {
            return Ok(());
        }
        let mut candidates = Vec::new();
        for listed in newest {
            candidates.push(self.whole_candidate(&(listed.clone(), self.read(listed).await?)));
        }
        Err(ask("several clusters have used this address, and none has replaced the others", &candidates))
    }

    async fn of_cluster(&self, newest: Chosen) -> Result<Chosen, String> {
        if newest.0.name.is_exact || self.spec.takes_partial {
            return Ok(newest);
        }
        let Some(listed) = self.lineage.points().rfind(|point| point.name.is_exact) else {
            return Err(ask("no restore point of that time is exact", &[self.whole_candidate(&newest)]));
        };
        let exact = (listed.clone(), self.read(listed).await?);
        let has_more =
            newest.1.topics.iter().any(|topic| newest.1.ends_of(topic.id) > exact.1.ends_of(topic.id));
        if has_more || listed.name.home != newest.0.name.home {
            let candidates = [self.whole_candidate(&exact), self.whole_candidate(&newest)];
            return Err(ask("a partial point has later records than the newest exact one", &candidates));
        }
        Ok(exact)
    }

    async fn of_topic(&self, name: &str, newest: Chosen) -> Result<Chosen, String> {
        let is_allowed = |state: &State| state.is_copied && (state.is_exact || self.spec.takes_partial);
        let has_time = self.spec.at_ms.is_some() || mutant("restore-takes-newest");
        if has_time && State::of(&newest.0, &newest.1, name).is_some_and(|state| is_allowed(&state)) {
            return Ok(newest);
        }
        let read = history::read(&self.source.objects, &self.lineage, name).await;
        let mut history = read.map_err(|error| self.explain(error))?;
        if has_time {
            history.drain(..history.len().saturating_sub(1));
        }
        let Some(last) = history.last().and_then(|states| states.last()) else {
            return Err(not_found(name, self.spec, &newest.1));
        };
        let mut candidates = Vec::new();
        for states in &history {
            let allowed = states.iter().rfind(|state| is_allowed(state));
            let has_more = |state: &&State| allowed.is_none_or(|allowed| state.ends > allowed.ends);
            candidates.extend(
                allowed.into_iter().chain(states.iter().rfind(|state| state.is_copied).filter(has_more)),
            );
        }
        let when = time(last.point.name.time_ms);
        let question = match candidates[..] {
            _ if !last.is_copied => {
                format!("topic `{name}` had no copy at {when}, because of remote.storage.enable=false")
            }
            [only] if is_allowed(only) => return Ok((only.point.clone(), self.read(&only.point).await?)),
            _ if history.len() > 1 => {
                format!("{} have had the name `{name}`", counted(history.len() as u64, "topic"))
            }
            _ => format!("the newest records of topic `{name}` are in a point in which it is not exact"),
        };
        let line = |state: &&State| {
            let brings = format!("{} of the topic with id {}", counted(state.records, "record"), state.id);
            self.candidate(state.point.name, state.is_exact, &brings)
        };
        Err(if candidates.is_empty() {
            question
        } else {
            ask(&question, &Vec::from_iter(candidates.iter().map(line)))
        })
    }
}

/// The message that no point has the topic. It suggests those of the newest point that may be meant.
fn not_found(topic: &str, spec: &RestoreSpec, newest: &Point) -> String {
    let names = || newest.topics.iter().map(|topic| &topic.name);
    let is_similar = |name: &&String| {
        let name = name.to_lowercase();
        let topic = topic.to_lowercase();
        name.contains(&topic) || topic.contains(&name)
    };
    let others =
        about(names().filter(is_similar), "; the points have").or(about(names(), "; the points have"));
    let advice = match spec.at_ms {
        Some(at) => format!(" up to {}; it may have been created later", time(at)),
        None => "; if it has existed only for a while, name that time with --at".to_owned(),
    };
    format!("no restore point was found with a topic `{topic}`{advice}{}", others.unwrap_or_default())
}
