//! Runs whole agents and real clients in one thread and in virtual time, and checks what the clients see.
//!
//! `docs/internals/agent-simulation.md` has the commands. Each module uses only those below it:
//!
//! | module | contents |
//! | --- | --- |
//! | `sweep`, `scripts` | the tests: a range of seeds, and scenarios with fixed steps |
//! | `scenario` | draws the faults of a seed |
//! | `trial` | a fleet under load: repairs it after the faults, requires progress, and audits its data |
//! | `workload` | the clients, each with the checks of its promises |
//! | `fleet` | the agents, and what an operator can do to them |
//! | `judge` | what has happened, the violations, and the excuses |
//! | `manual` | the times that the manual promises |
//! | `world` | machines, processes and network |

#![cfg(test)]

mod dice;
mod fleet;
mod judge;
mod manual;
mod scenario;
mod scripts;
mod sweep;
mod trace;
mod trial;
mod workload;
mod world;

use std::time::Duration;

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
