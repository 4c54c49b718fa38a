//! The mirrors of a cluster, as a part of the page of its nodes.

use ringlog_client::{MirrorStage, MirrorState, MirroredTopic};
use ringlog_reactor::cold::ColdSort;

use crate::console::display::{self, counted, topic_path};
use crate::console::table::{Cell, State, Table};
use crate::console::verdict::MIRROR_LATE;
use crate::console::view::Block;
use crate::console::visit::{Visit, soon};

/// At most this many topics of a mirror are shown, the worst ones first.
const MOST_TOPICS: usize = 50;

/// The problems and a table for each mirror. Without mirrors, the nodes are not asked.
pub async fn blocks(visit: &Visit) -> Vec<Block> {
    if visit.survey.figures.values().all(|node| node.mirrors.is_empty()) {
        return Vec::new();
    }
    let Ok(mirrors) = soon(visit.admin.mirrors()).await else {
        return vec![Block::Note(State::Unknown, "The state of the mirrors is not known.".to_owned())];
    };
    let of_mirror = |mirror: &MirrorState| {
        let note = |state, text: &String| {
            Block::Note(state, display::sentence(&format!("Mirror {}: {text}", mirror.name)))
        };
        let waits =
            Some(&mirror.waits_for).filter(|text| !text.is_empty()).map(|text| note(State::Plain, text));
        let notes = mirror.problems.iter().map(|text| note(State::Warn, text)).chain(waits);
        Vec::from_iter([Block::Table(table(mirror))].into_iter().chain(notes))
    };
    mirrors.iter().flat_map(of_mirror).collect()
}

fn lag_ms(topic: &MirroredTopic) -> u64 {
    topic.partitions.iter().map(|one| one.lag_ms).max().unwrap_or(0)
}

fn table(mirror: &MirrorState) -> Table {
    let mut topics = Vec::from_iter(&mirror.topics);
    topics.sort_cold_by_key(|topic| std::cmp::Reverse(lag_ms(topic)));
    let rows = topics.into_iter().take(MOST_TOPICS).map(|topic| {
        let seconds = lag_ms(topic) as f64 / 1000.0;
        let failing =
            topic.partitions.iter().filter(|one| !one.trouble.is_empty()).max_by_key(|one| one.is_stopped);
        let state = match failing {
            Some(one) => Cell::state(State::Warn, if one.is_stopped { "stopped" } else { "waiting" })
                .exact(&one.trouble),
            None if mirror.stage != MirrorStage::Running => Cell::state(State::Plain, mirror.stage.word()),
            None if seconds >= MIRROR_LATE => Cell::state(State::Warn, "catching up"),
            None if seconds > 0.0 => Cell::state(State::Plain, "catching up"),
            None => Cell::state(State::Good, "keeping up"),
        };
        vec![
            Cell::text(&topic.name).link(topic_path(&topic.name)),
            Cell::number(Some(topic.partitions.len())),
            Cell::number(topic.lag()),
            Cell::figure(Some(seconds), display::time),
            state,
        ]
    });
    let title = format!("Mirror {} of {}", mirror.name, mirror.spec.from.join(", "));
    let foot = format!(
        "It copies {}, and the offsets of {}.",
        counted(mirror.topics.len(), "topic"),
        counted(mirror.groups, "group")
    );
    Table { foot, ..Table::new(&title, &["Topic", "#Partitions", "#Lag", "#Incomplete for", "*State"], rows) }
}
