//! What the restore points have of one topic's name. Several topics may have had it, one after the other.

use futures_util::stream::iter;
use futures_util::{StreamExt, TryStreamExt};
use ringlog_broker_base::metadata::remote_config::{EARLIER_IDS, earlier_ids};
use ringlog_remote::bucket::Error;
use ringlog_remote::limits::{POINTS_SEARCHED, READ_AT_ONCE};
use ringlog_remote::lineage::Lineage;
use ringlog_remote::names::{Listed, PointName};
use ringlog_remote::objects::Objects;
use ringlog_remote::point::Point;

/// A topic as one point has it.
#[derive(Clone)]
pub struct State {
    pub point: Listed<PointName>,
    pub id: u64,
    /// The ids of the topic in the clusters that its cluster was restored from.
    earlier_ids: Vec<u64>,
    pub is_copied: bool,
    pub is_exact: bool,
    pub records: u64,
    /// See [`Point::ends_of`].
    pub ends: u64,
}

impl State {
    pub fn of(listed: &Listed<PointName>, point: &Point, name: &str) -> Option<State> {
        let topic = point.topics.iter().find(|topic| topic.name == name)?;
        Some(State {
            point: listed.clone(),
            id: topic.id,
            earlier_ids: topic.config.get(EARLIER_IDS).iter().flat_map(|ids| earlier_ids(ids)).collect(),
            is_copied: topic.is_copied,
            is_exact: listed.name.is_exact || topic.is_exact,
            records: point.records_of(topic.id),
            ends: point.ends_of(topic.id),
        })
    }

    /// Whether this is a later state of the same topic. Different clusters give the same ids.
    fn continues(&self, earlier: &State, lineage: &Lineage) -> bool {
        let cluster = |state: &State| lineage.home(state.point.name.home).map(|home| home.label());
        if cluster(self) == cluster(earlier) {
            self.id == earlier.id
        } else {
            self.earlier_ids.contains(&earlier.id)
        }
    }
}

/// The states of each topic that has had the name, oldest first. It has the last state of each kind.
pub type History = Vec<Vec<State>>;

/// What was found in one point.
struct Sample {
    /// The place of the point among all.
    at: usize,
    state: Result<Option<State>, Error>,
}

impl Sample {
    fn kind(&self) -> Option<(u64, u64, bool, bool)> {
        let state = self.state.as_ref().ok()?.as_ref()?;
        Some((state.point.name.home, state.id, state.is_copied, state.is_exact))
    }
}

/// Reads the history of a name. Of very many or very large points, it reads some, and then bisects wherever
/// two neighbours differ.
///
/// # Errors
/// If the store does not answer, or a point is corrupt that may have the newest state.
pub async fn read(objects: &Objects, lineage: &Lineage, name: &str) -> Result<History, Error> {
    let points = Vec::from_iter(lineage.points());
    let sample = async |at: usize| {
        let (listed, name) = (points[at].clone(), name.to_owned());
        match Point::read_into(objects, points[at], move |point| State::of(&listed, &point, &name)).await {
            Err(error @ Error::Unavailable(_)) => Err(error),
            // The collector has deleted the point since the listing.
            Err(Error::Missing(_)) => Ok(Sample { at, state: Ok(None) }),
            state => Ok(Sample { at, state }),
        }
    };
    let first = iter(first_places(&points)).map(&sample).buffered(READ_AT_ONCE);
    let mut samples: Vec<Sample> = first.try_collect().await?;
    let mut next = 1;
    while next < samples.len() {
        let (before, after) = (&samples[next - 1], &samples[next]);
        if after.at - before.at > 1 && before.kind() != after.kind() {
            let between = sample(usize::midpoint(before.at, after.at)).await?;
            samples.insert(next, between);
        } else {
            next += 1;
        }
    }
    if let Some(Sample { state: Err(error), .. }) = samples.iter().rfind(|one| !matches!(one.state, Ok(None)))
    {
        return Err(error.clone());
    }
    let mut history = History::new();
    for state in samples.into_iter().filter_map(|one| one.state.ok()?) {
        let known = history.iter().rposition(|states| state.continues(&states[states.len() - 1], lineage));
        let mut states = known.map(|at| history.remove(at)).unwrap_or_default();
        states.push(state);
        history.push(states);
    }
    Ok(history)
}

/// The places of the points that are read in any case: evenly spaced ones, and more of the newest.
fn first_places(points: &[&Listed<PointName>]) -> Vec<usize> {
    let (most_bytes, most) = POINTS_SEARCHED;
    let bytes: u64 = points.iter().map(|point| point.bytes).sum();
    let step = points.len().div_ceil(most).max(bytes.div_ceil(most_bytes) as usize).max(1);
    let is_read = |at: &usize| at.is_multiple_of(step) || (points.len() - at).is_power_of_two();
    (0..points.len()).filter(is_read).collect()
}
