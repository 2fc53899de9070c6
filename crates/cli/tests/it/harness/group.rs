//! Agents on the loopback interface, and the client commands that use them.

use super::{
    Dir, Ended, PROGRAM, Process, all_join, assert_contains, common_view, end_all, free_ports,
    kill_all, ms, retry, wait_until, web,
};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    ops::{Index, IndexMut},
    path::PathBuf,
    process::Command,
    time::Instant,
};

/// Agents with JSON output. The agent at index 0 is named `web1`, and so on. In the flags of an
/// agent, `$NAME` stands for its name.
pub(crate) struct Group {
    /// The running agents by index.
    pub(crate) nodes: BTreeMap<usize, Process>,
    pub(crate) ports: Vec<u16>,
    /// The program of the agents and commands that are started from now on.
    pub(crate) program: PathBuf,
    pub(crate) dir: Dir,
    /// Names the agent at an index.
    pub(crate) naming: fn(usize) -> String,
}

impl Group {
    /// Reserves ports for `size` agents and a spare one, and starts nothing.
    pub(crate) fn new(size: usize) -> Self {
        let ports = (0..=size).flat_map(|_| free_ports::<1>()).collect();
        Self {
            nodes: BTreeMap::new(),
            ports,
            program: PROGRAM.into(),
            dir: Dir::new(),
            naming: Self::name,
        }
    }

    /// Starts agents with data directories. The first creates the group, and the others join it.
    pub(crate) fn joined(size: usize, flags: &str) -> Self {
        Self::new(size).join_all(size, flags)
    }

    /// Like [`Self::joined`], with the host names of a cloud. The agent at index 0 has the label `ip-10-9-0-1`.
    pub(crate) fn in_cloud(size: usize, flags: &str) -> Self {
        let naming = |index| format!("ip-10-9-0-{}.eu-west-1.compute.internal", index + 1);
        Self { naming, ..Self::new(size) }.join_all(size, flags)
    }

    fn join_all(mut self, size: usize, flags: &str) -> Self {
        (0..size).for_each(|index| self.join(index, &format!("--data-dir $NAME {flags}")));
        self
    }

    /// Starts agents that create their group together, from a file that lists them.
    pub(crate) fn listed(size: usize, flags: &str) -> Self {
        let mut group = Self::new(size);
        group.list(size);
        (0..size).for_each(|index| _ = group.start_listed(index, flags));
        all_join(group.nodes.values_mut());
        group
    }

    pub(crate) fn name(index: usize) -> String {
        format!("web{}", index + 1)
    }

    pub(crate) fn address(&self, index: usize) -> String {
        format!("127.0.0.1:{}", self.ports[index])
    }

    /// Writes the node files for the first `size` agents.
    pub(crate) fn list(&self, size: usize) {
        let names: Vec<String> = (0..size).map(self.naming).collect();
        self.dir.list(&names.iter().map(String::as_str).collect::<Vec<_>>(), &self.ports);
    }

    /// The command line of an agent with text output.
    pub(crate) fn agent_line(&self, index: usize, flags: &str) -> String {
        let line = format!("agent --name $NAME --listen {} {flags}", self.address(index));
        line.replace("$NAME", &(self.naming)(index))
    }

    /// Starts a node from its whole command line. It replaces the former process at this index.
    pub(crate) fn start_line(&mut self, index: usize, line: &str) -> &mut Process {
        let line = format!("{line} --output json").replace("$NAME", &(self.naming)(index));
        self.nodes.insert(index, self.dir.start_other(&self.program, &line));
        &mut self[index]
    }

    /// Starts an agent without waiting for it.
    pub(crate) fn start(&mut self, index: usize, flags: &str) -> &mut Process {
        self.start_line(index, &self.agent_line(index, flags))
    }

    /// Starts an agent that finds its address and its peers in `machines.txt`.
    pub(crate) fn start_listed(&mut self, index: usize, flags: &str) -> &mut Process {
        self.start_line(index, &format!("agent --name $NAME --machines machines.txt {flags}"))
    }

    /// Starts an observer that joins through the first agent, and waits until it is ready.
    pub(crate) fn observe(&mut self, index: usize) {
        self.start(index, &format!("--observer --join {}", self.address(0))).wait_for("ready");
    }

    /// Starts an agent that joins the running ones, if any, and waits for a view of all.
    pub(crate) fn join(&mut self, index: usize, flags: &str) {
        let others = self.nodes.keys().filter(|other| **other != index);
        let others = others.map(|other| self.address(*other)).collect::<Vec<_>>().join(",");
        let join = if others.is_empty() { "" } else { "--join" };
        self.start(index, &format!("{flags} {join} {others}")).wait_for("view");
        self.wait_view();
    }

    /// Waits until all agents share a view of as many members, and returns its number.
    #[track_caller]
    pub(crate) fn wait_view(&mut self) -> u64 {
        let size = self.nodes.len();
        retry("a view of all agents", || {
            let (number, members) = common_view(self.nodes.values_mut())?;
            (members.len() == size).then_some(number)
        })
    }

    /// Takes a process out of the group without ending it.
    pub(crate) fn remove(&mut self, index: usize) -> Process {
        self.nodes.remove(&index).expect("the agent is running")
    }

    /// Kills these agents at the same time.
    pub(crate) fn kill(&mut self, which: &[usize]) {
        let killed: Vec<Process> = which.iter().map(|index| self.remove(*index)).collect();
        kill_all(&killed);
    }

