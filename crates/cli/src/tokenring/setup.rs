//! The flags and questions that put a node into the ring, and its start.

use crate::{
    args::{ModeArg, Tokenring},
    failure::Usage,
    files::Peers,
    input::Input,
    output::Output,
    program::{Console, ask_name, check_name, introduce, keep},
};
use roundelay::{Builder, Events, Gossip, Group, Mode, Node, Rumors, Trigger};

/// A node, its successor, and the other members of the ring.
pub(super) struct Setup {
    pub(super) peers: Peers,
    pub(super) name: String,
    /// The members, in the order of the file.
    pub(super) members: Vec<String>,
    pub(super) next: String,
}

impl Setup {
    /// Checks the flags, and asks for missing ones. Returns `None` if the program should end.
    pub(super) async fn ask(
        args: &Tokenring,
        console: &mut Console,
    ) -> Result<Option<Self>, Usage> {
        let peers = Peers::read(&args.machines, args.name.as_deref())?;
        peers.check_group()?;
        check_name(&peers, args.name.as_deref(), &args.shared)?;
        if let Some(next) = &args.next {
            peers.named(next)?;
        }
        let (name, next) = (args.name.clone(), args.next.clone());
        let Some((name, next)) = console
            .ask(async |input, output| questions(name, next, &peers, input, output).await)
            .await?
        else {
            return Ok(None);
        };
        let members = peers.list().iter().map(|peer| peer.name.to_string()).collect();
        Ok(Some(Self { peers, name, members, next }))
    }

    /// Starts the node.
    pub(super) async fn start(
        &self,
        args: &Tokenring,
        console: &Console,
    ) -> anyhow::Result<(Node, Events, Rumors)> {
        let mode = match args.mode {
            ModeArg::Circulate => Mode::Circulate,
            ModeArg::Rest => Mode::Rest,
        };
        let group = Group::of(&self.members)
            .next(&*self.next)
            .trigger(Trigger::Command)
            .mode(mode)
            .hold(args.hold)
            .lease(args.lease)
            .order(false);
        let configure = |builder: Builder| {
            keep(builder.group(group).gossip(Gossip::all_links()), args.data_dir.clone())
        };
        console.start(&self.peers, self.peers.named(&self.name)?, &args.shared, configure).await
    }
}

/// Asks for the names that no flag gave.
async fn questions(
    name: Option<String>,
    next: Option<String>,
    peers: &Peers,
    input: &mut Input,
    output: &Output,
) -> Result<Option<(String, String)>, Usage> {
    if name.is_none() || next.is_none() {
        introduce(peers, input, output).await;
    }
    let Some(name) = ask_name(peers, name, "peer name", input, output).await? else {
        return Ok(None);
    };
    if next.is_some() {
        // If the flags describe an impossible ring, the start reports it.
        return Ok(next.map(|next| (name, next)));
    }
    let check = |text: &str| next_answer(text, &name, peers);
    let next = input.answer("next peer name", output, check).await?;
    Ok(next.map(|next| (name, next)))
}

/// Checks the name of the next node, which must be another one if there are others.
fn next_answer(text: &str, own: &str, peers: &Peers) -> Result<String, String> {
    let next = peers.named(text).map_err(|Usage(reason)| reason)?;
    if text == own && peers.list().len() > 1 {
        return Err(format!(
            "{text} is this node itself; name the node that gets the token after it"
        ));
    }
    Ok(next.name.to_string())
}
