//! A broker is silent for a while: it hangs, its machine has no power, or the other brokers do not hear it.
//! Clients must soon continue with the other brokers.

use std::time::Duration;

use ringlog_reactor::{marks, sleep};

use crate::faults;
use crate::members::{Members, start};
use crate::plan::Death;
use crate::random::Rng;
use crate::workloads::pulse::Pulse;

/// The process is paused, as after SIGSTOP. Its connections stay open.
pub async fn hang(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose(rng);
    let pulse = Pulse::begin(&node.context).await?;
    let length = some_time(rng);
    node.broker.host().pause(length);
    marks::reached("broker hung");
    sleep(length).await;
    pulse.end().await
}

/// The machine loses power without closing its connections, and starts again later.
pub async fn lost_power(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose(rng);
    let pulse = Pulse::begin(&node.context).await?;
    node.broker.end(rng.any_magnitude(1..2_000), Death::PowerOff).await?;
    marks::reached("machine without power");
    sleep(some_time(rng)).await;
    start(&node, rng).await?;
    pulse.end().await
}

/// The network between brokers fails, in one direction or in both. All of them still reach the clients.
pub async fn cut_off(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let (node, mut others) = members.choose(rng);
    if rng.once_in(3) {
        others.truncate(1);
    }
    let pulse = Pulse::begin(&node.context).await?;
    let far: Vec<_> = others.iter().map(|other| other.broker.host().ip()).collect();
    faults::cut_from(&node, &far, rng);
    marks::reached("broker cut off from others");
    sleep(some_time(rng)).await;
    faults::heal(&node);
    pulse.end().await
}

fn some_time(rng: &mut Rng) -> Duration {
    Duration::from_millis(rng.any_magnitude(4_000..20_000))
}
