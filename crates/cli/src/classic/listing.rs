//! Nodes publish the contents of their peer files, so that users learn where two files differ.

use roundelay::{Node, Rumor, Topic};
use roundelay_client::address::Address;
use roundelay_program::files::Peers;
use serde::{Deserialize, Serialize};

const TOPIC: &str = "roundelay.file";
/// Maximum number of differing files that a node reports.
const REPORTED_MAX: usize = 8;
/// Maximum number of differing addresses in one message.
const SHOWN_MAX: usize = 3;

/// Names and addresses, in the order of a file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Listing(Vec<(String, String)>);

impl Listing {
    pub(crate) fn of(peers: &Peers) -> Self {
        let peers = peers.list.iter();
        Self(peers.map(|peer| (peer.name.to_string(), peer.address.to_string())).collect())
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.0.iter().map(|(name, _)| name.clone()).collect()
    }

    /// One node per line, as in a file. Programs that do not know the topic show this text.
    fn text(&self) -> String {
        let lines = self.0.iter().map(|(name, address)| format!("{name} {address}"));
        lines.collect::<Vec<_>>().join("\n")
    }

    fn parse(payload: &[u8]) -> Option<Self> {
        let lines = std::str::from_utf8(payload).ok()?.lines();
        let node = |line: &str| {
            line.split_once(' ').map(|(name, address)| (name.to_owned(), address.to_owned()))
        };
        lines.map(node).collect::<Option<_>>().map(Self)
    }

    /// Describes how the names in another file differ, or else how its addresses differ.
    fn difference(&self, theirs: &Self) -> Option<String> {
        names_difference(&self.names(), &theirs.names()).or_else(|| self.address_difference(theirs))
    }

    /// Describes the nodes that have a different address in the other file.
    pub(crate) fn address_difference(&self, theirs: &Self) -> Option<String> {
        let mut moved = Vec::new();
        for (name, there) in &theirs.0 {
            if let Some((_, here)) = self.0.iter().find(|(own, _)| own == name)
                && differ(here, there)
            {
                moved.push(format!("{name} is at {there} there, and at {here} here"));
            }
        }
        if moved.len() > SHOWN_MAX {
            let more = moved.len() - SHOWN_MAX;
            moved.truncate(SHOWN_MAX);
            moved.push(format!("{more} more addresses differ"));
        }
        (!moved.is_empty()).then(|| moved.join("; "))
    }
}

/// Describes how the names in another file differ from those in the local one.
pub(crate) fn names_difference(own: &[String], theirs: &[String]) -> Option<String> {
    let missing = |these: &[String], those: &[String]| {
        let missing = those.iter().filter(|name| !these.contains(name));
        missing.map(String::as_str).collect::<Vec<_>>().join(", ")
    };
    let here = missing(own, theirs);
    let there = missing(theirs, own);
    Some(match (here.is_empty(), there.is_empty()) {
        (true, true) if own == theirs => return None,
        (true, true) => format!("it lists the names in another order: {}", theirs.join(", ")),
        (false, true) => format!("it also lists {here}"),
        (true, false) => format!("it does not list {there}"),
        (false, false) => format!("it lists {here}, but not {there}"),
    })
}

/// Whether two addresses certainly differ. A host name may resolve to any IP address.
fn differ(here: &str, there: &str) -> bool {
    let parse = |text| Address::parse(text).ok();
    let (Some(here), Some(there)) = (parse(here), parse(there)) else { return here != there };
    let is_ip = |address: &Address| address.ip().is_some();
    here.port != there.port || (is_ip(&here) == is_ip(&there) && here.host != there.host)
}

/// Publishes the local listing, and compares it with those of other nodes.
pub(crate) struct Listings {
    node: Node,
    own: Listing,
    is_published: bool,
    reported: Vec<Listing>,
}

impl Listings {
    pub(crate) fn new(node: &Node, peers: &Peers) -> Self {
        let own = Listing::of(peers);
        Self { node: node.clone(), own, is_published: false, reported: Vec::new() }
    }

    /// Publishes the local listing, unless that has been done before.
    pub(crate) fn publish(&mut self) {
        if !std::mem::replace(&mut self.is_published, true) {
            publish_hint(&self.node, TOPIC, self.own.text());
        }
    }

    /// Whether a rumor is a listing rather than a user's text.
    pub(crate) fn is_listing(rumor: &Rumor) -> bool {
        rumor.topic.as_str() == TOPIC
    }

    /// Describes how the listing of another node differs, once per distinct file. Also publishes
    /// the local listing, so that the other node reports the difference, too.
    pub(crate) fn compare(&mut self, rumor: &Rumor) -> Option<String> {
        let theirs = Listing::parse(&rumor.payload).filter(|_| Self::is_listing(rumor))?;
        let difference = self.own.difference(&theirs)?;
        if self.reported.contains(&theirs) || self.reported.len() >= REPORTED_MAX {
            return None;
        }
        self.reported.push(theirs);
        self.publish();
        Some(format!("{} has a different file: {difference}", rumor.origin))
    }
}

/// Publishes a rumor in the background. A failure is ignored: these rumors only serve as hints.
pub(crate) fn publish_hint(node: &Node, topic: &str, text: String) {
    let node = node.clone();
    let topic = Topic::new(topic).expect("the topic is short");
    tokio::spawn(async move { node.publish(topic, text).await });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(text: &str) -> Listing {
        Listing::of(&Peers::parse(text).unwrap())
    }

    #[test]
    fn different_names_are_reported() {
        let names = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let difference =
            |theirs| names_difference(&names("a b c"), &names(theirs)).unwrap_or_default();
        for (theirs, what) in [
            ("a b c", ""),
            ("a c b", "it lists the names in another order: a, c, b"),
            ("a b c d", "it also lists d"),
            ("a b", "it does not list c"),
            ("a b d", "it lists d, but not c"),
        ] {
            assert_eq!(difference(theirs), what);
        }
    }

    #[test]
    fn different_addresses_are_reported() {
        let own = listing("a 10.0.0.1 1\nb 10.0.0.2 1\nc host 1");
        let moved = |theirs| own.difference(&listing(theirs)).unwrap_or_default();
        assert_eq!(moved("a 10.0.0.1 1\nb name 1\nc 10.0.0.3 1"), "");
        assert_eq!(
            moved("a 10.0.0.1 1\nb 10.0.0.2 7\nc host 1"),
            "b is at 10.0.0.2:7 there, and at 10.0.0.2:1 here"
        );
        assert_eq!(moved("a 10.0.0.1 1\nb 10.0.0.2 7"), "it does not list c");
    }

    #[test]
    fn listings_travel_as_text() {
        let own = listing("a 10.0.0.1 1\nb [::1] 2");
        assert_eq!(own.text(), "a 10.0.0.1:1\nb [::1]:2");
        assert_eq!(Listing::parse(own.text().as_bytes()), Some(own));
        assert_eq!(Listing::parse(b"hello"), None);
    }
}
