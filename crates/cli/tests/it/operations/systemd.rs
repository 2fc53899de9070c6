//! Notifications to a service manager through `sd_notify`.

use crate::harness::{
    Group, Process, SOON, assert_contains,
    calls::{Client, connect},
};
use std::os::unix::net::UnixDatagram;

const WATCHDOG: (&str, &str) = ("WATCHDOG_USEC", "200000");

/// The socket of a service manager.
struct Manager(UnixDatagram);

impl Manager {
    /// Starts an agent under a new manager, and waits until it is ready.
    fn start(group: &Group, flags: &str, variables: &[(&str, &str)]) -> (Self, Process) {
        let manager = Self(UnixDatagram::bind(group.dir.join("notify")).unwrap());
        manager.0.set_read_timeout(Some(SOON)).unwrap();
        let variables = [variables, &[("NOTIFY_SOCKET", "notify")]].concat();
        let agent = group.dir.start_with(&group.agent_line(0, flags), &variables);
        manager.wait_for("READY=1");
        (manager, agent)
    }

    /// Waits for a notification with this text.
    fn wait_for(&self, wanted: &str) -> String {
        let mut buffer = [0; 4096];
        loop {
            let length = self.0.recv(&mut buffer).expect(wanted);
            let text = String::from_utf8_lossy(&buffer[..length]).into_owned();
            if text.contains(wanted) {
                return text;
            }
        }
    }
}

#[test]
fn waiting_agent_feeds_the_watchdog() {
    let group = Group::new(1);
    let flags = format!("--join dns:localhost:{} --expect 2", group.ports[0]);
    let (manager, mut agent) = Manager::start(&group, &flags, &[WATCHDOG]);
    // The agent has reported that it is ready, so it has to serve requests.
    group.run(0, "status").prints(0, "not in a group");
    for _ in 0..3 {
        manager.wait_for("WATCHDOG=1");
    }
    agent.stop();
}

#[cfg(target_os = "linux")]
#[test]
fn abstract_socket_is_notified() {
    use std::os::{linux::net::SocketAddrExt as _, unix::net::SocketAddr};

    let group = Group::new(1);
    let name = format!("roundelay-test-{}", group.ports[0]);
    let address = SocketAddr::from_abstract_name(&name).unwrap();
    let manager = Manager(UnixDatagram::bind_addr(&address).unwrap());
    manager.0.set_read_timeout(Some(SOON)).unwrap();

    let variables = [("NOTIFY_SOCKET", &*format!("@{name}"))];
    let mut agent = group.dir.start_with(&group.agent_line(0, ""), &variables);
    manager.wait_for("READY=1");
    group.ok(0, "status");
    agent.stop();
}

#[test]
fn service_manager_is_notified() {
    let group = Group::new(1);
    group.dir.write("f.toml", "lease = \"5s\"\n");
    let (manager, mut agent) =
        Manager::start(&group, "", &[WATCHDOG, ("ROUNDELAY_CONFIG", "f.toml")]);
    for text in ["STATUS=in the group; view 1: web1", "WATCHDOG=1", "WATCHDOG=1"] {
        manager.wait_for(text);
    }
    group.dir.write("f.toml", "lease = 5.5\n");
    agent.signal("HUP");
    assert_contains(&manager.wait_for("RELOADING=1"), "MONOTONIC_USEC=");
    manager.wait_for("READY=1");
    agent.signal("TERM");
    manager.wait_for("STOPPING=1");
    agent.finish().reports(0, "f.toml:1:9: ").reports(0, "the agent keeps its current ones");
}

#[tokio::test]
async fn drain_extends_the_time_to_stop() {
    let group = Group::new(1);
    let (manager, mut agent) = Manager::start(&group, "--data-dir $NAME --drain 6h", &[]);
    // A restart would not wait for a lock that has become a hold.
    let mut holder = Client::new(connect(group.ports[0]).await, "x").await;
    holder.granted().await;
    agent.signal("TERM");
    let extension = manager.wait_for("EXTEND_TIMEOUT_USEC=");
    let micros: u64 = extension.trim().split_once('=').unwrap().1.parse().unwrap();
    assert!(micros > 6 * 3_600_000_000, "{extension}");
    holder.release().await;
    agent.expect_exit(0);
}
