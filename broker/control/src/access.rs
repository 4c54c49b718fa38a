//! Gives all cores the users, ACLs and quotas.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::security::state::Security;
use ringlog_reactor::Workers;
use ringlog_security::access::{Access, Entries};

/// A thread that parses the entries, because many of them take tens of milliseconds.
static READER: Workers = Workers::new("access", 1);
const FEW_ENTRIES: usize = 50;

/// Sends these entries to all cores, and waits until each core uses them.
pub async fn publish_access(cores: &Cores, entries: Entries) {
    let is_quick = entries.len() <= FEW_ENTRIES;
    let entries = Arc::new(entries);
    let read = move || Access::read(&*entries).map(Arc::new);
    let access =
        match if is_quick { read() } else { READER.run(read.clone()).await.unwrap_or_else(|_| read()) } {
            Ok(access) => access,
            Err(why) => {
                return tracing::error!(why, "users and rules cannot be read; the earlier ones stay in use");
            }
        };
    for core in 0..cores.count() {
        let access = Arc::clone(&access);
        cores.call(core, async |security: Rc<Security>| security.set_access(access)).await;
    }
}
