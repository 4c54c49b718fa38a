//! Tests of the reactor, on this machine and in the simulation.
#![forbid(unsafe_code)]

mod disk;
mod files;
mod hosts;
mod network;
mod runtime;
mod sickness;
mod simulation;
mod sockets;
mod swarm;
mod timers;
mod workers;
