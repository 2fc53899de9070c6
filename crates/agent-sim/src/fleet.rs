//! The agents of a group, with their service manager, and all that can happen to their machines.
//!
//! A machine is named by its index: 0 is `n0`.

mod agent;
mod commands;
mod damage;
mod lists;
mod setup;
mod steps;

pub(crate) use commands::{Program, calls, connect, http_get};
pub(crate) use damage::{Damage, JOBS, RECORD, VALUES};
pub(crate) use lists::DNS_NAME;
pub(crate) use setup::{List, Plant, Setup, Storage, TINY_STORES};

use crate::{
    dice::Dice,
    judge::{Fact, Impairment, Judge},
    secs, trace,
    world::{Ending, Machine, Process, Quota, World, lock},
};
use roundelay::{Credentials, file};
use std::{
    collections::BTreeSet,
    fs,
    path::PathBuf,
    rc::Rc,
    sync::{Arc, mpsc},
    time::Duration,
};

/// The time that the files in `deploy/` give an agent to stop.
pub(crate) const STOP_MAX: Duration = secs(90);

/// The steps of a stop that can wait, as an agent logs them.
pub(crate) const STOP_STEPS: [&str; 5] = [
    "handing over",
    "ending the locks",
    "passing on the last messages",
    "leaving the group",
    "saving the ids",
];

pub(crate) struct Fleet {
    pub(crate) setup: Setup,
    pub(crate) judge: Rc<Judge>,
    world: World,
    hosts: Vec<Host>,
    /// The stopped machines that the file and DNS have dropped.
    unlisted: BTreeSet<String>,
    /// The processes of `roundelay leave`.
    leaves: Vec<Arc<Process>>,
    dice: Dice,
}

/// A machine, and the state of its service.
struct Host {
    machine: Arc<Machine>,
    is_observer: bool,
    storage: Storage,
    /// Whether it is switched off for good.
    is_gone: bool,
    quota: Option<Quota>,
    agent: Option<(Arc<Process>, mpsc::Receiver<String>)>,
    request: Request,
    /// The index in [`STOP_STEPS`], while its agent stops.
    step: Option<usize>,
    /// Whether its agent has had a reason to end with an error, such as a full disk.
    may_fail: bool,
    /// The flags and the output of its last agent.
    flags: Vec<String>,
    printed: Vec<String>,
}

/// What the operator has asked of an agent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Request {
    Run,
    /// An agent can refuse this.
    Leave,
    Stop,
}

impl Fleet {
    /// Sets up the machines, and starts no agent yet.
    pub(crate) fn new(setup: Setup, mut dice: Dice) -> Self {
        let world = World::new(dice.fork(), setup.latency);
        trace::note(format!("{setup:?}"));

        let key = Credentials::new_group_key().unwrap();
        file::replace(&world.root().join("group.key"), key.as_bytes()).unwrap();

        let judge = Rc::new(Judge::new(setup.has_witnesses()));
        let mut fleet = Self {
            setup,
            judge,
            world,
            hosts: Vec::new(),
            unlisted: BTreeSet::new(),
            leaves: Vec::new(),
            dice,
        };
        for index in 0..setup.machines + setup.observers {
            fleet.add_machine(index >= setup.machines);
        }
        fleet
    }

    /// Adds a machine to the lists of all agents.
    pub(crate) fn add_machine(&mut self, is_observer: bool) -> usize {
        let index = self.hosts.len();
        let clock = self.setup.clock(&mut self.dice);
        let machine = self.world.add_machine(&format!("n{index}"), clock, self.setup.limits);
        machine.disk().delay = self.setup.disk_delay;
        *lock(&machine.mutation) = self.setup.mutation();

        self.hosts.push(Host {
            machine,
            is_observer,
            storage: self.setup.storage,
            is_gone: false,
            quota: None,
            agent: None,
            request: Request::Run,
            step: None,
            may_fail: false,
            flags: Vec::new(),
            printed: Vec::new(),
        });
        self.update_lists();
        index
    }

    /// Gives one machine other storage than the rest. The checks of a [`Trial`](crate::trial::Trial) do not allow for that.
    pub(crate) fn set_storage(&mut self, at: usize, storage: Storage) {
        self.hosts[at].storage = storage;
        if storage == Storage::Memory {
            self.judge.expect_tie_rule();
        }
    }

    pub(crate) fn name(&self, at: usize) -> &str {
        &self.hosts[at].machine.name
    }

