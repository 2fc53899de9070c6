//! Agents with a key on several machines, which are network namespaces.

use crate::harness::{
    Process, SOON, assert_within, end_all, is_available,
    machines::{Machines, address},
    most_rounds, quoted, secs, wait_until,
};
use serde_json::Value;
use std::{mem, time::Instant};

const KEY: &str = "--group-key group.key";
/// The flags of an agent that joins the first machine.
const JOIN: &str = "--group-key group.key --join 10.0.0.4";

/// Starts the agent of a machine, which is named after its number.
fn spawn_agent(machines: &Machines, machine: usize, flags: &str) -> Process {
    let line = format!("agent --output json --name web{machine} --listen {}", address(machine));
    machines.spawn(machine, &format!("{line} {flags}"))
}

/// Starts the agent of a machine, and waits until it is a member. The first machine creates the group.
fn member(machines: &Machines, machine: usize, flags: &str) -> Process {
    let mut agent = spawn_agent(machines, machine, flags);
    if machine == 1 {
        machines.run(1, "init").ok();
    }
    agent.wait_for("view");
    agent
}

fn json(machines: &Machines, machine: usize, line: &str) -> Value {
    machines.run(machine, &format!("{line} --output json")).json()
}

#[test]
fn remote_observer_uses_group_key() {
    let Some(machines) = Machines::new(3) else { return };
    let (mut web1, mut web2) = (member(&machines, 1, KEY), member(&machines, 2, JOIN));
    let mut keyless = spawn_agent(&machines, 3, "--join 10.0.0.4 --insecure --observer");
    keyless.finish().reports(2, "add --group-key FILE");

    let mut observer = spawn_agent(&machines, 3, &format!("{JOIN} --observer"));
    observer.wait_for("ready");
    wait_until("a connection to a member", || {
        json(&machines, 3, "status")["through"].as_str().is_some_and(|name| !name.is_empty())
    });
    assert_eq!(json(&machines, 3, "send 'from outside'")["position"], 1);
    assert_eq!(json(&machines, 2, "send 'from inside'")["position"], 2);
    let list = json(&machines, 3, "members");
    let roles: Vec<_> = list["members"].as_array().unwrap().iter().map(|it| &it["role"]).collect();
    assert_eq!(roles, ["member", "member", "observer"]);

    // The machine loses its network while a client holds a lock. The command must end before the
    // next one begins.
    let mut holder = machines.spawn(3, "lock nightly -- sh -c echo $$; exec sleep 1000");
    let has_ended = format!("! kill -0 {}", holder.line());
    let mut next = machines.spawn(2, &format!("lock nightly -- sh -c {has_ended}"));
    machines.set_link(3, "down");
    holder.expect_exit(76);
    assert_eq!(next.exit_code(), Some(0), "both had the lock");

    machines.set_link(3, "up");
    machines.run(3, "lock nightly --timeout 1m -- true").ok();
    [&mut observer, &mut web2, &mut web1].into_iter().for_each(Process::stop);
}

