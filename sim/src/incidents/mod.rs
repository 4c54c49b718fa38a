//! Incidents: mistakes of operators and failures of machines in a cluster that is otherwise healthy. They
//! happen one after the other, while clients work.
//!
//! Before each incident, every broker runs and every replica is in sync. So it is known what must keep
//! working during the incident, and afterwards the cluster must recover without any help.

mod disks;
mod machines;
mod restored;
mod sickness;
mod silence;
mod space;

use std::time::Duration;

use ringlog_reactor::{marks, sleep};

use crate::members::Members;
use crate::plan::Incident;
use crate::random::Rng;

/// Runs the incidents of the plan.
///
/// # Errors
/// If the cluster does not behave as it must.
pub async fn run(members: &mut Members, rng: &mut Rng) -> Result<(), String> {
    let plan = members.all()[0].plan.clone();
    for incident in &plan.incidents {
        members.healed().await?;
        let context = &members.all()[0].context;
        // The administrator may not have had the time to create the topics.
        let made = async {
            while context.topics().len() < plan.topics.len() {
                sleep(Duration::from_millis(100)).await;
            }
        };
        context.in_time("creating the topics", made).await.ok_or("the topics are not created")?;
        marks::note(&format!("incident: {incident:?}"));
        context.begin_life();
        let ended = match incident {
            Incident::Hang => silence::hang(members, rng).await,
            Incident::LostPower => silence::lost_power(members, rng).await,
            Incident::CutOff => silence::cut_off(members, rng).await,
            Incident::NumberTwice => disks::number_twice(members, rng).await,
            Incident::SwappedDisks => disks::swapped(members, rng).await,
            Incident::OldDisk => disks::old(members, rng).await,
            Incident::LateDisk => disks::late(members, rng).await,
            Incident::NewAddresses => machines::new_addresses(members, rng).await,
            Incident::NewMachines => machines::new_machines(members, rng).await,
            Incident::Blackout => machines::blackout(members, rng).await,
            Incident::HungDisk => sickness::hung_disk(members, rng).await,
            Incident::SlowDisk => sickness::slow_disk(members, rng).await,
            Incident::Bottleneck => sickness::bottleneck(members, rng).await,
            Incident::Starved => sickness::starved(members, rng).await,
            Incident::RemovedDirectory => sickness::removed_directory(members, rng).await,
            Incident::EmptiedFounder => disks::emptied_founder(members, rng).await,
            Incident::FullStart => space::full_start(members, false, rng).await,
            Incident::FullJournals => space::full_start(members, true, rng).await,
            Incident::RunningCopy => disks::running_copy(members, rng).await,
            Incident::NoInodes => sickness::no_inodes(members, rng).await,
            // `run_last` runs this incident.
            Incident::RestoredLeader => Ok(()),
        };
        ended.map_err(|why| format!("{incident:?}: {why}"))?;
    }
    Ok(())
}

/// Runs the incident that must come after all checks of the history, if the plan has one.
///
/// # Errors
/// If acknowledged records have vanished.
pub async fn run_last(members: &Members, rng: &mut Rng) -> Result<(), String> {
    if !members.all()[0].plan.incidents.contains(&Incident::RestoredLeader) {
        return Ok(());
    }
    marks::note("incident: RestoredLeader, after the final checks");
    restored::restored_leader(members, rng).await.map_err(|why| format!("RestoredLeader: {why}"))
}
