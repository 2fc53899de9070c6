//! Starting without absent peers: the command, and the question after `start`.

use super::{Console, find, split_names};
use roundelay::{Name, Node};
use roundelay_program::{files::Peers, node::Timer, output::join_with_and};
use std::time::Duration;

/// How long nodes may take to connect before the user is asked.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// The nodes that `start` is waiting for.
#[derive(Default)]
pub(crate) struct Absent {
    pub(crate) names: Vec<Name>,
    /// Expires when it is time for the question.
    pub(crate) due: Timer,
    is_asked: bool,
}

impl Absent {
    /// Replaces the absent nodes. The question becomes due if they stay away.
    pub(crate) fn update(&mut self, names: Vec<Name>) {
        *self = Self { names, due: Timer::after(GRACE_PERIOD), is_asked: false };
    }

    /// Returns the question, or explains why the ring cannot start without these nodes.
    pub(crate) fn question(
        &mut self,
        peers: &Peers,
        may_start: bool,
        label: impl Fn(&str) -> String,
    ) -> String {
        let absent = join_with_and(self.names.iter().map(|name| label(name.as_str())));
        let are = if self.names.len() == 1 { "is" } else { "are" };
        let file = &peers.file;
        let remove =
            format!("remove {absent} from {file} on every machine, and restart the programs");
        if !may_start {
            return format!(
                "{absent} {are} absent, and with --data-dir the ring starts only with all peers; start them, or {remove}"
            );
        }
        if let Err(reason) = check_majority(&self.names, peers) {
            return format!("{absent} {are} absent; {reason}, or {remove}");
        }
        self.is_asked = true;
        format!(
            "{absent} {are} absent. Start without? Only if {absent} {are} not running this ring anywhere (y, n)"
        )
    }

    /// If `line` answers the question, returns the nodes to start without: none for "no".
    pub(crate) fn answer(&mut self, line: &str) -> Option<Vec<Name>> {
        let is_yes = match line.to_ascii_lowercase().as_str() {
            "y" | "yes" => true,
            "n" | "no" => false,
            _ => return None,
        };
        std::mem::take(&mut self.is_asked)
            .then(|| if is_yes { self.names.clone() } else { Vec::new() })
    }
}

/// The command `start without` of one program.
pub(crate) struct StartWithout {
    command: &'static str,
    node: Node,
    peers: Peers,
    is_allowed: bool,
}

impl StartWithout {
    /// Also lets the node agree to such a start by others, which is only safe without a data directory.
    pub(crate) async fn new(
        command: &'static str,
        node: &Node,
        peers: &Peers,
        has_data_dir: bool,
    ) -> Self {
        if !has_data_dir {
            node.allow_absent().await;
        }
        Self { command, node: node.clone(), peers: peers.clone(), is_allowed: !has_data_dir }
    }

    /// The command, if this peer may use it.
    pub(crate) fn command(&self) -> Option<&'static str> {
        self.is_allowed.then_some(self.command)
    }

    /// The listed peers that have no link to this one.
    pub(crate) async fn absent(&self) -> Vec<Name> {
        let ids = self.node.brief_status().await.founding.map_or_default(|it| it.absent);
        let names = self.peers.list.iter().map(|peer| &peer.name);
        names.filter(|name| ids.contains(&name.id())).cloned().collect()
    }

    /// Checks the names after the command. Without any, the error has the whole line to type.
    pub(crate) async fn parse(&self, typed: &str, console: &Console) -> Result<Vec<Name>, String> {
        if !self.is_allowed {
            return Err(format!(
                "with --data-dir, a start needs all peers; start the absent ones, or remove them from {} on every machine",
                self.peers.file
            ));
        }

        let names = console.whole_names(typed);
        if !names.is_empty() {
            return parse(&names, self.node.name().as_str(), &self.peers);
        }

        let absent = self.absent().await;
        if absent.is_empty() {
            return Err("no peer is absent".into());
        }
        check_majority(&absent, &self.peers)?;

        Err(format!(
            "name the absent peers, but only if they do not run this program anywhere: `{} {}`",
            self.command,
            console.output.labels(absent).join(",")
        ))
    }
}

/// Parses the names after `start without`.
fn parse(text: &str, own: &str, peers: &Peers) -> Result<Vec<Name>, String> {
    let mut names = Vec::new();
    for word in split_names(text) {
        let peer = find(peers, word)?;
        if word == own {
            return Err(format!("{own} is this peer itself; name peers that are not running"));
        }
        if !names.contains(&peer.name) {
            names.push(peer.name.clone());
        }
    }
    check_majority(&names, peers).map(|()| names)
}

/// Requires a majority of the nodes, so that two groups cannot both start.
fn check_majority(absent: &[Name], peers: &Peers) -> Result<(), String> {
    let all = peers.list.len();
    if 2 * (all - absent.len()) > all {
        return Ok(());
    }
    let least = all / 2 + 1;
    Err(format!("a start needs at least {least} of the {all} peers; start more of them"))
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
        let question = absent.question(&peers(), true, str::to_owned);
        assert!(question.starts_with("d and e are absent. Start without? Only if d and e are not"));
        assert_eq!(absent.answer("hello"), None);
        assert_eq!(absent.answer("Yes"), Some(names("d e")));
        assert_eq!(absent.answer("y"), None, "one answer counts once");
        absent.question(&peers(), true, str::to_owned);
        assert_eq!(absent.answer("n"), Some(Vec::new()));
    }

    #[test]
    fn half_of_the_nodes_are_not_enough() {
        let mut absent = Absent { names: names("c d e"), ..Absent::default() };
        let text = absent.question(&peers(), true, str::to_owned);
        assert!(
            text.contains("at least 3 of the 5 peers") && text.contains("remove c, d and e from")
        );
        assert_eq!(absent.answer("y"), None);
        assert!(absent.question(&peers(), false, str::to_owned).contains("--data-dir"));
    }

    #[test]
    fn start_without_checks_names() {
        assert_eq!(parse("d, e d", "a", &peers()), Ok(names("d e")));
        for (text, reason) in [("a", "itself"), ("x", "is not in"), ("b c d", "at least 3")] {
            assert!(parse(text, "a", &peers()).unwrap_err().contains(reason), "{text}");
        }
    }
}
