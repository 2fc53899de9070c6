//! The file, the DNS name and the addresses through which agents find each other.

use super::{Fleet, Host, List, calls, connect};
use roundelay_client::api::v1;
use std::fs;

pub(crate) const DNS_NAME: &str = "fleet.test";

async fn init(fence_above: u64) -> Result<(), String> {
    connect().await;

    let mut calls = calls().await.map_err(|error| error.to_string())?;
    let answer = calls.init(v1::InitRequest { fence_above }).await;
    answer.map(drop).map_err(|status| status.message().into())
}

impl Fleet {
    /// Starts a machine of [`List::Addresses`] without `--join`, and runs no `init`.
    pub(crate) fn start_without_list(&mut self, at: usize) {
        self.start_with_list(at, &[]);
    }

    /// Starts a machine of [`List::Addresses`] with a file that lists only itself.
    pub(crate) fn start_with_own_line(&mut self, at: usize) {
        let file = self.world.root().join("one.txt");
        fs::write(&file, format!("{0} {0}", self.name(at))).unwrap();

        self.start_with_list(at, &[&format!("--join={}", file.display())]);
    }

    /// Starts a machine of [`List::Addresses`] with these flags in place of its `--join`, and runs no `init`.
    pub(crate) fn start_with_list(&mut self, at: usize, list: &[&str]) {
        let mut flags = self.flags(at);
        flags.retain(|flag| !flag.starts_with("--join"));
        flags.extend(list.iter().map(ToString::to_string));
        self.launch(at, flags);
    }

    /// Runs `roundelay join` on a machine.
    pub(crate) fn join_other_group(&mut self, at: usize) -> Result<(), String> {
        self.run(at, async {
            let answer = calls().await.unwrap().join(v1::JoinRequest {}).await;
            answer.map(drop).map_err(|status| status.message().into())
        })
    }

    /// Runs `roundelay init` on a machine.
    pub(crate) fn init(&mut self, at: usize, fence_above: u64) -> Result<(), String> {
        self.run(at, init(fence_above))
    }

    /// Runs `roundelay init` in the background. An agent on loopback needs none, and refuses it.
    pub(super) fn init_in_background(&mut self, at: usize) {
        self.spawn(at, init(0));
    }

    /// Whether the operator has to run `init` after this start, because the agent creates no group by itself.
    pub(super) fn needs_init(&self, at: usize, flags: &[String]) -> bool {
        let has_no_list = flags.iter().all(|flag| !flag.starts_with("--join"));
        let lists_only_itself = self.setup.list != List::Addresses
            && self.candidates().count() == 1
            && !self.is_observer(at);

        has_no_list || (lists_only_itself && !self.judge.has_data(self.name(at)))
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
