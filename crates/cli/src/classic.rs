//! Shared parts of the three classic programs: their questions, and the commands that people type.

pub(crate) mod absent;
mod exercise;
mod listing;
mod recovery;
mod short_names;
mod views;
mod waiting;

pub(crate) use exercise::Exercise;
pub(crate) use listing::{Listing, Listings, names_difference, publish_hint};
pub(crate) use recovery::{Recovery, force, report_recovery};
pub(crate) use views::{describe_change, describe_view, view_name};
pub(crate) use waiting::{Wait, Waiting};

use crate::{
    args::Shared,
    input::{Cancelled, Input},
    report::ClassicReport,
    screen::line::fit,
};
use roundelay::{Builder, Events, Node, Rumors};
use roundelay_client::address::is_loopback;
use roundelay_program::{
    Shutdown, Usage,
    args::Security,
    files::{self, Peer, Peers},
    generator::Texts,
    node::{Context, check_recording, launch, with_record},
    output::{Message, Output, PeerLine, Report, Rumor, escape},
};
use short_names::{ShortNames, wrap};
use std::{path::Path, sync::Arc, time::Duration};
use tokio::time::timeout;

/// How long a prompt waits for earlier output to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(200);
/// A prompt offers this file as the source of random texts, if it exists.
const WORDS_FILE: &str = "words.txt";
/// An error repeats this many columns of an unknown command.
const WORD_WIDTH: usize = 14;

/// Input, output and shutdown of a program.
pub(crate) struct Console {
    pub(crate) input: Input,
    pub(crate) output: Output,
    pub(crate) shutdown: Shutdown,
    pub(crate) names: Arc<ShortNames>,
}

impl Console {
    pub(crate) fn new(input: Input, output: Output, shutdown: Shutdown) -> Self {
        Self { input, output, shutdown, names: Arc::default() }
    }

    /// Prints an ordered message.
    pub(crate) async fn show_message(&self, message: Message) {
        if !self.input.has_editor() {
            return self.output.report(Report::Delivered(message)).await;
        }

        let Message { position, time, sender, text, .. } = message;
        let margin = format!("{position:>5}  ");
        let sender = self.names.colored(&sender);
        let time = format!("\x1b[2m(time {time})\x1b[0m");
        let line = format!("\x1b[2m{margin}\x1b[0m{sender}: {}   {time}", escape(&text));
        self.output.bytes((wrap(&line, margin.len()) + "\n").into()).await;
    }

    /// Prints a rumor.
    pub(crate) async fn show_rumor(&self, rumor: Rumor) {
        if !self.input.has_editor() {
            return self.output.report(Report::Rumor(rumor)).await;
        }

        let line = rumor.describe_from(&self.names.colored(&rumor.origin));
        self.output.bytes((wrap(&line, 2) + "\n").into()).await;
    }

    /// Prints the answer to `/peers`.
    pub(crate) async fn show_peers(&self, mut peers: Vec<PeerLine>) {
        for peer in &mut peers {
            peer.name = self.output.label(&peer.name);
        }
        self.output.report(ClassicReport::Peers { peers }).await;
    }

    /// Replaces the short names in a typed list with whole ones.
    pub(crate) fn whole_names(&self, list: &str) -> String {
        let names = self.names.known();
        split_names(list).map(|typed| names.whole(typed)).collect::<Vec<_>>().join(",")
    }

    /// The output and the exit request, without the input.
    pub(crate) fn context(&self) -> Context {
        Context { output: self.output.clone(), shutdown: self.shutdown.clone() }
    }

