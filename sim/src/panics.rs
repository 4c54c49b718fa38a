//! Catches the messages of panics during a run. The run reports them as violations, and they are not printed.

use std::cell::RefCell;
use std::sync::Once;

thread_local! {
    static WATCHED: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Catches the messages of panics on this thread until it is dropped.
pub struct Watch(());

/// From now on, panics of this thread are recorded and not printed.
pub fn watch() -> Watch {
    static HOOK: Once = Once::new();
    HOOK.call_once(install);
    WATCHED.with(|watched| watched.replace(Some(Vec::new())));
    Watch(())
}

impl Watch {
    /// The messages and positions of all panics since `watch`.
    pub fn seen(&self) -> Vec<String> {
        WATCHED.with(|watched| watched.borrow().clone()).unwrap_or_default()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        WATCHED.with(|watched| watched.take());
    }
}

fn install() {
    let default = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        let written = WATCHED.with(|watched| match &mut *watched.borrow_mut() {
            Some(seen) => {
                seen.push(info.to_string());
                true
            }
            None => false,
        });
        if !written {
            default(info);
        }
    }));
}
