//! An agent joins through a name with several loopback addresses, such as `localhost`.
//!
//! The simulated network has no IPv6. An agent that listens on 127.0.0.2 serves only clients at 127.0.0.1, just as one
//! on 127.0.0.1 does at `::1`.

use super::{before_start, on_fleet};
use crate::{
    fleet::{Fleet, List, Setup, http_get},
    secs,
};
use roundelay::host::net::{TcpListener, TcpStream};
use std::future::pending;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

const ADVICE: &str = "use the address that it prints after \"listens on\"";

fn one_machine(has_key: bool) -> Setup {
    Setup { has_key, list: List::Addresses, ..Setup::of(1) }
}

/// Starts an agent on 127.0.0.2, and a second one that joins through a name with these addresses. Returns its output.
fn join_through(fleet: &mut Fleet, addresses: &[&str]) -> String {
    fleet.set_dns("local.test", addresses);
    fleet.start_with(0, &["--listen=127.0.0.2"]);
    fleet.lock(0, "ready");

    let flags = ["--name=second", "--listen=127.0.0.1:7465", "--join=local.test"];
    let lines = fleet.start_second_agent(0, &flags);
    fleet.wait(secs(10));

    lines.try_iter().collect::<Vec<_>>().join("\n")
}

#[test]
fn agent_joins_although_the_first_address_serves_only_clients() {
    for has_key in [false, true] {
        before_start(one_machine(has_key), |fleet| {
            // Nothing listens at the second address.
            let printed = join_through(fleet, &["127.0.0.1", "127.0.0.3", "127.0.0.2"]);

            assert!(printed.contains("\nin the group; view 2"), "{printed}");
            assert!(!printed.contains("does not speak"), "{printed}");
        });
    }
}

#[test]
fn address_for_clients_alone_gets_advice() {
    for (has_key, protocol) in [(false, "the Roundelay protocol"), (true, "TLS")] {
        before_start(one_machine(has_key), |fleet| {
            let printed = join_through(fleet, &["127.0.0.1"]);

            assert!(printed.contains(&format!("does not speak {protocol}")), "{printed}");
            assert!(printed.contains(ADVICE), "{printed}");
        });
    }
}

/// An agent that is alone in its group is not ready while its join address refuses it.
#[test]
fn refusal_stays_unless_an_agent_answers_at_the_second_address() {
    for second in [Server::Silent, Server::Closing, Server::Http] {
        on_fleet(one_machine(true), |fleet| {
            fleet.set_dns("local.test", &["127.0.0.1", "127.0.0.2"]);
            fleet.spawn(0, Server::Http.run("127.0.0.1:7465"));
            fleet.spawn(0, second.run("127.0.0.2:7465"));

            fleet.stop(&[0]);
            fleet.start_with(0, &["--join=local.test:7465"]);
            fleet.wait(secs(20));

            for _ in 0..20 {
                let answer = fleet.run(0, http_get("/readyz"));
                assert!(answer.contains(" 503 "), "{answer}");
                assert!(answer.contains("does not speak TLS"), "{answer}");
                fleet.wait(secs(1));
            }
        });
    }
}

#[test]
fn machine_elsewhere_gets_neither_a_second_call_nor_the_advice() {
    before_start(one_machine(true), |fleet| {
        fleet.spawn(0, Server::Http.run("10.0.0.1:7464"));
        let printed = join_through(fleet, &["10.0.0.1", "127.0.0.2"]);

        assert!(printed.contains("does not speak TLS"), "{printed}");
        assert!(!printed.contains(ADVICE) && !printed.contains("in the group"), "{printed}");
    });
}

/// A program that is no agent.
#[derive(Clone, Copy)]
enum Server {
    Silent,
    Closing,
    Http,
}

impl Server {
    async fn run(self, address: &str) {
        let listener = TcpListener::bind(address.parse().unwrap()).unwrap();
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            tokio::spawn(self.serve(stream));
        }
    }

    async fn serve(self, mut stream: TcpStream) {
        match self {
            Self::Silent => pending().await,
            Self::Closing => {}
            Self::Http => {
                stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
                drop(stream.read_to_end(&mut Vec::new()).await);
            }
        }
    }
}