    /// Asks until `parse` accepts the answer. Fails with [`Cancelled`] if the user quits.
    pub(crate) async fn ask<T>(
        &mut self,
        question: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> anyhow::Result<T> {
        tokio::select! {
            answer = self.input.answer(question, &self.output, parse) => answer,
            () = self.shutdown.requested() => Err(Cancelled.into()),
        }
    }

    /// Returns the name from a flag, or asks for one of the names in `peers`.
    pub(crate) async fn ask_name(
        &mut self,
        peers: &Peers,
        given: Option<&str>,
        question: &str,
    ) -> anyhow::Result<String> {
        match given {
            Some(name) => Ok(name.to_owned()),
            None => self.ask(question, |text| Ok(find(peers, text)?.name.to_string())).await,
        }
    }

    /// Reads the texts of `--words`. Without that flag, offers [`WORDS_FILE`] at a terminal.
    pub(crate) async fn ask_texts(&mut self, given: Option<&Path>) -> anyhow::Result<Texts> {
        let read = |path| files::read(path, Texts::parse);
        let file = Path::new(WORDS_FILE);
        if let Some(path) = given {
            return Ok(read(path)?);
        }
        if self.input.is_script() || !file.is_file() {
            return Ok(Texts::Plain);
        }
        let parse = |text: &str| match text.to_ascii_lowercase().as_str() {
            "" | "y" | "yes" => read(file).map_err(|Usage(reason)| reason),
            "n" | "no" => Ok(Texts::Plain),
            _ => Err(format!("{text:?} is not an answer; type y or n")),
        };
        self.ask(&format!("take random texts from {WORDS_FILE}? (y, n)"), parse).await
    }

    /// At a terminal, shows the names in `peers` before the first question.
    pub(crate) async fn introduce(&self, peers: &Peers) {
        if !self.input.is_script() {
            self.output.line(format!("{} lists {}", peers.file, peers.names())).await;
            self.flush().await;
        }
    }

    /// At a terminal, writes pending output before the next prompt, so that each answer appears
    /// below its command even if the user types ahead.
    pub(crate) async fn flush(&self) {
        if !self.input.is_script() {
            // The line editor may hold a line back until its next prompt, hence the limit.
            let _ = timeout(FLUSH_TIMEOUT, self.output.flush()).await;
        }
    }

    /// Tells a person at a terminal what to type.
    pub(crate) async fn hint(&self, text: &str) {
        if !self.input.is_script() {
            self.output.note(text).await;
        }
    }

    /// Starts the node called `name` and reports that it is ready. From here on, a terminal gets short names.
    pub(crate) async fn start(
        &mut self,
        exercise: Exercise,
        peers: &Peers,
        name: &str,
        shared: &Shared,
        configure: impl FnOnce(Builder) -> Builder,
    ) -> anyhow::Result<(Node, Events, Rumors, Waiting)> {
        let Shared { listen, security, record, .. } = shared;
        record.as_deref().map(check_recording).transpose()?;

        let exercise = Arc::new(exercise);
        let configure =
            |builder| with_record(configure(builder).profile(exercise.clone()), record.as_deref());
        let (node, events, rumors) =
            launch(peers, name, listen.as_deref(), security, configure).await?;

        self.names.known().learn(peers.list.iter().map(|peer| peer.name.as_str()));
        if self.input.has_editor() {
            self.output = self.output.on_screen(self.names.clone());
        }
        self.context().ready(&node, peers, security).await;
        Ok((node, events, rumors, Waiting::new(exercise)))
    }
}

/// Reads the list of peers for a program that makes a group of them.
pub(crate) fn read_group(path: &Path, own: Option<&str>) -> Result<Peers, Usage> {
    let peers = Peers::read(path, own)?;
    peers.check_group()?;
    Ok(peers)
}

/// Looks up a name that the user has typed.
pub(crate) fn find<'a>(peers: &'a Peers, name: &str) -> Result<&'a Peer, String> {
    peers.named(name).map_err(|Usage(reason)| reason)
}

/// Checks that `name` is listed. Without a name, checks the security flags before any question.
pub(crate) fn check_name(peers: &Peers, name: Option<&str>, shared: &Shared) -> Result<(), Usage> {
    match name {
        Some(name) => peers.named(name).map(drop),
        None => check_security(peers, shared),
    }
}

/// Refuses network addresses without a key. The node itself checks host names and `--listen`.
fn check_security(peers: &Peers, shared: &Shared) -> Result<(), Usage> {
    let is_on_network = |peer: &Peer| peer.address.ip().is_some_and(|ip| !is_loopback(ip));
    let Security { insecure, keys, .. } = &shared.security;
    let has_security_flag = *insecure || keys.credentials().is_some();
    if has_security_flag || shared.listen.is_some() || !peers.list.iter().all(is_on_network) {
        return Ok(());
    }
    Err(Usage(format!(
        "{} lists addresses on a network, where any other machine could connect and join; add --group-key \
         FILE with a key from `roundelay key generate`, or --insecure if you trust everybody on this network",
        peers.file
    )))
}

/// Splits a line into its first word and the rest.
pub(crate) fn split_command(line: &str) -> (&str, &str) {
    line.split_once(char::is_whitespace).unwrap_or((line, ""))
}

/// Splits a list of names at commas and blanks.
pub(crate) fn split_names(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ' ', '\t']).filter(|name| !name.is_empty())
}

/// The error message for a line that matches no command in `help`.
pub(crate) fn unknown_command(line: &str, help: &str) -> String {
    let word = line.split_whitespace().next().unwrap_or_default();
    let is_known = |word| help.lines().any(|known| known.split(' ').next() == Some(word));
    if is_known(word) {
        let flaw = if word == "/send" { "needs a text: /send TEXT" } else { "takes no arguments" };
        return format!("{word} {flaw}");
    }

    let remedy = match word.strip_prefix('/') {
        Some(_) if is_known("/send") => "put /send before it to send it, or type /help",
        Some(bare) if is_known(bare) => "type it without the slash",
        _ => "type help for the list",
    };
    format!("unknown command {:?}; {remedy}", fit(word, WORD_WIDTH).trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::args::{Format, OutputArgs};

    #[test]
    fn remedy_names_only_commands_of_the_program() {
        assert!(unknown_command("/lock", "lock  wait").ends_with("without the slash"));
        assert!(unknown_command("/dance", "lock  wait").ends_with("type help for the list"));
        assert!(unknown_command("/dance", "/send TEXT").contains("put /send before it"));
    }

    #[test]
    fn missing_key_is_reported_first() {
        let check = |first, insecure| {
            let peers = Peers::parse(&format!("p1 {first}\np2 10.0.0.5")).unwrap();
            let security = Security { insecure, ..Security::default() };
            let output = OutputArgs { format: Format::Human };
            let shared = Shared { listen: None, security, output, stay: false, record: None };
            check_security(&peers, &shared)
        };
        let refused = check("10.0.0.4", false).unwrap_err();
        assert!(refused.0.contains("--group-key") && refused.0.contains("--insecure"));
        assert_eq!(check("10.0.0.4", true), Ok(()));
        assert_eq!(check("127.0.0.1:1", false), Ok(()));
    }
}