    /// Stops all agents at the same time, and expects clean exits.
    pub(crate) fn stop(&mut self) {
        end_all(self.nodes.values_mut(), "TERM");
    }

    /// Prepares a client command for the agent at this index.
    pub(crate) fn command(&self, index: usize, line: &str) -> Command {
        let mut command = self.dir.command(&self.program, line);
        command.env("ROUNDELAY_AGENT", self.address(index)).env("ROUNDELAY_STATE_DIR", "state");
        command
    }

    /// Starts a client command.
    pub(crate) fn spawn(&self, index: usize, line: &str) -> Process {
        Process::spawn(&mut self.command(index, line))
    }

    /// Runs a client command without input until it exits.
    pub(crate) fn run(&self, index: usize, line: &str) -> Ended {
        self.spawn(index, line).pipe("")
    }

    /// Runs a client command, which must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn ok(&self, index: usize, line: &str) -> String {
        self.run(index, line).ok()
    }

    /// Runs a client command, which must succeed, and returns its JSON output.
    #[track_caller]
    pub(crate) fn json(&self, index: usize, line: &str) -> Value {
        self.run(index, &format!("{line} --output json")).json()
    }

    /// Repeats a client command until its output contains this text.
    #[track_caller]
    pub(crate) fn wait_output(&self, index: usize, line: &str, text: &str) {
        wait_until(text, || self.run(index, line).stdout.contains(text));
    }

    /// Runs a client command whose report needs the answers of other agents, such as the holder of a lock. It must exit
    /// with `code`, and its errors must contain this text.
    ///
    /// An agent does without an answer after half a second. Only a command that has taken so long is repeated.
    #[track_caller]
    pub(crate) fn wait_report(&self, index: usize, line: &str, code: i32, text: &str) -> String {
        retry(text, || {
            let since = Instant::now();
            let errors = self.run(index, line).reports(code, "").stderr;

            if since.elapsed() < ms(500) {
                assert_contains(&errors, text);
            }
            errors.contains(text).then_some(errors)
        })
    }

    /// Repeats a client command until it succeeds, and returns its output.
    #[track_caller]
    pub(crate) fn wait_ok(&self, index: usize, line: &str) -> String {
        retry(line, || Some(self.run(index, line)).filter(|ended| ended.code == Some(0))).stdout
    }

    /// Starts `subscribe` with these flags. It receives only later rumors, so the agent `publisher`
    /// publishes on the topic `news` until one arrives.
    #[track_caller]
    pub(crate) fn subscribe(&self, index: usize, flags: &str, publisher: usize) -> Process {
        let mut subscriber = self.spawn(index, &format!("subscribe {flags} --output json"));
        wait_until("a rumor", || {
            self.ok(publisher, "publish news hello");
            subscriber.poll().is_some()
        });
        subscriber
    }

    /// Starts `lock` with a command, and waits until this agent has `count` waiting clients.
    #[track_caller]
    pub(crate) fn enqueue(&self, index: usize, count: usize, lock: &str) -> Process {
        let waiter = self.spawn(index, &format!("lock {lock}"));
        self.wait_output(index, "locks", &format!("{count} waiting"));
        waiter
    }

    /// Acquires a lock, and holds it until [`Process::release`]. `lock` is its name and flags.
    pub(crate) fn hold(&self, index: usize, lock: &str) -> Process {
        let mut holder = self.spawn(index, &format!("lock {lock} -- sh -c echo; read line"));
        holder.line();
        holder
    }

    /// Acquires and releases a lock, and returns the fencing token.
    #[track_caller]
    pub(crate) fn fence(&self, index: usize, lock: &str) -> u64 {
        let output = self.ok(index, &format!("lock {lock} -- sh -c echo $ROUNDELAY_FENCE"));
        output.trim().parse().unwrap()
    }

    /// Waits until `doctor` advises a command that begins like this, and runs it as it is printed.
    #[track_caller]
    pub(crate) fn follow_doctor(&self, index: usize, beginning: &str) -> Ended {
        let rest = retry(beginning, || {
            let report = self.run(index, "doctor").stdout;
            let (_, rest) = report.split_once(&format!("roundelay {beginning}"))?;
            rest.split(['`', '\n']).next().map(str::to_owned)
        });
        self.run(index, &format!("{beginning}{rest}")).prints(0, "")
    }

    /// Returns the body of a page of an agent.
    pub(crate) fn get(&self, index: usize, path: &str) -> String {
        web::get(self.ports[index], path).text()
    }

    /// Returns all metrics of an agent that has a peer. Round-trip times need some heartbeats.
    pub(crate) fn all_metrics(&self, index: usize) -> String {
        retry("round trips and findings in the metrics", || {
            let metrics = self.get(index, "/metrics");
            let late = ["\nroundelay_link_round_trip_seconds{", "\nroundelay_findings{"];
            late.iter().all(|name| metrics.contains(name)).then_some(metrics)
        })
    }
}

impl Index<usize> for Group {
    type Output = Process;

    fn index(&self, index: usize) -> &Process {
        &self.nodes[&index]
    }
}

impl IndexMut<usize> for Group {
    fn index_mut(&mut self, index: usize) -> &mut Process {
        self.nodes.get_mut(&index).expect("the agent is running")
    }
}
