//! The state of the chat screen, and the effect of each key.

use super::{
    connection::{QUEUE_FULL, State, Update},
    conversation::Conversation,
    entry::Entry,
    presence::Standing,
    queue::Queue,
};
use crate::{classic::unknown_command, report::Role, screen::sanitize};
use crossterm::event::{Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use roundelay_agent::chat::TEXT_BYTES_MAX;
use roundelay_program::output::{PeerState, escape};
use std::{collections::VecDeque, ops::ControlFlow};
use tokio::sync::mpsc::Sender;
use tui_input::{Input, InputRequest as Edit};

/// The number of lines in the input history.
const HISTORY_MAX: usize = 100;

const HELP: &str = "\
/send TEXT    send a TEXT that begins with a slash
/search TEXT  find the last match
/search       find the match before that
PageUp, Esc   scroll back, and return to the end
Up, Down      recall the lines that you typed
Tab           complete a command or a name
/help         show this list
/quit         close this screen, like Ctrl-C
#             the position, equal everywhere
Lamport       the sender's logical clock
…             the message waits for its turn
✓             it has its position
✓✓            all who are still members have it
● ◌ ○         online, silent, offline or not in the group";

const COMMANDS: [&str; 4] = ["/help", "/quit", "/search", "/send"];

/// The state of the screen.
pub(super) struct Page {
    pub(super) conversation: Conversation,
    /// The name of the agent.
    node: String,
    state: Option<State>,
    /// The reason if the chat is disconnected.
    pub(super) disconnected: Option<String>,
    texts: Sender<String>,
    pub(super) input: Input,
    history: VecDeque<String>,
    /// The position in the input history, counted from the last line, or 0 for a new line.
    recalled: usize,
    /// Pasted lines that need a confirmation. None of them is a command.
    pasted: Vec<String>,
    /// Feedback on the last input, shown in the hint line.
    feedback: Option<String>,
    query: String,
    /// The width and height of the conversation when it was last drawn.
    pub(super) size: (usize, usize),
}

impl Page {
    pub(super) fn new(texts: Sender<String>) -> Self {
        Self {
            conversation: Conversation::default(),
            node: String::new(),
            state: None,
            disconnected: None,
            texts,
            input: Input::default(),
            history: VecDeque::new(),
            recalled: 0,
            pasted: Vec::new(),
            feedback: None,
            query: String::new(),
            size: (80, 21),
        }
    }

    pub(super) fn on_update(&mut self, update: Update) {
        match update {
            Update::Connected { node, position } => {
                if self.node.is_empty() {
                    self.conversation.join(position);
                }
                self.conversation.set_node(&node);
                self.node = node;
                self.disconnected = None;
            }
            Update::Delivered(kind) => self.conversation.deliver(kind),
            Update::NewGroup => {
                self.conversation.switch_group();
            }
            Update::State(state) => {
                self.conversation.on_state(&state);
                self.state = Some(state);
            }
            Update::Sent(sent) => self.conversation.on_sent(sent),
            Update::Disconnected(reason) => {
                self.conversation.queue = Queue::default();
                self.disconnected = Some(reason);
            }
        }
    }

    /// Handles a key. Returns `Break` if the user quits.
    pub(super) fn on_event(&mut self, event: Event) -> ControlFlow<()> {
        match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => return self.on_key(key),
            Event::Paste(text) => self.on_paste(&text),
            // A new size takes effect with the next redraw.
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn on_key(&mut self, key: KeyEvent) -> ControlFlow<()> {
        let control = key.modifiers.contains(KeyModifiers::CONTROL);

        match key.code {
            KeyCode::Char('c') if control => return ControlFlow::Break(()),
            // As in a shell, Ctrl-D deletes a character if there is one.
            KeyCode::Char('d') if control && self.input.value().is_empty() => {
                return ControlFlow::Break(());
            }
            _ if !self.pasted.is_empty() => self.on_confirmation(key.code),
            KeyCode::Enter => return self.on_enter(),
            // Enter arrives as Ctrl-J if it was pressed before the terminal changed its mode.
            KeyCode::Char('j') if control => return self.on_enter(),
            _ => self.on_editing_key(key),
        }
        ControlFlow::Continue(())
    }

    fn on_editing_key(&mut self, key: KeyEvent) {
        self.feedback = None;
        let at_end = self.input.cursor() == self.input.value().chars().count();
        let (width, height) = self.size;
        let page = height.saturating_sub(2).max(1);
        match key.code {
            KeyCode::PageUp => self.conversation.scroll_up(page, width, height),
            KeyCode::PageDown => self.conversation.scroll_down(page, width),
            KeyCode::End if at_end => self.conversation.follow(),
            KeyCode::Esc => self.conversation.reset_view(),
            KeyCode::Up => self.recall(self.recalled + 1),
            KeyCode::Down => self.recall(self.recalled.saturating_sub(1)),
            KeyCode::Tab => self.complete(),
            _ => match edit_request(key) {
                Some(Edit::InsertChar(c)) => self.insert(c.encode_utf8(&mut [0; 4])),
                Some(request) => _ = self.input.handle(request),
                None => {}
            },
        }
    }

    /// Completes the word before the cursor, a command or a name, as far as it is unambiguous.
    fn complete(&mut self) {
        let value = self.input.value();
        let cursor = self.input.cursor();
        let before: String = value.chars().take(cursor).collect();
        let word = before.rsplit(char::is_whitespace).next().unwrap_or_default().to_owned();
        if word.is_empty() {
            return;
        }
        let is_command = before.starts_with('/') && word.len() == before.len();
        let members = self.state.iter().flat_map(|state| &state.members);
        let known: Vec<String> = if is_command {
            COMMANDS.map(str::to_owned).into()
        } else {
            let names = &self.conversation.columns.names;
            members.map(|line| escape(names.short(&line.name).trim_start_matches('…'))).collect()
        };
        let matches: Vec<String> = known.into_iter().filter(|one| one.starts_with(&word)).collect();
        let Some(first) = matches.first() else { return };
        let common =
            |one: &String| first.chars().zip(one.chars()).take_while(|(a, b)| a == b).count();
        let len = matches.iter().map(common).min().unwrap_or_default();
        let rest: String = first.chars().take(len).skip(word.chars().count()).collect();
        match matches.len() {
            1 => self.insert(&format!("{rest} ")),
            _ if rest.is_empty() => self.feedback = Some(sanitize(&matches.join("  "))),
            _ => self.insert(&rest),
        }
    }

    /// Inserts a text at the cursor.
    fn insert(&mut self, text: &str) {
        let value = self.input.value();
        let cursor = self.input.cursor();
        let at = value.char_indices().nth(cursor).map_or(value.len(), |(at, _)| at);
        let (before, after) = value.split_at(at);
        let cursor = cursor + text.chars().count();
        let value = format!("{before}{text}{after}");
        // Reuses the input, so that Ctrl-Y can still paste the text that was last deleted.
        self.input = std::mem::take(&mut self.input).with_value(value);
        self.input.handle(Edit::SetCursor(cursor));
    }

    fn on_paste(&mut self, text: &str) {
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let lines = text.split('\n').filter(|line| !line.trim().is_empty());
        let lines: Vec<String> = lines.map(ToOwned::to_owned).collect();
        match lines.as_slice() {
            [] => {}
            [line] => self.insert(line),
            _ => self.pasted = lines,
        }
    }

    /// Handles a key while pasted lines need a confirmation.
    fn on_confirmation(&mut self, key: KeyCode) {
        match key {
            KeyCode::Char('y' | 'Y') => {
                let lines = std::mem::take(&mut self.pasted);
                self.submit(&lines);
            }
            KeyCode::Char('n' | 'N') | KeyCode::Esc => self.pasted.clear(),
            _ => {}
        }
    }

    fn on_enter(&mut self) -> ControlFlow<()> {
        self.feedback = None;
        self.recalled = 0;
        let line = self.input.value().to_owned();

        // A stray blank must not send a command to everybody. The dashboard's `composer.js` has the same rules.
        let typed = Some(line.trim_start()).filter(|it| it.starts_with('/')).unwrap_or(&line);
        match Entry::of(typed) {
            Entry::Command("/quit", "") => return ControlFlow::Break(()),
            Entry::Command("/help", "") => {
                HELP.lines().for_each(|line| self.conversation.note(line));
                self.conversation.follow();
            }
            Entry::Command("/search", text) => self.search(text),
            Entry::Command(..) => {
                self.feedback = Some(sanitize(&unknown_command(typed, HELP)));
                return ControlFlow::Continue(());
            }
            Entry::Text(text) if self.submit(&[text.into()]) => {}
            // A text that was refused stays in the input.
            Entry::Text(_) | Entry::Blank => return ControlFlow::Continue(()),
        }

        self.input.reset();
        if self.history.back() != Some(&line) {
            self.history.push_back(line);
        }
        if self.history.len() > HISTORY_MAX {
            self.history.pop_front();
        }
        ControlFlow::Continue(())
    }

    /// Sends all of these texts, or says why none is sent.
    fn submit(&mut self, texts: &[String]) -> bool {
        if texts.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
            let max = TEXT_BYTES_MAX >> 10;
            let reason = format!("a line can have at most {max} KiB");
            self.feedback = Some(format!("not sent: {reason}; `roundelay send` takes longer ones"));
            return false;
        }

        let Ok(permits) = self.texts.try_reserve_many(texts.len()) else {
            let flood = "not sent: too many lines at once; pipe them into `roundelay send`";
            self.feedback = Some(if texts.len() > 1 { flood } else { QUEUE_FULL }.into());
            return false;
        };
        for (permit, text) in permits.zip(texts) {
            permit.send(text.clone());
            self.conversation.submit(text);
        }
        true
    }

    fn search(&mut self, text: &str) {
        let again = text.is_empty() || text == self.query;
        if !text.is_empty() {
            text.clone_into(&mut self.query);
        }
        if self.query.is_empty() {
            self.feedback = Some("/search needs a text the first time: /search TEXT".into());
            return;
        }
        let (width, height) = self.size;
        let found = self.conversation.search(&self.query, again, width, height);
        let query = sanitize(&self.query);
        self.feedback = Some(match found {
            Some(position) => format!(
                "found at {position}; /search finds the match before, Esc returns to the end"
            ),
            None if again => format!("no earlier message contains {query}"),
            None => format!("no message contains {query}"),
        });
    }

    /// Shows a line of the input history.
    fn recall(&mut self, back: usize) {
        self.recalled = back.min(self.history.len());
        let back = self.recalled.checked_sub(1);
        let line = back.and_then(|back| self.history.iter().rev().nth(back));
        let line = line.cloned().unwrap_or_default();
        self.input = std::mem::take(&mut self.input).with_value(line);
    }

    /// The text between conversation and input, and whether it is important.
    pub(super) fn hint(&self) -> (bool, String) {
        if let Some(first) = self.pasted.first() {
            let first: String = sanitize(first).chars().take(20).collect();
            let count = self.pasted.len();
            return (true, format!("send {count} lines as {count} messages ({first}…)? y or n"));
        }
        if let Some(text) = self.feedback.clone().or_else(|| self.delay_reason()) {
            return (true, text);
        }
        match self.conversation.items_below() {
            0 => (false, "/help lists commands and keys".into()),
            below => {
                (false, format!("↓ {below} more below; PageDown scrolls, Esc jumps to the end"))
            }
        }
    }

    /// Explains why messages are not being delivered, if that is the case.
    fn delay_reason(&self) -> Option<String> {
        if let Some(reason) = &self.disconnected {
            return Some(format!("reconnecting: {}", sanitize(reason)));
        }
        let state = self.state.as_ref()?;
        if state.view == 0 && !state.waiting_for.is_empty() {
            let names = self.list(&state.waiting_for);
            return Some(format!("the group starts once these have joined: {names}"));
        }
        if state.view == 0 {
            return Some("not in the group at the moment; rejoining…".into());
        }
        if state
            .members
            .iter()
            .any(|it| it.state == PeerState::Up && state.unheard.contains(&it.name))
        {
            return Some(
                "no majority, although members are running; `roundelay doctor` says what to do"
                    .into(),
            );
        }
        if !state.quorum {
            return Some("no majority: messages wait until more members are back".into());
        }

        // A waiting message names them itself.
        let silent =
            state.members.iter().filter(|it| it.role == Role::Member && it.state != PeerState::Up);
        let silent = self.list(silent.map(|it| &it.name));
        let is_news = !silent.is_empty() && self.conversation.queue.is_empty();
        is_news.then(|| format!("delivery is waiting for {silent}"))
    }

    /// Counts the participants that are online and offline, and can name them.
    pub(super) fn title(&self, with_names: bool) -> String {
        let names = &self.conversation.columns.names;
        let node = names.short(&sanitize(&self.node)).to_owned();
        if self.disconnected.is_some() {
            return node;
        }

        let all = self.conversation.presence.sorted();
        let part = |word: &str, standings: &[Standing]| {
            let matching = all.iter().filter(|(_, standing)| standings.contains(standing));
            let matching: Vec<&str> = matching.map(|(name, _)| names.short(name)).collect();
            match matching.len() {
                0 => String::new(),
                count if with_names => format!(" · {count} {word}: {}", matching.join(", ")),
                count => format!(" · {count} {word}"),
            }
        };

        // The longest list comes last, because it may be cut off.
        let offline = part("offline", &[Standing::Offline, Standing::Left]);
        let outside = part("not in the group", &[Standing::Outside]);
        let silent = part("silent", &[Standing::Silent]);
        format!("{node}{offline}{outside}{silent}{}", part("online", &[Standing::Online]))
    }

    fn list<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> String {
        let names: Vec<String> = names.into_iter().map(|name| sanitize(name)).collect();
        self.conversation.columns.list(&names)
    }
}

/// The common editing keys.
fn edit_request(key: KeyEvent) -> Option<Edit> {
    let control = key.modifiers.contains(KeyModifiers::CONTROL);
    let alt = key.modifiers.contains(KeyModifiers::ALT);
    Some(match key.code {
        KeyCode::Left if control || alt => Edit::GoToPrevWord,
        KeyCode::Right if control || alt => Edit::GoToNextWord,
        KeyCode::Left => Edit::GoToPrevChar,
        KeyCode::Right => Edit::GoToNextChar,
        KeyCode::Home => Edit::GoToStart,
        KeyCode::End => Edit::GoToEnd,
        KeyCode::Backspace if control || alt => Edit::DeletePrevWord,
        KeyCode::Backspace => Edit::DeletePrevChar,
        KeyCode::Delete => Edit::DeleteNextChar,
        KeyCode::Char(c) if control == alt => Edit::InsertChar(c),
        KeyCode::Char('b') if alt => Edit::GoToPrevWord,
        KeyCode::Char('f') if alt => Edit::GoToNextWord,
        KeyCode::Char('d') if alt => Edit::DeleteNextWord,
        KeyCode::Char('a') if control => Edit::GoToStart,
        KeyCode::Char('e') if control => Edit::GoToEnd,
        KeyCode::Char('b') if control => Edit::GoToPrevChar,
        KeyCode::Char('f') if control => Edit::GoToNextChar,
        KeyCode::Char('d') if control => Edit::DeleteNextChar,
        KeyCode::Char('h') if control => Edit::DeletePrevChar,
        KeyCode::Char('k') if control => Edit::DeleteTillEnd,
        KeyCode::Char('u') if control => Edit::DeleteFromStart,
        KeyCode::Char('w') if control => Edit::DeletePrevWord,
        KeyCode::Char('y') if control => Edit::Yank,
        _ => return None,
    })
}
