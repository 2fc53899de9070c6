//! Shared parts of the three classic programs: their questions, and the commands that people type.

pub(crate) mod listing;

use crate::{
    args::Shared,
    failure::Usage,
    files::{Peer, Peers, address::Host},
    input::Input,
    output::Output,
    shutdown::Shutdown,
};
use futures_util::future::{BoxFuture, FutureExt};
pub(crate) use listing::{Listing, Listings, names_difference};
use roundelay::{Builder, Events, FailedLink, ForceError, Name, Node, Rumors, View};
pub(crate) use roundelay_agent::program::{
    Context, Monitor, Program, Timer, answering, keep, maybe, member_names, own_program,
};
use std::time::Duration;
use tokio::time::timeout;

/// How long the next prompt waits for the answer to the last command.
const ANSWER: Duration = Duration::from_millis(200);

/// Input, output and shutdown of a program.
#[derive(Debug)]
pub(crate) struct Console {
    /// Answers and commands.
    pub(crate) input: Input,
    /// Everything that the program prints.
    pub(crate) output: Output,
    /// The request to end.
    pub(crate) shutdown: Shutdown,
}

impl Console {
    /// The output and the exit request, without the input.
    pub(crate) fn context(&self) -> Context {
        Context { output: self.output.clone(), shutdown: self.shutdown.clone() }
    }

    /// Waits for the answers to `questions`. None if the program should end.
    pub(crate) async fn ask<T>(
        &mut self,
        questions: impl AsyncFnOnce(&mut Input, &Output) -> Result<Option<T>, Usage>,
    ) -> Result<Option<T>, Usage> {
        let Self { input, output, shutdown } = self;
        tokio::select! {
            answers = questions(input, output) => answers,
            () = shutdown.requested() => Ok(None),
        }
    }

    /// Waits until the answer to a command of a person has been shown. Answers then stand below their commands, even
    /// if those were typed ahead.
    pub(crate) async fn answered(&self) {
        if !self.input.is_script() {
            // The wait has a limit: a line that the editor already has appears with its next prompt.
            let _ = timeout(ANSWER, self.output.flush()).await;
        }
    }

    /// Tells a person at a terminal what to type.
    pub(crate) async fn hint(&self, text: &str) {
        if !self.input.is_script() {
            self.output.note(text).await;
        }
    }

    /// Starts the node of `own` and reports that it is ready.
    pub(crate) async fn start(
        &self,
        peers: &Peers,
        own: &Peer,
        shared: &Shared,
        configure: impl FnOnce(Builder) -> Builder,
    ) -> anyhow::Result<(Node, Events, Rumors)> {
        let context = self.context();
        let mut rumors = None;
        let configure = |mut builder: Builder| {
            rumors = Some(builder.subscribe_all());
            configure(builder)
        };
        let (node, events) = context.launch(peers, own, shared, configure).await?;
        context.ready(&node, peers, &shared.security).await;
        Ok((node, events, rumors.expect("a node that has started was configured")))
    }

    /// Leaves in order. It is an error if the node had stopped before.
    pub(crate) async fn leave(&self, node: &Node) -> anyhow::Result<()> {
        self.context().leave(node).await
    }
}

/// Shows the listed names to a person before the first question.
pub(crate) async fn introduce(peers: &Peers, input: &Input, output: &Output) {
    if !input.is_script() {
        let text = format!("{} lists {}", peers.file(), peers.names());
        output.line(text).await;
        // The line editor shows its first prompt below. It may hold the line back until then.
        let _ = timeout(ANSWER, output.flush()).await;
    }
}

/// The name from a flag, or the answer of the user.
pub(crate) async fn ask_name(
    peers: &Peers,
    given: Option<String>,
    question: &str,
    input: &mut Input,
    output: &Output,
) -> Result<Option<String>, Usage> {
    let check = |text: &str| match peers.named(text) {
        Ok(peer) => Ok(peer.name.to_string()),
        Err(Usage(reason)) => Err(reason),
    };
    match given {
        Some(name) => Ok(Some(name)),
        None => input.answer(question, output, check).await,
    }
}

