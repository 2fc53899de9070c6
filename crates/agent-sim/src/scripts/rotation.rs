//! The key of a running group changes as described in SECURITY.md. No agent restarts.

use super::before_start;
use crate::{
    fleet::{Fleet, Setup},
    secs,
};
use roundelay::{Credentials, file};
use roundelay_client::{
    calls::status,
    connection::{Agent, MemberTarget},
};
use std::path::Path;

const OLD: usize = 0;
const NEW: usize = 1;
/// The keys in the file at the start, and after each step.
const STEPS: [&[usize]; 4] = [&[OLD], &[OLD, NEW], &[NEW, OLD], &[NEW]];

/// Whether a program on another machine can call an agent with this key file.
fn can_call(fleet: &mut Fleet, at: usize, key_file: &Path) -> bool {
    let member = MemberTarget {
        address: format!("{}:7464", fleet.name(at)),
        credentials: Some(Credentials::group_key(key_file)),
    };
    fleet
        .run((at + 1) % 3, async move { status(&Agent::reach_member(&member).await?).await })
        .is_ok()
}

#[test]
fn key_changes_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let keys = [(); 2].map(|()| Credentials::new_group_key().unwrap());
    let install = |name: &str, step: &[usize]| {
        let path = dir.path().join(name);
        let text: String = step.iter().map(|key| keys[*key].as_str()).collect();
        file::replace(&path, text.as_bytes()).unwrap();
        path
    };

    before_start(Setup::of(3), |fleet| {
        let flag = format!("--group-key={}", install("group.key", STEPS[0]).display());
        (0..3).for_each(|at| fleet.start_with(at, &[&flag]));
        let holder = fleet.hold(1, "service");

        for step in &STEPS[1..] {
            install("group.key", step);
            fleet.wait(secs(10));

            // Each side uses its first key, and trusts all of them.
            for caller in STEPS {
                let is_trusted = step.contains(&caller[0]) && caller.contains(&step[0]);
                let key_file = install("caller.key", caller);
                for at in 0..3 {
                    assert_eq!(
                        can_call(fleet, at, &key_file),
                        is_trusted,
                        "{caller:?} calls {step:?}"
                    );
                }
            }
        }

        // This machine has never had the old key.
        let late = fleet.add_machine(false);
        fleet.start_with(late, &[&flag]);
        fleet.lock(late, "late");
        assert!(holder.is_running());
    });
}
