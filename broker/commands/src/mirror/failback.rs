//! `--failback`: makes topics a prefix of their source, and prints how many records that has removed.

use ringlog_client::{Admin, MirrorAction, MirrorStage, block_on};
use ringlog_reactor::say;

use super::history;
use super::status::{find, is_failing_back};
use super::waiting::wait_while;
use crate::failure::Failure;

/// Sends an action that asks for a failback, and waits for its end.
pub fn run(admin: &Admin, name: &str, action: MirrorAction) -> Result<(), Failure> {
    let earlier = block_on(admin.mirror_history())?;
    block_on(admin.change_mirror(name, action))?;
    let has_begun = find(admin, name)?.as_ref().is_some_and(is_failing_back);
    wait_while(admin, name, is_failing_back)?;
    if !history::show_new(admin, name, MirrorStage::Paused, &earlier)? {
        if has_begun {
            return Err(Failure::said(format!(
                "the failback of mirror {name} was cancelled, and has removed no record"
            )));
        }
        say!("no topic needs a failback");
    }
    Ok(())
}
