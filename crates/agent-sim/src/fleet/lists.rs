//! The file, the DNS name and the addresses through which agents find each other.

use super::{Fleet, Host, List};
use std::fs;

pub(crate) const DNS_NAME: &str = "fleet.test";

impl Fleet {
    /// Starts the first machine of [`List::Addresses`] as at its first start, without `--join`.
    pub(crate) fn start_without_list(&mut self, at: usize) {
        self.hosts[at].flags.clear();
        self.start(at);
        assert!(self.hosts[at].flags.iter().all(|flag| !flag.starts_with("--join")));
    }

    pub(super) fn join_flags(&self, at: usize) -> Vec<String> {
        let host = &self.hosts[at];
        let listen = format!("--listen={}", host.machine.ip);
        let names: Vec<&str> = self.candidates().map(|host| host.machine.name.as_str()).collect();
        let is_first_start = at == 0 && host.flags.is_empty();

        match self.setup.list {
            List::File => vec![format!("--join={}/machines.txt", self.world.root().display())],
            List::Dns if !host.is_observer => vec![
                format!("--join=dns:{DNS_NAME}"),
                format!("--expect={}", self.setup.machines),
                "--listen=0.0.0.0".into(),
            ],
            List::Addresses if is_first_start => vec![listen],
            List::Addresses | List::Dns => vec![listen, format!("--join={}", names.join(","))],
        }
    }

    /// Drops a machine whose agent has stopped in order, if the lists of this fleet do that.
    pub(super) fn unlist(&mut self, at: usize) {
        if self.setup.drops_stopped && self.setup.list != List::Addresses && !self.is_observer(at) {
            self.note(at, "dropped from the list");
            self.unlisted.insert(self.name(at).into());
            self.update_lists();
        }
    }

    /// Lists a machine again before its agent starts.
    pub(super) fn relist(&mut self, at: usize) {
        let name = &self.hosts[at].machine.name;
        // A machine without data needs the whole list, or it could create a second group.
        let has_data = self.judge.has_data(name);

        if self.unlisted.extract_if(.., |it| it == name || !has_data).count() > 0 {
            self.update_lists();
        }
    }

    pub(super) fn update_lists(&self) {
        let machines = self.candidates().map(|host| &host.machine);
        let listed: Vec<_> = machines.filter(|it| !self.unlisted.contains(&it.name)).collect();

        let lines: Vec<_> = listed.iter().map(|machine| format!("{0} {0}", machine.name)).collect();
        fs::write(self.world.root().join("machines.txt"), lines.join("\n")).unwrap();

        self.world.network().set_name(DNS_NAME, listed.iter().map(|machine| machine.ip).collect());
    }

    /// Returns the machines that can be members.
    fn candidates(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(|host| !host.is_gone && !host.is_observer)
    }
}