    /// Returns the machines that are not gone for good.
    pub(crate) fn present(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|at| !self.hosts[*at].is_gone).collect()
    }

    pub(crate) fn is_observer(&self, at: usize) -> bool {
        self.hosts[at].is_observer
    }

    pub(crate) fn is_running(&self, at: usize) -> bool {
        self.hosts[at].agent.is_some()
    }

    pub(crate) fn is_any_stopping(&self) -> bool {
        let is_stopping = |host: &Host| host.agent.is_some() && host.request == Request::Stop;
        self.hosts.iter().any(is_stopping) || self.leaves.iter().any(|it| it.ending().is_none())
    }

    /// Waits until an agent that stops has reached this step. Returns whether it is still in it.
    pub(crate) fn await_step(&mut self, at: usize, step: usize) -> bool {
        let is_reached = |fleet: &Self| !fleet.is_running(at) || fleet.hosts[at].step >= Some(step);
        self.run_until(Duration::from_secs(30), is_reached);
        self.hosts[at].step == Some(step)
    }

    /// Returns the lines of the last agent of a machine.
    pub(crate) fn printed(&self, at: usize) -> &[String] {
        &self.hosts[at].printed
    }

    pub(crate) fn has_printed(&self, at: usize, text: &str) -> bool {
        self.printed(at).iter().any(|line| line.contains(text))
    }

    /// Starts the agent, unless it runs.
    pub(crate) fn start(&mut self, at: usize) {
        self.start_with(at, &[]);
    }

    /// Like [`Self::start`], with further flags. They override the usual ones.
    pub(crate) fn start_with(&mut self, at: usize, flags: &[&str]) {
        if self.is_running(at) {
            return;
        }

        let mut all = self.flags(at);
        all.extend(flags.iter().map(ToString::to_string));
        let needs_init = self.needs_init(at, &all);

        self.launch(at, all);
        if needs_init {
            self.init_in_background(at);
        }
    }

    fn launch(&mut self, at: usize, flags: Vec<String>) {
        self.note(at, "start");
        self.relist(at);

        let host = &mut self.hosts[at];
        host.flags = flags;
        host.request = Request::Run;
        host.may_fail = host.machine.disk().is_full;
        host.printed.clear();
        self.spawn_agent(at);
    }

    pub(crate) fn terminate(&mut self, at: usize) {
        if let Some(agent) = self.agent(at) {
            self.note_signal(at, "SIGTERM");
            self.ask(at, Request::Stop);
            agent.terminate();
        }
    }

    pub(crate) fn kill(&mut self, at: usize) {
        if let Some(agent) = self.agent(at) {
            self.note_signal(at, "SIGKILL");
            self.world.kill(&agent);
            self.supervise(at);
        }
    }

    pub(crate) fn freeze(&mut self, at: usize) {
        if let Some(agent) = self.agent(at) {
            self.impair(at, "SIGSTOP", Impairment::Frozen);
            agent.set_frozen(true);
        }
    }

    /// Freezes an agent for this time. Unlike a heal, its end leaves the other faults in place.
    pub(crate) fn stall(&mut self, at: usize, time: Duration) {
        self.freeze(at);
        self.wait(time);
        if let Some(agent) = self.agent(at) {
            agent.set_frozen(false);
        }
    }

    /// Lets the agents of a machine run for only 0.2 s in every two seconds.
    pub(crate) fn starve(&mut self, at: usize) {
        self.set_quota(at, Quota::STARVED);
    }

    /// Gives the agents of a machine a processor quota.
    pub(crate) fn set_quota(&mut self, at: usize, quota: Quota) {
        let fault = if quota == Quota::STARVED { "starved" } else { "short stalls" };
        self.impair(at, fault, Impairment::Starved);

        self.hosts[at].quota = Some(quota);
        if let Some(agent) = self.agent(at) {
            agent.set_quota(Some(quota));
        }
    }

    pub(crate) fn cut_power(&mut self, at: usize) {
        self.note(at, "power cut");
        self.world.cut_power(&self.hosts[at].machine);
        self.supervise(at);
    }

    /// Switches a machine off, and gives it an empty disk.
    pub(crate) fn erase(&mut self, at: usize) {
        self.cut_power(at);
        self.note(at, "lost disk");
        self.hosts[at].machine.disk().erase();
        self.judge.record(self.name(at), Fact::LostData);
    }

    /// Copies the disk of a machine. The result switches the machine off, and puts the copy back.
    pub(crate) fn back_up(&self, at: usize) -> impl FnOnce(&mut Self) + use<> {
        let backup = self.hosts[at].machine.disk().back_up();
        move |fleet| {
            fleet.cut_power(at);
            fleet.note(at, "disk from a backup");
            fleet.hosts[at].machine.disk().restore(&backup);
        }
    }

    /// Switches a machine off for good, and removes it from the lists.
    pub(crate) fn discard(&mut self, at: usize) {
        self.erase(at);
        self.note(at, "gone for good");
        self.hosts[at].is_gone = true;
        self.update_lists();
    }

    /// Separates these machines from all others.
    pub(crate) fn cut_off(&mut self, side: &[usize]) {
        for &at in side {
            self.impair(at, "cut off", Impairment::CutOff);
            for other in (0..self.hosts.len()).filter(|other| !side.contains(other)) {
                self.cut(at, other);
            }
        }
    }

    pub(crate) fn isolate(&mut self, at: usize) {
        self.cut_off(&[at]);
    }

    pub(crate) fn cut_link(&mut self, one: usize, other: usize) {
        self.impair(one, "broken link", Impairment::CutOff);
        self.impair(other, "broken link", Impairment::FarEnd);
        self.cut(one, other);
    }

    /// Breaks the next link of a machine that loses one peer after the other.
    pub(crate) fn fade_link(&mut self, at: usize, peer: usize) {
        self.impair(at, "fading link", Impairment::Fading);
        trace::note(format!("{} no longer reaches {}", self.name(at), self.name(peer)));
        self.cut(at, peer);
    }

    pub(crate) fn lose_packets(&mut self, at: usize, percent: usize) {
        self.impair(at, "packet loss", Impairment::PacketLoss);
        trace::note(format!("{} loses {percent} % of its packets", self.name(at)));
        self.world.network().lose_packets(self.hosts[at].machine.ip, percent);
    }

    /// Lets a firewall drop the new connections from a machine to all others.
    pub(crate) fn bar_calls(&mut self, at: usize) {
        self.note(at, "cannot call other machines");
        self.world.network().bar_calls(self.hosts[at].machine.ip);
    }

    /// Gives all links of a machine this round trip. A heal does not undo that.
    pub(crate) fn move_away(&mut self, at: usize, round_trip: Duration) {
        self.note(at, "moves away");
        self.world.network().move_away(self.hosts[at].machine.ip, round_trip / 2);
    }

    /// Replaces a file in the data directory of a machine.
    pub(crate) fn write_data(&self, at: usize, name: &str, text: &str) {
        fs::write(self.data_dir(at).join(name), text).unwrap();
    }

    pub(crate) fn data_dir(&self, at: usize) -> PathBuf {
        self.hosts[at].machine.dir.join("data")
    }

    pub(crate) fn slow_down_dns(&mut self, delay: Duration) {
        self.world.network().dns_delay = Some(delay);
    }

    /// Changes the addresses of a name. Without any, it does not resolve.
    pub(crate) fn set_dns(&mut self, name: &str, addresses: &[&str]) {
        self.world
            .network()
            .set_name(name, addresses.iter().map(|ip| ip.parse().unwrap()).collect());
    }

    pub(crate) fn throttle(&mut self, at: usize, bytes_per_second: u32) {
        self.impair(at, "slow uplink", Impairment::SlowUplink);
        self.world.network().throttle(self.hosts[at].machine.ip, bytes_per_second);
    }

    /// Like [`Self::throttle`], for the connections that begin later.
    pub(crate) fn throttle_new(&mut self, at: usize, bytes_per_second: u32) {
        self.impair(at, "slow uplink", Impairment::SlowUplink);
        self.world.network().throttle_new(self.hosts[at].machine.ip, bytes_per_second);
    }

    pub(crate) fn slow_down_disk(&mut self, at: usize, delay: Duration) {
        self.impair(at, &format!("slow disk, {delay:.1?}"), Impairment::SlowDisk);
        self.hosts[at].machine.disk().delay = delay;
    }

    pub(crate) fn fill_disk(&mut self, at: usize) {
        self.impair(at, "full disk", Impairment::FullDisk);

        let host = &mut self.hosts[at];
        host.machine.disk().is_full = true;
        // An agent that has printed nothing yet may still have to create its data directory.
        host.may_fail |= host.printed.is_empty();
    }

    /// Allows the running agent to end with an error.
    pub(crate) fn expect_failure(&mut self, at: usize) {
        self.hosts[at].may_fail = true;
    }

    /// Repairs the network and the disks, and resumes frozen and starved agents.
    pub(crate) fn heal(&mut self) {
        trace::note("heal");
        self.world.network().heal();
        self.judge.record_heal();

        for host in &mut self.hosts {
            host.quota = None;
            host.machine.disk().delay = self.setup.disk_delay;
            host.machine.disk().is_full = false;
            if let Some((agent, _)) = &host.agent {
                agent.set_frozen(false);
                agent.set_quota(None);
            }
        }
    }

    pub(crate) fn wait(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    /// Lets time pass until a condition holds. Returns false if the limit comes first.
    pub(crate) fn run_until(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) -> bool {
        let end = trace::now() + limit;
        while trace::now() < end && !is_done(self) {
            self.world.step();
            self.report_stalls();
            (0..self.hosts.len()).for_each(|at| self.supervise(at));
        }
        is_done(self)
    }

    fn report_stalls(&self) {
        let name = |ip| &self.hosts.iter().find(|host| host.machine.ip == ip).unwrap().machine.name;

        for ([lossy, peer], time) in self.world.network().stalls.drain(..) {
            self.judge.record_stall(name(lossy), name(peer), time);
        }
    }

    /// Reads the output of an agent, and handles its end.
    fn supervise(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        let name = &host.machine.name;
        let Some((agent, output)) = &host.agent else { return };

        while let Ok(line) = output.try_recv() {
            for fact in agent::admitted_losses(&line) {
                self.judge.record(name, fact);
            }
            if let Some((view, names)) = agent::view(&line) {
                self.judge.record_view(name, view, &names);
            }
            host.printed.push(line);
        }

        if let Some(step) = trace::take_step(&agent.name) {
            let index = STOP_STEPS.iter().position(|known| *known == step);
            let index = index.expect("STOP_STEPS has all steps");
            if host.step.replace(index) <= Some(0) && index > 0 {
                self.judge.record(name, Fact::HandedOver);
            }
        }

        let Some(ending) = agent.ending() else { return };
        trace::note(format!("{name} has ended: {ending:?}"));
        if let Ending::Exit(code) = ending
            && !host.may_fail
            && (code != 0 || host.request == Request::Run)
        {
            let last = host.printed.last();
            let misses_client = last.is_some_and(|line| line.contains("did not release its lock"));
            let excuse = self.judge.if_observer_silent(name).or(self.judge.if_loss_ignored(name));
            let excuse = excuse.filter(|_| misses_client);
            self.judge.fail_unless(excuse, format!("{name} has ended with {last:?}"));
        }

        let is_orderly = matches!(ending, Ending::Exit(0) | Ending::Exec);
        self.judge.record(name, if is_orderly { Fact::Stopped } else { Fact::Crashed });

        let variables = lock(&agent.variables).clone();
        host.agent = None;
        host.step = None;
        if host.storage == Storage::Memory {
            self.judge.record(self.name(at), Fact::LostData);
        }
        if ending == Ending::Exit(0) {
            self.unlist(at);
        }
        if ending == Ending::Exec {
            self.note(at, "exec");
            *lock(&self.spawn_agent(at).variables) = variables;
        }
    }

    fn spawn_agent(&mut self, at: usize) -> Arc<Process> {
        self.judge.record(self.name(at), Fact::Started);
        let host = &mut self.hosts[at];
        let (printed, output) = mpsc::channel();

        let agent =
            self.world.spawn(&host.machine, "agent", agent::main(host.flags.clone(), printed));
        agent.set_quota(host.quota);
        host.agent = Some((Arc::clone(&agent), output));
        agent
    }

    fn flags(&self, at: usize) -> Vec<String> {
        let Host { machine, is_observer, storage, .. } = &self.hosts[at];
        let mut flags = self.join_flags(at);

        flags.push(self.key_flag().unwrap_or_else(|| "--insecure".into()));
        if *storage == Storage::Memory {
            flags.push("--in-memory".into());
        } else {
            flags.push(format!("--data-dir={}/data", machine.dir.display()));
            flags.push(format!("--durable={}", *storage == Storage::Durable));
        }
        if *is_observer {
            flags.push("--observer".into());
        }
        flags
    }

    fn key_flag(&self) -> Option<String> {
        self.setup.has_key.then(|| format!("--group-key={}/group.key", self.world.root().display()))
    }

    fn agent(&self, at: usize) -> Option<Arc<Process>> {
        self.hosts[at].agent.as_ref().map(|(agent, _)| Arc::clone(agent))
    }

    fn ask(&mut self, at: usize, request: Request) {
        self.hosts[at].request = request.max(self.hosts[at].request);
        let fact = if request == Request::Leave { Fact::AskedToLeave } else { Fact::AskedToStop };
        self.judge.record(self.name(at), fact);
    }

    fn impair(&self, at: usize, fault: &str, impairment: Impairment) {
        self.note(at, fault);
        self.judge.record(self.name(at), Fact::Impaired(impairment));
    }

    fn cut(&self, one: usize, other: usize) {
        self.world.network().cut(self.hosts[one].machine.ip, self.hosts[other].machine.ip);
        self.judge.record_cut(self.name(one), self.name(other));
    }

    fn note_signal(&self, at: usize, signal: &str) {
        match self.hosts[at].step {
            Some(step) => self.note(at, &format!("{signal} while {}", STOP_STEPS[step])),
            None => self.note(at, signal),
        }
    }

    fn note(&self, at: usize, action: &str) {
        trace::note(format!("{}: {action}", self.name(at)));
        self.judge.count(action);
    }
}
