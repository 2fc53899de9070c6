//! `/start without`, at any peer.
//!
//! The first peer of the file starts the group by itself, and refuses the start of any other while it waits. So the
//! command travels to it as a rumor, unless it is among the absent ones.

use crate::classic::{Console, absent::StartWithout, publish_hint, split_command, split_names};
use futures_util::future::{BoxFuture, FutureExt as _};
use roundelay::{Name, Node, Rumor, View, core::bootstrap::StartError};
use roundelay_program::{files::Peers, node::maybe, output::join_with_and};

const TOPIC: &str = "roundelay.start";

pub(super) struct Starter {
    pub(super) without: StartWithout,
    node: Node,
    first: Name,
    starting: Option<BoxFuture<'static, Result<View, StartError>>>,
}

impl Starter {
    pub(super) async fn new(node: &Node, peers: &Peers, has_data_dir: bool) -> Self {
        Self {
            without: StartWithout::new("/start without", node, peers, has_data_dir).await,
            node: node.clone(),
            first: peers.list[0].name.clone(),
            starting: None,
        }
    }

    /// Handles the words after `/start`, and returns the answer.
    pub(super) async fn on_command(
        &mut self,
        words: &str,
        console: &Console,
    ) -> Result<String, String> {
        let ("without" | "", names) = split_command(words.trim()) else {
            return Err("write /start without NAMES".into());
        };
        let named = self.without.parse(names, console).await?;

        let (left_out, awaited): (Vec<Name>, Vec<Name>) =
            self.without.absent().await.into_iter().partition(|name| named.contains(name));
        if left_out.is_empty() {
            return Err("the peers that you named are here; name the absent ones".into());
        }

        // A start that waits would refuse the starts of all later peers in the file.
        if !awaited.is_empty() {
            let awaited = join_with_and(awaited);
            return Err(format!(
                "the start also lacks {awaited}; name all absent peers, or wait for them"
            ));
        }

        let names = join_with_and(console.output.labels(&left_out));
        if self.is_first() || left_out.contains(&self.first) {
            self.start(left_out);
        } else {
            publish_hint(
                &self.node,
                TOPIC,
                left_out.iter().map(Name::as_str).collect::<Vec<_>>().join(","),
            );
        }

        Ok(format!("starting without {names}…"))
    }

    /// Executes the command of another peer. The node itself checks that a majority remains.
    pub(super) fn on_rumor(&mut self, rumor: &Rumor) {
        if self.is_first() && rumor.topic.as_str() == TOPIC {
            let names = String::from_utf8_lossy(&rumor.payload);
            self.start(split_names(&names).filter_map(|name| Name::new(name).ok()).collect());
        }
    }

    /// Runs the start of this peer, and returns if it is refused. Cancel safe.
    pub(super) async fn refused(&mut self) -> StartError {
        loop {
            if let Err(error) = maybe(&mut self.starting).await {
                return error;
            }
        }
    }

    fn is_first(&self) -> bool {
        *self.node.name() == self.first
    }

    fn start(&mut self, absent: Vec<Name>) {
        let node = self.node.clone();
        self.starting = Some(async move { node.start_without(absent).await }.boxed());
    }
}
