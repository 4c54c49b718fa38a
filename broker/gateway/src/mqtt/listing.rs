//! The sessions that a user sees in the console: the own ones, or all with the permission to describe the
//! cluster.

use ringlog_broker_base::cores::listings::{Listing, SessionLine};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::ops::access::allows;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_reactor::wall_clock_ms;

use crate::mqtt::session::Server;

pub fn extend(server: &Server, caller: &Caller, listing: &mut Listing) {
    let Some(hub) = &*server.hub.borrow() else { return };
    let sees_all = allows::<to::DescribeCluster, _>(&server.gateway.shard, caller, ()).is_some();
    hub.sessions.visit(|client, all| {
        let newest = all.iter().rev().find_map(|known| Some((&known.entry, known.entry.state.as_ref()?)));
        let Some((entry, state)) =
            newest.filter(|(entry, _)| sees_all || entry.user == caller.principal.user)
        else {
            return;
        };
        let away_seconds =
            entry.left_ms.map_or(0, |left| (wall_clock_ms() - left).max(0).unsigned_abs() / 1000);
        listing.sessions.push(SessionLine {
            client: client.to_string(),
            user: entry.user.clone(),
            node: entry.left_ms.is_none().then_some(entry.run.node),
            expiry_seconds: u64::from(entry.expiry_seconds).saturating_sub(away_seconds),
            filters: state.subscriptions.keys().cloned().collect(),
            has_will: entry.will.is_some(),
        });
    });
}