#[test]
fn remote_access_requires_the_key() {
    let Some(machines) = Machines::new(2) else { return };
    if !is_available("Python with grpcio", "python3 -c import grpc") {
        return;
    }
    let mut agent = member(&machines, 1, &format!("{KEY} --public-metrics"));
    let python = |script: &str| machines.shell(2, &format!("python3 -c {}", quoted(script))).line();
    for (path, status) in [("/livez", "200"), ("/", "403"), ("/api/members", "403")] {
        let get = format!(
            "import http.client as h; c = h.HTTPConnection(\"10.0.0.4\", 7464)
c.request(\"GET\", \"{path}\"); print(c.getresponse().status)"
        );
        assert_eq!(python(&get), status, "{path}");
    }
    // Makes a call, and returns the number of refused calls of this kind from the metrics.
    let refused_after = |kind: &str, call: &str| {
        python(&format!(
            "import http.client as h, select, socket, ssl
place = (\"10.0.0.4\", 7464)
{call}
c = h.HTTPConnection(*place)
c.request(\"GET\", \"/metrics\")
kind = \"roundelay_refused_calls_total{{kind=\\\"{kind}\\\"}} \"
print(*(line[len(kind):] for line in c.getresponse().read().decode().splitlines() if line.startswith(kind)))"
        ))
    };
    assert_eq!(refused_after("refused", ""), "0");
    let no_key = "s = ssl._create_unverified_context().wrap_socket(socket.create_connection(place))
try: s.recv(1)
except OSError: pass";
    assert_eq!(refused_after("refused", no_key), "1");
    // The agent admits a burst in any order, and keeps the last 64. The request for the metrics
    // waits for that, or it could be among those that are closed.
    let many = "all = [socket.create_connection(place) for _ in range(70)]
for one in all: one.send(b\"G\")
while len(all) > 64: all.remove(select.select(all, [], [])[0][0])";
    // On a busy machine, the first connections may expire before the last ones arrive.
    let mut count = String::from("0");
    most_rounds("a refusal of the oldest connections", || {
        let before = mem::replace(&mut count, refused_after("crowded", many));
        count != before
    });
    let leave = "import grpc
channel = grpc.insecure_channel(\"10.0.0.4:7464\")
try: print(channel.unary_unary(\"/roundelay.client.v1.Agent/Leave\")(b\"\", timeout=20))
except grpc.RpcError as error: print(error.code().name)";
    // With encryption, the request is not even parsed.
    assert_eq!(python(leave), "UNAVAILABLE");
    assert!(agent.is_running());
    machines.run(2, "members --agent 10.0.0.4 --group-key group.key").prints(0, "web1");
    machines.run(2, "members --agent 10.0.0.4 --group-key missing.key").reports(2, "");
    end_all([&mut agent], "TERM");

    // With `--insecure`, remote callers count as peers, but not as local programs.
    let mut agent = member(&machines, 1, "--insecure");
    assert_eq!(python(leave), "PERMISSION_DENIED");
    assert!(agent.is_running());
    end_all([&mut agent], "TERM");
}

/// The messages of an isolated and of a restarted machine name the actual cause.
#[test]
fn isolated_machine_explains_its_wait() {
    let Some(machines) = Machines::new(3) else { return };
    let start = |at, flags| member(&machines, at, &format!("{flags} --data-dir web{at}"));
    let mut agents = [start(1, KEY), start(2, JOIN), start(3, JOIN)];
    machines.set_link(3, "down");
    agents[2].find_quorum("lost");
    let reason = "cannot acquire the lock nightly: the agent cannot reach a majority";
    // It waits 2 s for a quorum, and not 12 s as for a lock in an unknown state.
    let since = Instant::now();
    machines.run(3, "lock nightly --try -- true").reports(3, reason);
    assert_within("the refusal", since.elapsed(), secs(10));

    agents[2].kill();
    machines.set_link(3, "up");
    agents[2] = start(3, KEY);
    end_all(&mut agents, "TERM");
    let stderr = agents[2].finish().stderr;
    assert!(!stderr.contains("none answers at the addresses"), "{stderr}");
}

#[test]
fn calls_end_after_remote_power_loss() {
    let Some(machines) = Machines::new(2) else { return };
    let mut agent = member(&machines, 1, KEY);
    let remote = format!("--agent 10.0.0.4 {KEY} --output json");
    let readers = [("subscribe", "publish news"), ("deliveries", "send")].map(|(read, write)| {
        let mut reader = machines.spawn(2, &format!("{read} {remote}"));
        wait_until("a message", || {
            machines.run(2, &format!("{write} hello {remote}")).ok();
            reader.poll().is_some()
        });
        reader
    });

    machines.set_link(1, "down");
    for mut reader in readers {
        // A ping is sent after 10 s and must be answered within 10 s, as docs/scripts.md says.
        reader.expect_exit_within(3, secs(20) + SOON);
        reader.finish().reports(3, "lost the connection to the agent at 10.0.0.4");
    }
    machines.set_link(1, "up");
    agent.stop();
}

#[test]
fn wildcard_address_accepts_ipv4() {
    let Some(machines) = Machines::new(1) else { return };
    machines.shell(1, "echo 1 >/proc/sys/net/ipv6/bindv6only").expect_exit(0);
    let line = "agent --output json --name web1 --listen [::] --advertise 10.0.0.4 --insecure";
    let mut agent = machines.spawn(1, line);
    machines.run(1, "init").ok();
    agent.wait_for("view");
    assert_eq!(json(&machines, 1, "status")["node"], "web1");
    agent.stop();
}
