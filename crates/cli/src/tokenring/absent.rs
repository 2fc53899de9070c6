//! Starting the ring without absent nodes: a question to the person who has typed `start`.

use crate::{files::Peers, program::Timer};
use roundelay::Name;
use std::time::Duration;

/// How long nodes may take to connect before anybody is asked to do without them.
const PATIENCE: Duration = Duration::from_secs(2);

/// The nodes that a start of this node waits for.
#[derive(Default)]
pub(super) struct Absent {
    names: Vec<Name>,
    /// Expires when it is time for the question.
    pub(super) due: Timer,
    is_asked: bool,
}

impl Absent {
    /// Notes the absent nodes. The question follows if they stay away.
    pub(super) fn note(&mut self, names: Vec<Name>) {
        *self = Self { names, due: Timer::after(PATIENCE), is_asked: false };
    }

    /// The question, or why there is none.
    pub(super) fn question(&mut self, peers: &Peers, may_start: bool) -> String {
        let absent = list(&self.names);
        let are = if self.names.len() == 1 { "is" } else { "are" };
        let remove = format!(
            "remove {absent} from {} on every machine, and restart the programs",
            peers.file()
        );
        if !may_start {
            return format!(
                "{absent} {are} absent, and with --data-dir the ring starts only with all nodes; start them, or {remove}"
            );
        }
        if let Err(reason) = check(&self.names, peers) {
            return format!("{absent} {are} absent; {reason}, or {remove}");
        }
        self.is_asked = true;
        format!(
            "{absent} {are} absent. Start without? Only if {absent} {are} not running anywhere (y, n)"
        )
    }

    /// The nodes to do without, if a line answers the question. An empty list says no.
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

/// The names after `start without`.
pub(super) fn named(text: &str, own: &str, peers: &Peers) -> Result<Vec<Name>, String> {
    let words = text.split([',', ' ', '\t']).filter(|word| !word.is_empty());
    let mut names = Vec::new();
    for word in words {
        let peer = peers.named(word).map_err(|error| error.0)?;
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
    check(&names, peers).map(|()| names)
}

/// Two groups can never both have more than half of the nodes.
fn check(absent: &[Name], peers: &Peers) -> Result<(), String> {
    let all = peers.list().len();
    if 2 * (all - absent.len()) > all {
        return Ok(());
    }
    let least = all / 2 + 1;
    Err(format!("the ring needs at least {least} of the {all} nodes to start; start more of them"))
}

/// Names in a sentence: "p4", "p4 and p5", "p4, p5 and p6".
pub(super) fn list(names: &[Name]) -> String {
    let names: Vec<&str> = names.iter().map(Name::as_str).collect();
    match &*names {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => names.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<Name> {
        text.split(' ').map(|name| Name::new(name).unwrap()).collect()
    }

    fn peers() -> Peers {
        crate::program::listing::peers("a h 1\nb h 2\nc h 3\nd h 4\ne h 5")
    }

    #[test]
    fn the_question_names_absent_nodes_and_its_condition() {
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
    fn start_without_takes_names_of_the_file() {
        assert_eq!(named("d, e d", "a", &peers()), Ok(names("d e")));
        for (text, reason) in
            [("", "start without"), ("a", "itself"), ("x", "is not in"), ("b c d", "at least 3")]
        {
            assert!(named(text, "a", &peers()).unwrap_err().contains(reason), "{text}");
        }
    }
}