/// Checks the name, or without one, whether the program could start at all.
pub(crate) fn check_name(peers: &Peers, name: Option<&str>, shared: &Shared) -> Result<(), Usage> {
    match name {
        Some(name) => peers.named(name).map(drop),
        None => check_security(peers, shared),
    }
}

/// Refuses network addresses without a key before the first question. With `--listen`, and for host names, the start
/// checks this.
fn check_security(peers: &Peers, shared: &Shared) -> Result<(), Usage> {
    let is_open = |peer: &Peer| match &peer.address.host {
        Host::Ip(ip) => !ip.to_canonical().is_loopback(),
        Host::Dns(_) => false,
    };
    let has_choice = shared.security.insecure || shared.security.keys.credentials().is_some();
    if has_choice || shared.listen.is_some() || !peers.list().iter().all(is_open) {
        return Ok(());
    }
    Err(Usage(format!(
        "{} lists addresses on a network, where any other machine could connect and join; add --group-key \
         FILE with a key from `roundelay key generate`, or --insecure if you trust everybody on this network",
        peers.file()
    )))
}

/// A recovery without quorum that is under way.
pub(crate) type Forced = BoxFuture<'static, Result<View, ForceError>>;

/// Starts a recovery without these nodes. Commas or blanks separate the names.
pub(crate) fn force(node: &Node, names: &str) -> Result<Forced, String> {
    let names = names.split([',', ' ', '\t']).filter(|name| !name.is_empty());
    let names =
        names.map(|name| Name::new(name).map_err(|_| format!("{name:?} is not a valid name")));
    let dead = names.collect::<Result<Vec<Name>, String>>()?;
    if dead.is_empty() {
        return Err("name the nodes that are switched off for good, separated by commas".into());
    }
    if let Some(FailedLink { address, reason, .. }) = answering(node, &dead) {
        return Err(format!("force refused: {address} still answers, but {reason}"));
    }
    let node = node.clone();
    Ok(async move { node.force(dead).await }.boxed())
}

/// The message after a recovery without quorum.
pub(crate) const FORCED: &str = "the group continues without the nodes that you named. If one of them is still \
    running, there are now two groups, until they meet and one gives way";

/// Reports the result. The view is reported by its event.
pub(crate) async fn on_forced(result: Result<View, ForceError>, output: &Output) {
    match result {
        Ok(_) => output.note(FORCED).await,
        Err(error) => output.error(format!("force refused: {error}")).await,
    }
}

/// Splits a line into its first word and the rest.
pub(crate) fn split_command(line: &str) -> (&str, &str) {
    line.split_once(char::is_whitespace).unwrap_or((line, ""))
}

/// Why a line is none of the commands that `help` lists.
pub(crate) fn no_command(line: &str, help: &str) -> String {
    let word = line.split_whitespace().next().unwrap_or_default();
    let is_known = help.lines().any(|known| known.split(' ').next() == Some(word));
    if is_known {
        return format!("{word} takes no arguments");
    }
    let shown: String = word.chars().take(40).collect();
    let slash = if word.starts_with('/') { "/" } else { "" };
    let say =
        if slash.is_empty() { "" } else { "; to send this text as it is, put /send before it" };
    format!("unknown command {shown:?}; type {slash}help for the list{say}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        args::security::Security,
        files::address::{Address, DEFAULT_PORT},
    };

    #[test]
    fn missing_key_is_reported_first() {
        let check = |first, insecure| {
            let peer = |(name, address)| Peer {
                name: Name::new(name).unwrap(),
                address: Address::parse(address, DEFAULT_PORT).unwrap(),
            };
            let peers = Peers::of([("p1", first), ("p2", "10.0.0.5")].map(peer).into());
            let security = Security { insecure, ..Security::default() };
            check_security(&peers, &Shared { security, ..shared() })
        };
        let refused = check("10.0.0.4", false).unwrap_err();
        assert!(refused.0.contains("--group-key") && refused.0.contains("--insecure"));
        assert_eq!(check("10.0.0.4", true), Ok(()));
        assert_eq!(check("127.0.0.1:1", false), Ok(()));
    }

    fn shared() -> Shared {
        Shared {
            listen: None,
            security: Security::default(),
            output: crate::args::OutputArgs { format: crate::args::Format::Human },
            stay: false,
            record: None,
        }
    }
}
