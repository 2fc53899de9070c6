//! Notifications to a service manager through `sd_notify`.

use crate::process::{Dir, Process, SOON, free_ports};
use std::os::unix::net::UnixDatagram;

/// The socket of a service manager, with the environment for agents.
struct Manager {
    socket: UnixDatagram,
}

const VARIABLES: [(&str, &str); 2] = [("NOTIFY_SOCKET", "notify"), ("WATCHDOG_USEC", "200000")];

impl Manager {
    fn start(dir: &Dir) -> Self {
        let socket = UnixDatagram::bind(dir.path().join("notify")).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        Self { socket }
    }

    /// Waits for a notification with this text.
    fn wait_for(&self, wanted: &str) -> String {
        let mut buffer = [0; 4096];
        loop {
            let length =
                self.socket.recv(&mut buffer).unwrap_or_else(|error| panic!("{wanted}: {error}"));
            let text = String::from_utf8_lossy(&buffer[..length]).into_owned();
            if text.contains(wanted) {
                return text;
            }
        }
    }
}

#[test]
fn waiting_agent_feeds_the_watchdog() {
    let dir = Dir::new();
    let manager = Manager::start(&dir);
    let [port] = free_ports();
    let join = format!("dns:localhost:{port}");
    let listen = format!("127.0.0.1:{port}");
    let args = ["agent", "--name", "web1", "--listen", &listen, "--join", &join, "--expect", "2"];
    let mut agent = Process::start_with(&dir, &args, &VARIABLES);
    manager.wait_for("READY=1");
    for _ in 0..3 {
        manager.wait_for("WATCHDOG=1");
    }
    agent.signal("TERM");
    assert_eq!(agent.wait_end(SOON).0, Some(0));
}

#[test]
fn service_manager_is_notified() {
    let dir = Dir::new();
    let manager = Manager::start(&dir);
    let wait_for = |wanted: &str| manager.wait_for(wanted);
    let [port] = free_ports();
    let listen = format!("127.0.0.1:{port}");
    dir.write("f.toml", "lease = \"5s\"\n");
    let variables = [&VARIABLES[..], &[("ROUNDELAY_CONFIG", "f.toml")]].concat();
    let args = ["agent", "--name", "web1", "--listen", &listen];
    let mut agent = Process::start_with(&dir, &args, &variables);
    wait_for("READY=1");
    wait_for("STATUS=in the group; view 1: web1");
    // The signal is repeated.
    wait_for("WATCHDOG=1");
    wait_for("WATCHDOG=1");
    dir.write("f.toml", "lease = 5.5\n");
    agent.signal("HUP");
    assert!(wait_for("RELOADING=1").contains("MONOTONIC_USEC="));
    wait_for("READY=1");
    agent.signal("TERM");
    wait_for("STOPPING=1");
    assert_eq!(agent.wait_end(SOON).0, Some(0));
    let said = agent.rest();
    assert!(
        said.contains("f.toml:1:9: ") && said.contains("the agent keeps its current ones"),
        "{said}"
    );
}

#[test]
fn drain_extends_the_time_to_stop() {
    let (dir, [port]) = (Dir::new(), free_ports());
    let manager = Manager::start(&dir);
    let listen = format!("127.0.0.1:{port}");
    let args =
        ["agent", "--name", "web1", "--listen", &listen, "--data-dir", "state", "--drain", "6h"];
    let mut agent = Process::start_with(&dir, &args, &VARIABLES[..1]);
    manager.wait_for("READY=1");
    let mut command = Process::start(&dir, &["lock", "x", "--agent", &listen, "--", "cat"]);
    command.say("running");
    command.wait_text("running");
    agent.signal("TERM");
    let extension = manager.wait_for("EXTEND_TIMEOUT_USEC=");
    let micros: u64 = extension.trim().split_once('=').unwrap().1.parse().unwrap();
    assert!(micros > 6 * 3_600_000_000, "{extension}");
    command.end_input();
    assert_eq!([command.wait_end(SOON).0, agent.wait_end(SOON).0], [Some(0); 2]);
}
