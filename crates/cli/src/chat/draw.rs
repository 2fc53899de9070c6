//! Draws a chat.

use super::page::Page;
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Position},
    style::{Style, Stylize},
    text::Line,
    widgets::Paragraph,
};

/// The width of the prompt.
const PROMPT: u16 = 2;

/// Draws the screen.
pub(super) fn draw(page: &mut Page, frame: &mut Frame) {
    let heights =
        [Constraint::Length(1), Constraint::Min(0), Constraint::Length(1), Constraint::Length(1)];
    let [top, middle, hint, line] = Layout::vertical(heights).areas(frame.area());
    frame.render_widget(Line::from(page.presence()).style(Style::new().reversed()), top);

    page.size = (usize::from(middle.width), usize::from(middle.height));
    let rows = page.conversation.visible(page.size.0, page.size.1);
    frame.render_widget(Paragraph::new(rows), middle);

    let (important, text) = page.hint();
    let text = Line::from(text);
    frame.render_widget(if important { text.bold() } else { text.dim() }, hint);

    let [prompt, typed] =
        Layout::horizontal([Constraint::Length(PROMPT), Constraint::Min(0)]).areas(line);
    frame.render_widget(Line::from("> "), prompt);
    let scroll = page.input.visual_scroll(usize::from(typed.width.saturating_sub(1)));
    let text = Paragraph::new(page.input.value()).scroll((0, scroll as u16));
    frame.render_widget(text, typed);
    let column = page.input.visual_cursor().saturating_sub(scroll) as u16;
    let last = typed.right().saturating_sub(1);
    frame.set_cursor_position(Position::new((typed.x + column).min(last), typed.y));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        api::v1::{self, delivery::Kind},
        chat::link::{News, State},
        output::{MemberLine, PeerState, Role},
    };
    use crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};
    use ratatui::{Terminal, backend::TestBackend};
    use tokio::sync::mpsc::{Receiver, channel};

    fn page() -> (Page, Receiver<String>) {
        let (texts, said) = channel(4);
        let mut page = Page::new(texts);
        page.on_news(News::Reached { node: "web1".into(), position: 0 });
        (page, said)
    }

    fn press(page: &mut Page, code: KeyCode, modifiers: KeyModifiers) -> bool {
        page.on_event(Event::Key(KeyEvent::new(code, modifiers))).is_break()
    }

    fn type_in(page: &mut Page, text: &str) {
        for c in text.chars() {
            let code = if c == '\n' { KeyCode::Enter } else { KeyCode::Char(c) };
            assert!(!press(page, code, KeyModifiers::NONE), "{text:?} leaves");
        }
    }

    fn paste(page: &mut Page, text: &str) {
        assert!(page.on_event(Event::Paste(text.into())).is_continue());
    }

    /// The rows of the screen and the position of the cursor.
    fn drawn(page: &mut Page, width: u16, height: u16) -> (Vec<String>, Position) {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| draw(page, frame)).unwrap();
        let position = terminal.get_cursor_position().unwrap();
        let buffer = terminal.backend().buffer();
        let row = |y| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>();
        ((0..height).map(|y| row(y).trim_end().to_owned()).collect(), position)
    }

    fn delivery(position: u64, sender: &str, text: &str) -> News {
        let (sender, payload) = (sender.into(), text.to_owned().into());
        let time = position;
        News::Delivered(Kind::Message(v1::Message { position, time, sender, sequence: 1, payload }))
    }

    fn state(quorum: bool, states: [PeerState; 3]) -> News {
        let names = ["web1", "web2", "web3"].into_iter().zip(states);
        let members = names.map(|(name, state)| MemberLine {
            name: name.into(),
            address: None,
            role: Role::Member,
            state,
        });
        let members = members.collect();
        News::State(State { view: 1, quorum, members, ..State::default() })
    }

    #[test]
    fn messages_and_input_are_drawn() {
        let (mut page, mut said) = page();
        page.on_news(state(true, [PeerState::Up; 3]));
        page.on_news(delivery(1, "web2", "hello"));
        type_in(&mut page, "hi\n");
        assert_eq!(said.try_recv().unwrap(), "hi");
        type_in(&mut page, "mroe");
        press(&mut page, KeyCode::Left, KeyModifiers::NONE);
        press(&mut page, KeyCode::Backspace, KeyModifiers::NONE);
        press(&mut page, KeyCode::Left, KeyModifiers::NONE);
        type_in(&mut page, "o");
        let (rows, cursor) = drawn(&mut page, 80, 24);
        assert_eq!(rows[0], "web1 · online: web1, web2, web3");
        assert!(rows[1].starts_with("── you joined here ──"));
        assert_eq!(rows[2..4], ["    1   web2: hello", "    …   hi"]);
        assert_eq!((rows[23].as_str(), cursor), ("> more", Position::new(4, 23)));
    }

    #[test]
    fn delays_are_explained() {
        let (mut page, _said) = page();
        let hint = |page: &mut Page| drawn(page, 80, 24).0[22].clone();
        page.on_news(state(true, [PeerState::Up, PeerState::Suspect, PeerState::Up]));
        assert_eq!(hint(&mut page), "delivery is waiting for web2");
        page.on_news(state(false, [PeerState::Up, PeerState::Down, PeerState::Down]));
        assert_eq!(hint(&mut page), "no majority: messages are not delivered without web2, web3");
        assert_eq!(drawn(&mut page, 80, 24).0[0], "web1 · offline: web2, web3 · online: web1");
        page.on_news(News::Gone("it has ended".into()));
        assert_eq!(hint(&mut page), "reconnecting: it has ended");
        page.on_news(News::Reached { node: "web1".into(), position: 0 });
        page.on_news(state(true, [PeerState::Up; 3]));
        assert!(hint(&mut page).starts_with("/help"));
    }

    #[test]
    fn pasted_lines_need_confirmation() {
        let (mut page, mut said) = page();
        paste(&mut page, "one\u{1b} line\t.\n");
        assert_eq!(page.input.value(), "one line .");
        press(&mut page, KeyCode::Char('w'), KeyModifiers::CONTROL);
        type_in(&mut page, "-");
        press(&mut page, KeyCode::Char('y'), KeyModifiers::CONTROL);
        assert_eq!(page.input.value(), "one -line .");
        press(&mut page, KeyCode::Char('u'), KeyModifiers::CONTROL);
        for (answer, sent) in [("xn", None), ("\ny", Some("a"))] {
            paste(&mut page, "a\r\n\r\n  b\r");
            let hint = drawn(&mut page, 80, 24).0[22].clone();
            assert_eq!(hint, "send 2 lines as 2 messages (a…)? y or n");
            assert!(said.try_recv().is_err());
            type_in(&mut page, answer);
            assert_eq!(said.try_recv().ok().as_deref(), sent);
        }
        assert_eq!(said.try_recv().unwrap(), "  b");
        assert_eq!(page.input.value(), "");
        // Pasted lines are accepted or discarded together.
        paste(&mut page, &"x\n".repeat(5));
        type_in(&mut page, "y");
        assert!(said.try_recv().is_err() && page.hint().1.starts_with("5 messages not sent"));
    }

    #[test]
    fn commands_are_not_sent() {
        let (mut page, mut said) = page();
        page.on_news(delivery(1, "web2", "a needle"));
        type_in(&mut page, "/search needle\n/serach x\n");
        assert!(page.hint().1.starts_with("unknown command /serach"));
        press(&mut page, KeyCode::Char('u'), KeyModifiers::CONTROL);
        press(&mut page, KeyCode::Up, KeyModifiers::NONE);
        assert_eq!(page.input.value(), "/search needle");
        type_in(&mut page, "\n");
        assert_eq!(page.hint().1, "no earlier message contains needle");
        type_in(&mut page, "/help\n");
        assert!(said.try_recv().is_err());
        type_in(&mut page, "/quit");
        assert!(press(&mut page, KeyCode::Enter, KeyModifiers::NONE));
        assert!(!press(&mut page, KeyCode::Char('d'), KeyModifiers::CONTROL));
        press(&mut page, KeyCode::Char('u'), KeyModifiers::CONTROL);
        assert!(press(&mut page, KeyCode::Char('d'), KeyModifiers::CONTROL));
        assert!(press(&mut page, KeyCode::Char('c'), KeyModifiers::CONTROL));
    }

    #[test]
    fn tab_completes_commands_and_names() {
        let (mut page, _said) = page();
        page.on_news(state(true, [PeerState::Up; 3]));
        let mut typed = |text: &str| {
            press(&mut page, KeyCode::Char('u'), KeyModifiers::CONTROL);
            type_in(&mut page, text);
            press(&mut page, KeyCode::Tab, KeyModifiers::NONE);
            page.input.value().to_owned()
        };
        assert_eq!(typed("/se"), "/search ");
        assert_eq!(typed("/"), "/");
        assert_eq!(typed("hello w"), "hello web");
        assert_eq!(typed("hello web2"), "hello web2 ");
        assert_eq!(typed("nobody"), "nobody");
        press(&mut page, KeyCode::Char('u'), KeyModifiers::CONTROL);
        type_in(&mut page, "web");
        press(&mut page, KeyCode::Tab, KeyModifiers::NONE);
        assert_eq!(page.hint().1, "web1  web2  web3");
    }

    #[test]
    fn full_queue_is_reported() {
        let (mut page, _said) = page();
        type_in(&mut page, "1\n2\n3\n4\n5\n");
        assert_eq!((page.input.value(), page.conversation.pending()), ("5", 4));
        assert!(page.hint().1.starts_with("not sent: too many messages"));
    }

    #[test]
    fn control_characters_are_escaped() {
        let (mut page, _said) = page();
        let hostile = "\u{1b}[2J\u{1b}]0;x\u{7}\u{9b}31m\u{202e}\u{61c}\r\n.";
        page.on_news(delivery(1, hostile, hostile));
        page.on_news(News::Gone(hostile.into()));
        let line = MemberLine {
            name: hostile.into(),
            address: None,
            role: Role::Member,
            state: PeerState::Up,
        };
        let state = State { view: 1, quorum: true, members: vec![line], ..State::default() };
        page.on_news(News::State(state));
        paste(&mut page, hostile);
        let shown = drawn(&mut page, 200, 24).0.concat();
        assert!(shown.contains("\\u{1b}[2J\\u{1b}]0;x\\u{7}\\u{9b}31m\\u{202e}"), "{shown}");
        let harmful = |c: char| c.is_control() || matches!(c, '\u{202e}' | '\u{61c}');
        assert!(!shown.contains(harmful), "{shown:?}");
    }

    #[test]
    fn all_sizes_can_be_drawn() {
        let (mut page, _said) = page();
        page.on_news(delivery(1, "web2", &"long 世界 ".repeat(2000)));
        type_in(&mut page, &"wide 世界 ".repeat(20));
        for (width, height) in [(1, 1), (2, 2), (5, 3), (7, 4), (8, 5), (80, 24), (300, 100)] {
            drawn(&mut page, width, height);
            press(&mut page, KeyCode::PageUp, KeyModifiers::NONE);
            drawn(&mut page, width, height);
            press(&mut page, KeyCode::PageDown, KeyModifiers::NONE);
        }
        assert!(drawn(&mut page, 80, 24).0[23].ends_with('界'));
    }
}
