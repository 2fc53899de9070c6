//! Faults of single files in a data directory.

use super::Fleet;
use crate::judge::Fact;
use std::fs::{self, File};

pub(crate) const VALUES: &str = "values.redb";
pub(crate) const JOBS: &str = "jobs.journal";
/// The file with the view and the holds.
pub(crate) const RECORD: &str = "view.redb";

#[derive(Clone, Copy, Debug)]
pub(crate) enum Damage {
    /// A bit flips in every 64 bytes, so that no page of a database escapes.
    Flip,
    Remove,
    Empty,
}

impl Damage {
    pub(crate) const ALL: [Self; 3] = [Self::Flip, Self::Remove, Self::Empty];
}

impl Fleet {
    /// Switches a machine off, and damages one of its files, if it has that.
    pub(crate) fn damage(&mut self, at: usize, name: &str, damage: Damage) {
        self.cut_power(at);
        let path = self.data_dir(at).join(name);
        let Ok(mut bytes) = fs::read(&path) else { return };

        // An agent that knows no other member refuses to start without its record, and advises an empty directory.
        let members = fs::read_to_string(self.data_dir(at).join("members.txt")).unwrap_or_default();
        if name == RECORD && members.lines().all(|line| !line.starts_with('n')) {
            return self.erase(at);
        }

        self.note(at, &format!("damaged {name}"));
        match damage {
            Damage::Flip => {
                bytes.iter_mut().skip(8).step_by(64).for_each(|byte| *byte ^= 1);
                fs::write(&path, bytes).unwrap();
            }
            Damage::Remove => fs::remove_file(&path).unwrap(),
            Damage::Empty => drop(File::create(&path).unwrap()),
        }

        let fact = if name == RECORD { Fact::LostData } else { Fact::DamagedFile };
        self.judge.record(self.name(at), fact);
    }
}
