//! The table of requests: the core that must handle each kind, and the handler.

use ringlog_broker_native_connection::dispatch::{Handler, Row, Scope, Table};
use ringlog_broker_native_connection::handlers::{fetch, produce, subscribe};
use ringlog_broker_native_connection::request::{Handled, Outcome, Request};
use ringlog_protocol::Kind;

use crate::handlers::{
    access, cluster, groups, health, metadata, mirrors, offsets, open, operation, queues, remote, replicas,
    resume, topics, transactions, upgrade, work,
};
use crate::{handshake, login};

const FILE: &str = file!();

/// The rows of all kinds, for the connections.
pub static TABLE: Table = {
    let mut table: Table = [None; _];
    let mut index = 0;
    while index < Kind::ALL.len() {
        let kind = Kind::ALL[index];
        table[kind as usize] = row(kind);
        index += 1;
    }
    table
};

/// The row of a kind. `None` for kinds that only brokers send. The match has no wildcard, so a new kind needs
/// a row to compile.
const fn row(kind: Kind) -> Option<Row> {
    let (scope, file, handle): (Scope, _, Handler) = match kind {
        Kind::Hello => (Scope::Any, handshake::FILE, handshake::handle_another),
        Kind::Metadata => (Scope::Any, metadata::FILE, metadata::handle),
        Kind::CreateTopic => (Scope::Controller, topics::FILE, topics::handle_create),
        Kind::DeleteTopic => (Scope::Controller, topics::FILE, topics::handle_delete),
        Kind::AlterTopic => (Scope::Controller, topics::FILE, topics::handle_alter),
        Kind::Ping => (Scope::Any, FILE, handle_ping),
        Kind::DescribeCluster => (Scope::Controller, cluster::FILE, cluster::handle_describe),
        Kind::ChangeCluster => (Scope::Controller, cluster::FILE, cluster::handle_change),
        Kind::DescribeReplicas => (Scope::Any, replicas::FILE, replicas::handle),
        Kind::Group => (Scope::Any, groups::FILE, groups::handle),
        Kind::Transaction => (Scope::Any, transactions::FILE, transactions::handle),
        Kind::DescribeHealth => (Scope::Controller, health::FILE, health::handle),
        Kind::Operate => (Scope::Controller, operation::FILE, operation::handle),
        Kind::Upgrade => (Scope::Controller, upgrade::FILE, upgrade::handle),
        Kind::Authenticate => (Scope::Any, login::FILE, login::handle),
        Kind::Access => (Scope::Controller, access::FILE, access::handle),
        Kind::Open => (Scope::Named(open::owner_of_named), open::FILE, open::handle),
        Kind::OpenNear => (Scope::Named(open::owner_of_named), open::FILE, open::handle_near),
        Kind::Mirror => (Scope::Controller, mirrors::FILE, mirrors::handle),
        Kind::Remote => (Scope::Controller, remote::FILE, remote::handle),
        Kind::Close => (Scope::Handle, open::FILE, open::handle_close),
        Kind::Produce => (Scope::Handle, produce::FILE, produce::handle),
        Kind::Fetch => (Scope::Handle, fetch::FILE, fetch::handle),
        Kind::Subscribe => (Scope::Handle, subscribe::FILE, subscribe::handle),
        Kind::Credit => (Scope::Handle, subscribe::FILE, subscribe::handle_credit),
        Kind::Unsubscribe => (Scope::Handle, subscribe::FILE, subscribe::handle_unsubscribe),
        Kind::ListOffsets => (Scope::Handle, offsets::FILE, offsets::handle),
        Kind::Join => (Scope::Handle, transactions::FILE, transactions::handle_join),
        Kind::Resume => (Scope::Handle, resume::FILE, resume::handle),
        Kind::Work => (Scope::Handle, work::FILE, work::handle),
        Kind::Settle => (Scope::Handle, work::FILE, work::handle_settle),
        Kind::Want => (Scope::Handle, work::FILE, work::handle_want),
        Kind::Queue => (Scope::Any, queues::FILE, queues::handle),
        Kind::Working | Kind::Settled | Kind::Jobs | Kind::QueueReply => return None,
        Kind::Welcome
        | Kind::MetadataReply
        | Kind::CreateTopicReply
        | Kind::DeleteTopicReply
        | Kind::AlterTopicReply
        | Kind::PingReply
        | Kind::DescribeClusterReply
        | Kind::ChangeClusterReply
        | Kind::DescribeReplicasReply
        | Kind::GroupReply
        | Kind::DescribeHealthReply
        | Kind::OperateReply
        | Kind::OpenedNear
        | Kind::MirrorReply
        | Kind::RemoteReply
        | Kind::UpgradeReply
        | Kind::AccessReply
        | Kind::Authenticated
        | Kind::TransactionReply
        | Kind::JoinReply
        | Kind::Resumed
        | Kind::Opened
        | Kind::CloseReply
        | Kind::Produced
        | Kind::Fetched
        | Kind::Subscribed
        | Kind::Delivery
        | Kind::UnsubscribeReply
        | Kind::ListOffsetsReply
        | Kind::Error => return None,
    };
    Some(Row { scope, file, handle })
}

fn handle_ping(request: Request<'_>) -> Outcome {
    request.session.reply(Kind::PingReply, request.number(), 0, &());
    Ok(Handled::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = include_str!("../../../docs/wire.md");

    /// The cells of this kind's row in the page.
    fn cells(kind: Kind) -> Vec<&'static str> {
        let number = format!("| {:#04x} | `{kind:?}` |", kind as u8).to_lowercase();
        let mut lines = PAGE.lines().filter(|line| line.to_lowercase().starts_with(&number));
        let line = lines.next().unwrap_or_else(|| panic!("docs/wire.md has no line for {kind:?}"));
        assert!(lines.next().is_none(), "docs/wire.md has two lines for {kind:?}");
        line.trim_matches('|').split('|').map(str::trim).collect()
    }

    #[test]
    fn every_request_has_a_row_and_a_line_on_the_page_that_say_the_same() {
        for &kind in Kind::ALL {
            let (cells, row) = (cells(kind), TABLE[kind as usize]);
            assert_eq!(row.is_some(), kind.is_request(), "{kind:?}");
            assert_eq!(row.is_some(), cells[2] == "C → B", "{kind:?}");
            let has_no_body = kind.max_body_bytes() == 0;
            assert!(row.is_none() || has_no_body == cells[3].starts_with("none"), "{kind:?}");
            let file = row.as_ref().map_or(String::new(), |row| format!("`{}`", row.file));
            assert_eq!(cells[5], file, "{kind:?}");
            let by_handle = row.is_some_and(|row| matches!(row.scope, Scope::Handle));
            assert!(!by_handle || kind as u8 >= 0x10, "{kind:?}: what has a handle comes after Open");
        }
    }

    #[test]
    fn the_file_of_a_row_is_there() {
        for row in Kind::ALL.iter().filter_map(|kind| row(*kind)) {
            let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(row.file);
            assert!(path.is_file(), "{}", path.display());
        }
    }
}
