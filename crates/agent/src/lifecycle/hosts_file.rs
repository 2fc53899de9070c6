//! Keeps the last addresses of host names in the data directory, for a restart while DNS fails.
//!
//! `hosts.txt` has a line `host:port ip:port…` for each name. It is only a hint, so invalid lines are skipped.

use roundelay::{
    file,
    host::{net::Hosts, thread::spawn_blocking},
};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{sync::watch, time::sleep};

const FILE: &str = "hosts.txt";
/// The shortest time between two saves. An agent in a fleet meets many names within moments.
const SAVE_PAUSE: Duration = Duration::from_secs(1);

pub(super) fn load(dir: &Path) -> Hosts {
    parse(&String::from_utf8_lossy(&fs::read(dir.join(FILE)).unwrap_or_default()))
}

/// Saves each change. The node must have opened the directory, so that no other agent uses it.
pub(super) async fn keep(dir: PathBuf, mut hosts: watch::Receiver<Hosts>) {
    while hosts.changed().await.is_ok() {
        let path = dir.join(FILE);
        let text = format(&hosts.borrow_and_update());

        let save = move || {
            if let Err(error) = file::replace(&path, text.as_bytes()) {
                let path = path.display();
                tracing::warn!(%error, "cannot save {path}; the next start may need DNS");
            }
        };
        drop(spawn_blocking(save).await);
        sleep(SAVE_PAUSE).await;
    }
}

fn parse(text: &str) -> Hosts {
    let entry = |line: &str| {
        let mut words = line.split_whitespace();
        let name = words.next()?.to_owned();
        let addresses: Vec<_> = words.map(|word| word.parse().ok()).collect::<Option<_>>()?;
        (!addresses.is_empty()).then_some((name, addresses))
    };
    text.lines().filter_map(entry).collect()
}

fn format(hosts: &Hosts) -> String {
    let lines = hosts.iter().map(|(name, addresses)| {
        let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        format!("{name} {}\n", addresses.join(" "))
    });
    lines.collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_lines_are_skipped() {
        let text = "web1:7464 10.0.0.4:7464 [fd00::4]:7464\nweb2:1 10.0.0.5:1\n";
        let damaged = format!("web3:1\n\nweb4:1 10.0.0.6:1 10.0.\u{fffd}\n{text}");

        assert_eq!(format(&parse(&damaged)), text);
    }
}
