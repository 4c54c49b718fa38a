//! The metadata log of this node has used up its room on a full disk.
//!
//! The node then learns of no deletion that could free space, so only an operator can help.

use ringlog_broker_base::limits::SAY_WAITING_EVERY;
use ringlog_reactor::marks::reached;
use ringlog_reactor::now;

use crate::quorum::Quorum;

impl Quorum {
    /// Notes that an entry did not fit. Logs the remedy only if that lasts, because retention may free space.
    pub(crate) fn note_no_room(&self) {
        let since = self.lacks_room_since.get().unwrap_or_else(now);
        let has_lasted = now() - since >= SAY_WAITING_EVERY;
        self.lacks_room_since.set(Some(if has_lasted { now() } else { since }));
        if has_lasted {
            reached("operator asked to free space");
            tracing::error!(
                data = %self.parts.data_dir.display(),
                "the disk is full, and the metadata log has used up its room: this node learns of no change of the cluster, not even of deleted topics; remove other files from this disk, or enlarge it"
            );
        }
    }
}
