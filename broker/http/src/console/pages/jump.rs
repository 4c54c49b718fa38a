//! Finds a topic, a group, a subject or a record by its name.

use super::schemas::subject_path;
use crate::console::display::{group_path, record_path, topic_path};
use crate::console::table::{Cell, Look, Table};
use crate::console::view::{ONLY_VERDICT, Page};
use crate::console::visit::{Visit, soon};
use crate::describe;
use crate::describe::problem::Problem;

pub enum Found {
    /// The address of the page of the only match.
    One(String),
    Several(Box<Page>),
}

pub async fn find(visit: &Visit) -> Result<Found, Problem> {
    let wanted = visit.text("find").trim();
    if let [topic, partition, offset] = wanted.split('/').collect::<Vec<_>>()[..]
        && let (Ok(partition), Ok(offset)) = (partition.parse(), offset.parse())
    {
        return Ok(Found::One(record_path(topic, partition, offset)));
    }
    let topics = soon(visit.admin.topics()).await?;
    let groups = soon(describe::group::list(&visit.admin)).await.unwrap_or_default();
    let subjects = soon(visit.call.registry.subjects(&visit.call.user)).await.unwrap_or_default();
    let lower_case = wanted.to_lowercase();
    let all = (topics.iter().map(|topic| (&*topic.name, "topic", topic_path(&topic.name))))
        .chain(groups.iter().map(|group| (&*group.name, "group", group_path(&group.name))))
        .chain(subjects.iter().map(|last| (&*last.subject, "subject", subject_path(&last.subject, None))));
    let all = Vec::from_iter(all.filter(|(name, ..)| name.to_lowercase().contains(&lower_case)));
    let exact = Vec::from_iter(all.iter().filter(|(name, ..)| *name == wanted || all.len() == 1));
    if let [(.., address)] = exact[..] {
        return Ok(Found::One(address.clone()));
    }
    let rows = all
        .iter()
        .map(|(name, kind, address)| vec![Cell::text(name).link(address), Cell::text(kind).look(Look::Dim)]);
    let table = Table::new("Names", &["*Name", "Kind"], rows)
        .or("Nothing has that name. A record is TOPIC/PARTITION/OFFSET.", "");
    let mut page = Page { title: "Jump".to_owned(), source: ONLY_VERDICT, ..Page::default() };
    page.add(visit.arranged(table)?);
    Ok(Found::Several(Box::new(page)))
}
