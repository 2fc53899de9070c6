//! Determines a node's place in the ring from flags and questions, and starts the node.

use crate::{
    args::{ModeArg, Tokenring},
    classic::{Console, Exercise, Waiting, check_name, find, read_group},
};
use roundelay::{Builder, Events, Gossip, Group, Mode, Node, Rumors, Trigger};
use roundelay_program::{files::Peers, node::with_data_dir};

/// The members of the ring, and the names of this node and its successor.
pub(super) struct Setup {
    pub(super) peers: Peers,
    pub(super) name: String,
    pub(super) next: String,
}

impl Setup {
    /// Checks the flags, and asks for missing ones.
    pub(super) async fn ask(args: &Tokenring, console: &mut Console) -> anyhow::Result<Self> {
        let name = args.identity.name();
        let peers = read_group(&args.identity.machines, name)?;
        check_name(&peers, name, &args.shared)?;
        if let Some(next) = &args.next {
            peers.named(next)?;
        }
        if name.is_none() || args.next.is_none() {
            console.introduce(&peers).await;
        }
        let name = console.ask_name(&peers, name, "peer name").await?;
        let next = match &args.next {
            // If the flags describe an impossible ring, `start` reports it.
            Some(next) => next.clone(),
            None => console.ask("next peer name", |text| check_next(text, &name, &peers)).await?,
        };
        Ok(Self { peers, name, next })
    }

    /// The names of the members, in the order of the file.
    pub(super) fn members(&self) -> Vec<String> {
        self.peers.list.iter().map(|peer| peer.name.to_string()).collect()
    }

    pub(super) async fn start(
        &self,
        args: &Tokenring,
        console: &mut Console,
    ) -> anyhow::Result<(Node, Events, Rumors, Waiting)> {
        let mode = match args.mode {
            ModeArg::Circulate => Mode::Circulate,
            ModeArg::Rest => Mode::Rest,
        };
        let group = Group::of(self.members()).next(&*self.next).trigger(Trigger::Command);
        let group = group.mode(mode).hold(args.hold).lease(args.lease).order(false);
        let configure = |builder: Builder| {
            with_data_dir(builder.group(group).gossip(Gossip::all_links()), args.data_dir.clone())
        };
        let exercise = Exercise::of_group("tokenring", &self.peers, args.data_dir.is_some());
        console.start(exercise, &self.peers, &self.name, &args.shared, configure).await
    }
}

/// Checks the name of the successor, which must be another node if there are others.
fn check_next(text: &str, own: &str, peers: &Peers) -> Result<String, String> {
    let next = find(peers, text)?;
    if text == own && peers.list.len() > 1 {
        let remedy = "name the peer that gets the token after it";
        return Err(format!("{text} is this peer itself; {remedy}"));
    }
    Ok(next.name.to_string())
}
