//! Asks the user who typed `start` whether to start the ring without absent nodes.

use crate::classic::{find, split_names};
use roundelay::Name;
use roundelay_program::{files::Peers, node::Timer, output::join_with_and};
use std::time::Duration;

/// How long nodes may take to connect before the user is asked.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// The nodes that `start` is waiting for.
#[derive(Default)]
pub(super) struct Absent {
    pub(super) names: Vec<Name>,
    /// Expires when it is time for the question.
    pub(super) due: Timer,
    is_asked: bool,
}

impl Absent {
    /// Replaces the absent nodes. The question becomes due if they stay away.
    pub(super) fn update(&mut self, names: Vec<Name>) {
        *self = Self { names, due: Timer::after(GRACE_PERIOD), is_asked: false };
    }

    /// Returns the question, or explains why the ring cannot start without these nodes.
    pub(super) fn question(&mut self, peers: &Peers, may_start: bool) -> String {
        let absent = join_with_and(&self.names);
        let are = if self.names.len() == 1 { "is" } else { "are" };
        let file = &peers.file;
        let remove =
            format!("remove {absent} from {file} on every machine, and restart the programs");
        if !may_start {
            return format!(
                "{absent} {are} absent, and with --data-dir the ring starts only with all nodes; start them, or {remove}"
            );
        }
        if let Err(reason) = check_majority(&self.names, peers) {
            return format!("{absent} {are} absent; {reason}, or {remove}");
        }
        self.is_asked = true;
        format!(
            "{absent} {are} absent. Start without? Only if {absent} {are} not running anywhere (y, n)"
        )
    }

    /// If `line` answers the question, returns the nodes to start without: none for "no".
    pub(super) fn answer(&mut self, line: &str) -> Option<Vec<Name>> {
        let is_yes = match line.to_ascii_lowercase().as_str() {
            "y" | "yes" => true,
            "n" | "no" => false,
            _ => return None,
        };
        std::mem::take(&mut self.is_asked)
            .then(|| if is_yes { self.names.clone() } else { Vec::new() })
    }
}

/// Parses the names after `start without`.
pub(super) fn parse(text: &str, own: &str, peers: &Peers) -> Result<Vec<Name>, String> {
    let mut names = Vec::new();
    for word in split_names(text) {
        let peer = find(peers, word)?;
        if word == own {
            return Err(format!("{own} is this node itself; name nodes that are not running"));
        }
        if !names.contains(&peer.name) {
            names.push(peer.name.clone());
        }
    }
    if names.is_empty() {
        return Err("name the nodes that are not running: start without p4,p5".into());
    }
    check_majority(&names, peers).map(|()| names)
}

/// Requires a majority of the nodes, so that two rings cannot both start.
fn check_majority(absent: &[Name], peers: &Peers) -> Result<(), String> {
    let all = peers.list.len();
    if 2 * (all - absent.len()) > all {
        return Ok(());
    }
    let least = all / 2 + 1;
    Err(format!("the ring needs at least {least} of the {all} nodes to start; start more of them"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<Name> {
        text.split(' ').map(|name| Name::new(name).unwrap()).collect()
    }

    fn peers() -> Peers {
        Peers::parse("a h 1\nb h 2\nc h 3\nd h 4\ne h 5").unwrap()
    }

    #[test]
    fn question_names_absent_nodes() {
        let mut absent = Absent { names: names("d e"), ..Absent::default() };
        assert_eq!(absent.answer("y"), None, "nothing was asked");
        let question = absent.question(&peers(), true);
        assert!(question.starts_with("d and e are absent. Start without? Only if d and e are not"));
        assert_eq!(absent.answer("hello"), None);
        assert_eq!(absent.answer("Yes"), Some(names("d e")));
        assert_eq!(absent.answer("y"), None, "one answer counts once");
        absent.question(&peers(), true);
        assert_eq!(absent.answer("n"), Some(Vec::new()));
    }

    #[test]
    fn half_of_the_nodes_are_not_enough() {
        let mut absent = Absent { names: names("c d e"), ..Absent::default() };
        let text = absent.question(&peers(), true);
        assert!(
            text.contains("at least 3 of the 5 nodes") && text.contains("remove c, d and e from")
        );
        assert_eq!(absent.answer("y"), None);
        assert!(absent.question(&peers(), false).contains("--data-dir"));
    }

    #[test]
    fn start_without_checks_names() {
        assert_eq!(parse("d, e d", "a", &peers()), Ok(names("d e")));
        for (text, reason) in
            [("", "start without"), ("a", "itself"), ("x", "is not in"), ("b c d", "at least 3")]
        {
            assert!(parse(text, "a", &peers()).unwrap_err().contains(reason), "{text}");
        }
    }
}
