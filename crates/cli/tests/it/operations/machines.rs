//! Agents with a key on several machines, which are network namespaces.

use crate::process::{
    Dir, Ended, Process, SOON, all_leave,
    cluster::is_quorum,
    finish, is_there,
    machines::{Machines, address},
    run,
};
use serde_json::Value;
use std::{
    thread,
    time::{Duration, Instant},
};

/// Machines with a shared directory.
pub(crate) struct Site {
    pub(crate) dir: Dir,
    machines: Machines,
}

impl Site {
    /// Returns `None` where network namespaces are not available.
    pub(crate) fn new(count: usize) -> Option<Self> {
        Machines::new(count).map(|machines| Self { dir: Dir::new(), machines })
    }

    /// Starts a shell command on a machine, in its own directory.
    pub(crate) fn shell(&self, machine: usize, text: &str) -> Process {
        self.machines.shell_on(&self.dir, machine, text)
    }

    /// Starts the program on a machine.
    fn start(&self, machine: usize, args: &[&str]) -> Process {
        self.machines.start_on(&self.dir, machine, args)
    }

    fn run(&self, machine: usize, args: &[&str]) -> Ended {
        finish(self.start(machine, args), "")
    }

    /// Runs a client command on a machine and parses its output.
    fn ask(&self, machine: usize, args: &[&str]) -> Value {
        let Ended { code, stdout, stderr } =
            self.run(machine, &[args, &["--output", "json"]].concat());
        assert_eq!(code, Some(0), "{args:?}: {stderr}");
        serde_json::from_str(&stdout).unwrap()
    }
}

#[test]
fn remote_observer_uses_group_key() {
    let Some(site) = Site::new(3) else { return };
    assert_eq!(run(&site.dir, &["key", "generate"], "").code, Some(0));
    let agent = |machine: usize, name: &str, more: &[&str]| {
        let listen = address(machine);
        let args = ["agent", "--output", "json", "--name", name, "--listen", &listen];
        site.start(machine, &[&args[..], more].concat())
    };
    let (key, join) = (["--group-key", "group.key"], ["--join", "10.0.0.4"]);
    let mut web1 = agent(1, "web1", &key);
    web1.wait_for("view");
    let mut web2 = agent(2, "web2", &[key, join].concat());
    web2.wait_for("view");
    let mut stranger = agent(3, "pi1", &[&join[..], &["--insecure", "--observer"]].concat());
    assert_eq!(stranger.wait_end(SOON).0, Some(2));
    let refused = stranger.rest();
    assert!(refused.contains("add --group-key FILE"), "{refused}");

    let mut pi1 = agent(3, "pi1", &[&key[..], &join, &["--observer"]].concat());
    pi1.wait_for("ready");
    let deadline = Instant::now() + SOON;
    while site.ask(3, &["status"])["through"].as_str().is_none_or(str::is_empty) {
        assert!(Instant::now() < deadline, "it reaches no member");
        thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(site.ask(3, &["send", "from outside"])["position"], 1);
    assert_eq!(site.ask(2, &["send", "from inside"])["position"], 2);
    let roles = site.ask(3, &["members"]);
    let roles = roles["members"].as_array().unwrap().iter();
    let roles: Vec<&str> = roles.map(|member| member["role"].as_str().unwrap()).collect();
    assert_eq!(roles, ["observer", "member", "member"]);

    // The machine loses its network while a client holds a lock. The command must end before the
    // next one begins.
    let script = ["--", "sh", "-c", "echo begun; exec sleep 60"];
    let mut holder = site.start(3, &[&["lock", "nightly"], &script[..]].concat());
    holder.line(Instant::now() + SOON).unwrap();
    let mut next = site.start(2, &[&["lock", "nightly"], &script[..]].concat());
    site.machines.plug(3, "down");
    assert_eq!(holder.wait_end(SOON).0, Some(76), "{}", holder.rest());
    let ended = Instant::now();
    let (begun, _) = next.line(Instant::now() + SOON).unwrap();
    assert!(ended < begun, "both had the lock");
    next.signal("TERM");
    next.wait_end(SOON);

    site.machines.plug(3, "up");
    let again = site.run(3, &["lock", "nightly", "--timeout", "1m", "--", "true"]);
    assert_eq!(again.code, Some(0), "{}", again.stderr);
    for agent in [&mut pi1, &mut web2, &mut web1] {
        agent.signal("TERM");
        assert_eq!(agent.wait_end(SOON).0, Some(0));
    }
}

#[test]
fn remote_access_requires_the_key() {
    let Some(site) = Site::new(2) else { return };
    if !is_there("Python with grpcio", "python3", &["-c", "import grpc"]) {
        return;
    }
    assert_eq!(run(&site.dir, &["key", "generate"], "").code, Some(0));
    let start = |trust: &[&str]| {
        let args = ["agent", "--output", "json", "--name", "web1", "--listen", "10.0.0.4"];
        let mut agent = site.start(1, &[&args[..], trust].concat());
        agent.wait_for("view");
        agent
    };
    let mut agent = start(&["--group-key", "group.key"]);
    let says = |python: &str| {
        let mut process = site.shell(2, &format!("python3 -c '{python}'"));
        process.line(Instant::now() + SOON).expect("it says something").1
    };
    for (path, status) in [("/livez", "200"), ("/", "403"), ("/api/members", "403")] {
        let get = format!(
            "import http.client as h; c = h.HTTPConnection(\"10.0.0.4\", 7464)
c.request(\"GET\", \"{path}\"); print(c.getresponse().status)"
        );
        assert_eq!(says(&get), status, "{path}");
    }
    // Refused connections appear in the metrics.
    let turned_away = |kind: &str, call: &str| {
        says(&format!(
            "import http.client as h, socket, ssl
place = (\"10.0.0.4\", 7464)
{call}
c = h.HTTPConnection(*place)
c.request(\"GET\", \"/metrics\")
kind = \"roundelay_refused_calls_total{{kind=\\\"{kind}\\\"}} \"
print(*(line[len(kind):] for line in c.getresponse().read().decode().splitlines() if line.startswith(kind)))"
        ))
    };
    assert_eq!(turned_away("refused", ""), "0");
    let no_key = "s = ssl._create_unverified_context().wrap_socket(socket.create_connection(place))
try: s.recv(1)
except OSError: pass";
    assert_eq!(turned_away("refused", no_key), "1");
    let many = "all = [socket.create_connection(place) for _ in range(70)]
for one in all: one.send(b\"G\")";
    // The first metrics may be read before any connection was closed.
    assert!((0..10).any(|_| turned_away("crowded", many) != "0"));
    let leave = "import grpc
channel = grpc.insecure_channel(\"10.0.0.4:7464\")
try: print(channel.unary_unary(\"/roundelay.client.v1.Agent/Leave\")(b\"\", timeout=20))
except grpc.RpcError as error: print(error.code().name)";
    // With encryption, the request is not even parsed.
    assert_eq!(says(leave), "UNAVAILABLE");
    assert!(agent.is_running());
    let with_key = ["members", "--agent", "10.0.0.4", "--group-key", "group.key"];
    let members = site.run(2, &with_key);
    assert_eq!(members.code, Some(0), "{}", members.stderr);
    assert!(members.stdout.contains("web1"), "{}", members.stdout);
    let bad_key = site.run(2, &["members", "--agent", "10.0.0.4", "--group-key", "missing.key"]);
    assert_eq!(bad_key.code, Some(2), "{}", bad_key.stderr);
    agent.signal("TERM");
    all_leave([&mut agent]);

    // With `--insecure`, remote callers are peers, but not local programs.
    let mut agent = start(&["--insecure"]);
    assert_eq!(says(leave), "PERMISSION_DENIED");
    assert!(agent.is_running());
    agent.signal("TERM");
    all_leave([&mut agent]);
}

/// The messages of an isolated and of a restarted machine name the actual cause.
#[test]
fn isolated_machine_explains_its_wait() {
    let Some(site) = Site::new(3) else { return };
    assert_eq!(run(&site.dir, &["key", "generate"], "").code, Some(0));
    let agent = |machine: usize, join: &[&str]| {
        let (name, listen) = (format!("web{machine}"), address(machine));
        let args = ["agent", "--output", "json", "--name", &name, "--listen", &listen];
        let keeps = ["--group-key", "group.key", "--data-dir", &name];
        let mut agent = site.start(machine, &[&args[..], &keeps, join].concat());
        agent.wait_for("view");
        agent
    };
    let join = ["--join", "10.0.0.4"];
    let mut agents = [agent(1, &[]), agent(2, &join), agent(3, &join)];
    site.machines.plug(3, "down");
    agents[2].wait("no majority", |event| is_quorum(event, "lost"));
    let asked = Instant::now();
    let refused = site.run(3, &["lock", "nightly", "--try", "--", "true"]);
    assert!(asked.elapsed() < Duration::from_secs(5), "{:?}", asked.elapsed());
    assert_eq!(refused.code, Some(3), "{}", refused.stderr);
    assert!(
        refused
            .stderr
            .contains("cannot acquire the lock nightly: the agent cannot reach a majority"),
        "{}",
        refused.stderr
    );

    agents[2].signal("KILL");
    agents[2].wait_end(SOON);
    site.machines.plug(3, "up");
    agents[2] = agent(3, &[]);
    for agent in &agents {
        agent.signal("TERM");
    }
    all_leave(&mut agents);
    let said = agents[2].rest();
    assert!(!said.contains("none answers at the addresses"), "{said}");
}

#[test]
fn calls_end_after_remote_power_loss() {
    let Some(site) = Site::new(2) else { return };
    assert_eq!(run(&site.dir, &["key", "generate"], "").code, Some(0));
    let args = ["agent", "--output", "json", "--name", "web1", "--listen", "10.0.0.4"];
    let mut web1 = site.start(1, &[&args[..], &["--group-key", "group.key"]].concat());
    web1.wait_for("view");
    let at = ["--agent", "10.0.0.4", "--group-key", "group.key", "--output", "json"];
    let calls = [("subscribe", ["publish", "news"]), ("deliveries", ["send", "--"])];
    let mut calls = calls.map(|(listen, say)| {
        let mut call = site.start(2, &[&[listen], &at[..]].concat());
        while call.poll().is_none() {
            let said = site.run(2, &[&say[..1], &at[..], &say[1..], &["hello"]].concat());
            assert_eq!(said.code, Some(0), "{}", said.stderr);
        }
        call
    });

    site.machines.plug(1, "down");
    for call in &mut calls {
        // A ping is sent after 10 s and must be answered within 10 s, as docs/operations.md says.
        assert_eq!(call.wait_end(Duration::from_secs(20) + SOON).0, Some(3));
        let said = call.rest();
        assert!(said.contains("lost the connection to the agent at 10.0.0.4"), "{said}");
    }
    site.machines.plug(1, "up");
    web1.signal("TERM");
    assert_eq!(web1.wait_end(SOON).0, Some(0));
}

#[test]
fn wildcard_address_accepts_ipv4() {
    let Some(site) = Site::new(1) else { return };
    let mut setting = site.shell(1, "echo 1 >/proc/sys/net/ipv6/bindv6only");
    assert_eq!(setting.wait_end(SOON).0, Some(0));
    let args = ["agent", "--output", "json", "--name", "web1", "--listen", "[::]"];
    let open = ["--advertise", "10.0.0.4", "--insecure"];
    let mut web1 = site.start(1, &[&args[..], &open].concat());
    web1.wait_for("view");
    assert_eq!(site.ask(1, &["status"])["node"], "web1");
    web1.signal("TERM");
    assert_eq!(web1.wait_end(SOON).0, Some(0));
}
