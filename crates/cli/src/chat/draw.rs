//! Draws a chat.

use super::{page::Page, presence::Standing};
use crate::screen::{
    line::{fit, title},
    sanitize,
};
use ratatui::{
    Frame,
    layout::{
        Constraint::{Fill, Length},
        Layout, Rect,
    },
    style::Stylize as _,
    text::Line,
    widgets::Paragraph,
};
use tui_input::Input;

const PROMPT: &str = "> ";
/// The list of participants must leave the texts this width.
const TEXT_WIDTH_MIN: usize = 32;
/// This many characters are drawn on each side of the cursor, which is more than a row has.
const INPUT_CHARS_MAX: usize = 2000;

pub(super) fn draw(page: &mut Page, frame: &mut Frame<'_>) {
    // A low terminal shows the input first, then the hint, then the title.
    let [rest, input] = Layout::vertical([Fill(1), Length(1)]).areas(frame.area());
    let [rest, hint] = Layout::vertical([Fill(1), Length(1)]).areas(rest);
    let [top, rest] = Layout::vertical([Length(1), Fill(1)]).areas(rest);

    let list = participants(page, rest.height.into());
    let list_width = list_width(page, &list, rest.width.into());
    let [conversation, side] = Layout::horizontal([Fill(1), Length(list_width)]).areas(rest);

    frame.render_widget(title(&page.title(list_width == 0), top.width.into()), top);
    frame.render_widget(Paragraph::new(list), side);
    draw_conversation(page, frame, conversation);
    frame.render_widget(hint_line(page, hint.width.into()), hint);
    draw_input(&shown_input(&page.input), frame, input);
}

/// One row for each participant, as far as they fit.
fn participants(page: &Page, height: usize) -> Vec<Line<'static>> {
    let row = |(name, standing): &(&str, Standing)| {
        let name = page.conversation.columns.name(name);
        Line::from(match standing {
            Standing::Online => vec!["  ● ".green(), name],
            Standing::Silent => vec!["  ◌ ".yellow(), name],
            Standing::Outside | Standing::Offline | Standing::Left => {
                vec!["  ○ ".dim(), name.not_bold().dim()]
            }
        })
    };

    let all = page.conversation.presence.sorted();
    let shown = if all.len() > height { height.saturating_sub(1) } else { all.len() };
    let more = (shown < all.len()).then(|| Line::from(format!("  +{}", all.len() - shown)).dim());
    all[..shown].iter().map(row).chain(more).collect()
}

/// The width of the list of participants, or 0 if the title names them instead.
fn list_width(page: &Page, list: &[Line<'_>], width: usize) -> u16 {
    let needed = list.iter().map(Line::width).max().unwrap_or(0);
    let fits = page.conversation.columns.width() + TEXT_WIDTH_MIN + needed <= width;
    if fits && page.disconnected.is_none() { needed as u16 } else { 0 }
}

fn draw_conversation(page: &mut Page, frame: &mut Frame<'_>, area: Rect) {
    let [heading, area] = Layout::vertical([Length((area.height > 2).into()), Fill(1)]).areas(area);
    frame.render_widget(page.conversation.columns.heading(), heading);

    let width = usize::from(area.width);
    let height = usize::from(area.height);

    page.size = (width, height);
    frame.render_widget(Paragraph::new(page.conversation.visible(width, height)), area);
}

fn hint_line(page: &Page, width: usize) -> Line<'static> {
    let (is_important, text) = page.hint();
    let line = Line::from(fit(&text, width));
    if is_important { line.bold() } else { line.dim() }
}

/// A copy of the input for drawing, with the cursor at the same place in the text.
fn shown_input(input: &Input) -> Input {
    let part = |start, count| -> String { input.value().chars().skip(start).take(count).collect() };
    let start = input.cursor().saturating_sub(INPUT_CHARS_MAX);
    let before = sanitize(&part(start, input.cursor() - start));
    let after = sanitize(&part(input.cursor(), INPUT_CHARS_MAX));

    let cursor = before.chars().count();
    Input::new(before + &after).with_cursor(cursor)
}

fn draw_input(input: &Input, frame: &mut Frame<'_>, area: Rect) {
    let [prompt, typed] = Layout::horizontal([Length(PROMPT.len() as u16), Fill(1)]).areas(area);
    frame.render_widget(Line::from(PROMPT), prompt);

    // A long input scrolls sideways, so that the cursor stays visible.
    let scroll = input.visual_scroll(typed.width.saturating_sub(1).into());
    frame.render_widget(Paragraph::new(input.value()).scroll((0, scroll as u16)), typed);

    let column = input.visual_cursor().saturating_sub(scroll) as u16;
    frame.set_cursor_position((typed.x + column, typed.y));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        chat::{
            connection::{State, Update},
            conversation::tests::message,
        },
        report::{MemberLine, Role},
        screen,
    };
    use crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};
    use roundelay_client::api::v1;
    use roundelay_program::output::PeerState;
    use tokio::sync::mpsc::{Receiver, channel};

    fn page() -> (Page, Receiver<String>) {
        let (texts, sent) = channel(4);
        let mut page = Page::new(texts);
        page.on_update(Update::Connected { node: "web1".into(), position: 0 });
        (page, sent)
    }

    /// Presses a key. Returns true if that ends the chat.
    fn press(page: &mut Page, code: KeyCode) -> bool {
        page.on_event(Event::Key(code.into())).is_break()
    }

    fn ctrl(page: &mut Page, c: char) -> bool {
        page.on_event(Event::Key(KeyEvent::new(KeyCode::Char(c), KeyModifiers::CONTROL))).is_break()
    }

    fn type_in(page: &mut Page, text: &str) {
        for c in text.chars() {
            let code = if c == '\n' { KeyCode::Enter } else { KeyCode::Char(c) };
            assert!(!press(page, code), "{text:?} leaves");
        }
    }

    fn paste(page: &mut Page, text: &str) {
        assert!(page.on_event(Event::Paste(text.into())).is_continue());
    }

    fn drawn(page: &mut Page, width: u16, height: u16) -> Vec<String> {
        screen::drawn(width, height, |frame| draw(page, frame)).0
    }

    fn member((name, state): (&str, PeerState)) -> MemberLine {
        MemberLine::member(name, state)
    }

    fn state(quorum: bool, states: [PeerState; 3]) -> Update {
        let members = ["web1", "web2", "web3"].into_iter().zip(states).map(member).collect();
        Update::State(State { view: 1, quorum, members, ..State::default() })
    }

    #[test]
    fn messages_and_input_are_drawn() {
        let (mut page, mut sent) = page();
        page.on_update(state(true, [PeerState::Up; 3]));
        page.on_update(Update::Delivered(message(1, "web2", "hello")));
        type_in(&mut page, "hi\n");
        assert_eq!(sent.try_recv().unwrap(), "hi");
        type_in(&mut page, "mroe");
        for key in [KeyCode::Left, KeyCode::Backspace, KeyCode::Left] {
            press(&mut page, key);
        }
        type_in(&mut page, "o");

        let (rows, cursor) = screen::drawn(80, 24, |frame| draw(&mut page, frame));
        assert_eq!(rows[0], "web1 · 3 online");
        assert_eq!(rows[1], format!("{:74}● web1", "  # Lamport"));
        assert!(rows[2].starts_with("── you joined here ──"));
        assert_eq!(rows[3], format!("{:74}● web3", "  1       1 web2 │ hello"));
        assert_eq!(rows[4], "  …         web1 │ hi");
        assert_eq!((rows[23].as_str(), cursor), ("> more", 4));
    }

    #[test]
    fn arrivals_and_departures_are_shown() {
        use PeerState::{Down, Left, Suspect, Up};
        let (mut page, _sent) = page();
        for states in [[Up, Up, Down], [Up, Suspect, Up], [Up, Up, Up], [Up, Left, Down]] {
            page.on_update(state(true, states));
        }

        let rows = drawn(&mut page, 56, 24);
        let rows: Vec<&str> = rows[3..7].iter().map(|row| row.trim()).collect();
        assert_eq!(rows, ["→ │ web3 joined", "← │ web2 left", "← │ web3 went offline", ""]);
    }

    #[test]
    fn removal_and_return_are_shown() {
        use PeerState::{Down, Suspect, Up};
        let (mut page, _sent) = page();
        let mut show = |own, role, state| {
            let own = MemberLine { role: own, ..member(("web1", Up)) };
            let members = vec![own, MemberLine { role, ..member(("web2", state)) }];
            page.on_update(Update::State(State { members, ..State::default() }));
            drawn(&mut page, 56, 24)
        };

        show(Role::Member, Role::Member, Suspect);
        // The agent itself is outside for a moment.
        show(Role::Outside, Role::Outside, Suspect);
        let rows = show(Role::Member, Role::Outside, Suspect);
        assert_eq!(rows[0], "web1 · 1 not in the group: web2 · 1 online: web1");
        assert_eq!(show(Role::Member, Role::Outside, Up)[4], "");
        show(Role::Member, Role::Member, Up);
        show(Role::Member, Role::Member, Down);

        let rows = show(Role::Member, Role::Outside, Down);
        let rows: Vec<&str> = rows[3..8].iter().map(|row| row.trim()).collect();
        let removed = "← │ web2 was removed from the group";
        assert_eq!(rows, [removed, "→ │ web2 is back", "← │ web2 went offline", removed, ""]);
    }

    #[test]
    fn overlong_text_is_refused_whole() {
        let (mut page, mut sent) = page();
        let longest = "ä".repeat(8 << 10);
        paste(&mut page, &longest);
        type_in(&mut page, "!\n");
        assert!(page.hint().1.starts_with("not sent: a line can have at most 16 KiB"));
        assert!(drawn(&mut page, 80, 24)[23].ends_with("ää!"));

        paste(&mut page, &format!("short\n{longest}!"));
        type_in(&mut page, "y");
        assert!(sent.try_recv().is_err());

        press(&mut page, KeyCode::Backspace);
        press(&mut page, KeyCode::Enter);
        assert_eq!(sent.try_recv().unwrap(), longest);
    }

    #[test]
    fn waiting_text_is_marked_as_cut_and_explained_once() {
        let (mut page, _sent) = page();
        let messages = vec![v1::Message { payload: "x".repeat(256).into(), ..<_>::default() }];
        let wait = v1::OrderWait { messages, members: vec!["web2".into()], ..<_>::default() };
        let members = vec![member(("web2", PeerState::Suspect))];
        let state = State { view: 1, quorum: true, members, ..State::default() };
        page.on_update(Update::State(State { order_wait: Some(wait), ..state }));

        let rows = drawn(&mut page, 300, 24);
        assert!(rows[3].ends_with("xx…"));
        assert_eq!(rows.concat().matches("for web2").count(), 1);
    }

    #[test]
    fn delays_are_explained() {
        let (mut page, _sent) = page();
        let hint = |page: &mut Page| drawn(page, 80, 24)[22].clone();
        page.on_update(state(true, [PeerState::Up, PeerState::Suspect, PeerState::Up]));
        assert_eq!(hint(&mut page), "delivery is waiting for web2");
        page.on_update(state(false, [PeerState::Up, PeerState::Down, PeerState::Down]));
        assert_eq!(hint(&mut page), "no majority: messages wait until more members are back");
        assert_eq!(drawn(&mut page, 56, 24)[0], "web1 · 2 offline: web2, web3 · 1 online: web1");
        page.on_update(Update::Disconnected("it has ended".into()));
        assert_eq!(hint(&mut page), "reconnecting: it has ended");
        assert_eq!(drawn(&mut page, 80, 24)[0], "web1");
        page.on_update(Update::Connected { node: "web1".into(), position: 0 });
        page.on_update(state(true, [PeerState::Up; 3]));
        assert!(hint(&mut page).starts_with("/help"));
    }

    #[test]
    fn pasted_lines_need_confirmation() {
        let (mut page, mut sent) = page();
        paste(&mut page, "one\u{1b} line\t.\n");
        assert_eq!(page.input.value(), "one\u{1b} line\t.");
        assert_eq!(drawn(&mut page, 80, 24)[23], r"> one\u{1b} line\t.");
        ctrl(&mut page, 'w');
        type_in(&mut page, "-");
        ctrl(&mut page, 'y');
        assert_eq!(page.input.value(), "one\u{1b} -line\t.");
        ctrl(&mut page, 'u');
        for (answer, first) in [("xn", None), ("\ny", Some("a"))] {
            paste(&mut page, "a\r\n\r\n/quit\r");
            let hint = drawn(&mut page, 80, 24)[22].clone();
            assert_eq!(hint, "send 2 lines as 2 messages (a…)? y or n");
            assert!(sent.try_recv().is_err());
            type_in(&mut page, answer);
            assert_eq!(sent.try_recv().ok().as_deref(), first);
        }
        assert_eq!(sent.try_recv().unwrap(), "/quit");
        assert_eq!(page.input.value(), "");
        // Pasted lines are accepted or discarded together.
        paste(&mut page, &"x\n".repeat(5));
        type_in(&mut page, "y");
        assert!(sent.try_recv().is_err() && page.hint().1.starts_with("not sent: too many lines"));
    }

    #[test]
    fn commands_are_not_sent() {
        let (mut page, mut sent) = page();
        page.on_update(Update::Delivered(message(1, "web2", "a needle")));
        type_in(&mut page, "/search needle\n/serach x\n");
        assert!(page.hint().1.starts_with("unknown command \"/serach\"; put /send before it"));
        ctrl(&mut page, 'u');
        press(&mut page, KeyCode::Up);
        assert_eq!(page.input.value(), "/search needle");
        type_in(&mut page, "\n");
        assert_eq!(page.hint().1, "no earlier message contains needle");
        type_in(&mut page, "/help\n /search secret\n");
        assert!(sent.try_recv().is_err());
        type_in(&mut page, "/send /etc/hosts\n");
        assert_eq!(sent.try_recv().unwrap(), "/etc/hosts");
        type_in(&mut page, "/quit");
        assert!(press(&mut page, KeyCode::Enter));
        assert!(!ctrl(&mut page, 'd'));
        ctrl(&mut page, 'u');
        assert!(ctrl(&mut page, 'd'));
        assert!(ctrl(&mut page, 'c'));
    }

    #[test]
    fn tab_completes_commands_and_names() {
        let (mut page, _sent) = page();
        page.on_update(state(true, [PeerState::Up; 3]));
        let mut typed = |text: &str| {
            ctrl(&mut page, 'u');
            type_in(&mut page, text);
            press(&mut page, KeyCode::Tab);
            page.input.value().to_owned()
        };
        assert_eq!(typed("/sea"), "/search ");
        assert_eq!(typed("/"), "/");
        assert_eq!(typed("hello w"), "hello web");
        assert_eq!(typed("hello web2"), "hello web2 ");
        assert_eq!(typed("nobody"), "nobody");
        assert_eq!(typed("web"), "web");
        assert_eq!(page.hint().1, "web1  web2  web3");
    }

    #[test]
    fn completed_name_keeps_its_emoji_selector() {
        let (mut page, _sent) = page();
        let members = vec![member(("web❤\u{fe0f}", PeerState::Up))];
        page.on_update(Update::State(State { members, ..State::default() }));

        type_in(&mut page, "w");
        press(&mut page, KeyCode::Tab);
        assert_eq!(page.input.value(), "web❤\u{fe0f} ");
    }

    #[test]
    fn full_queue_is_reported() {
        let (mut page, _sent) = page();
        type_in(&mut page, "1\n2\n3\n4\n5\n");
        assert_eq!((page.input.value(), page.conversation.pending()), ("5", 4));
        assert!(page.hint().1.starts_with("not sent: too many messages"));
    }

    #[test]
    fn control_characters_are_escaped() {
        let (mut page, _sent) = page();
        let hostile = "\u{1b}[2J\u{1b}]0;x\u{7}\u{9b}31m\u{202e}\u{61c}\r\n.";
        page.on_update(Update::Delivered(message(1, hostile, hostile)));
        page.on_update(Update::Disconnected(hostile.into()));
        let members = vec![member((hostile, PeerState::Up))];
        page.on_update(Update::State(State { view: 1, quorum: true, members, ..State::default() }));
        paste(&mut page, hostile);
        let shown = drawn(&mut page, 200, 24).concat();
        assert!(shown.contains("\\u{1b}[2J\\u{1b}]0;x\\u{7}\\u{9b}31m\\u{202e}"), "{shown}");
        let harmful = |c: char| c.is_control() || matches!(c, '\u{202e}' | '\u{61c}');
        assert!(!shown.contains(harmful), "{shown:?}");
    }

    #[test]
    fn emoji_selector_is_sent_but_not_drawn() {
        let (mut page, mut sent) = page();
        let text = "I ❤\u{fe0f} you";
        type_in(&mut page, text);
        press(&mut page, KeyCode::Left);

        let (rows, cursor) = screen::drawn(80, 24, |frame| draw(&mut page, frame));
        assert_eq!((rows[23].as_str(), cursor), ("> I ❤ you", 8));

        press(&mut page, KeyCode::Enter);
        assert_eq!(sent.try_recv().unwrap(), text);

        page.on_update(Update::Delivered(message(1, "web2", text)));
        assert_eq!(
            drawn(&mut page, 80, 24)[3..5],
            ["  1       1 web2 │ I ❤ you", "  …         web1 │ I ❤ you"]
        );

        type_in(&mut page, "/search ❤\u{fe0f}\n");
        assert!(page.hint().1.starts_with("found at 1"));
    }

    #[test]
    fn all_sizes_can_be_drawn() {
        let (mut page, _sent) = page();
        page.on_update(Update::Delivered(message(1, "web2", &"long 世界 ".repeat(2000))));
        type_in(&mut page, &"wide 世界 ".repeat(20));

        let empty = [(0, 0), (80, 0), (1, 0), (0, 24)];
        let usable = [(1, 1), (2, 2), (5, 3), (7, 4), (8, 5), (80, 24), (300, 100)];
        for (width, height) in empty.into_iter().chain(usable) {
            assert_eq!(drawn(&mut page, width, height).len(), usize::from(height));
            press(&mut page, KeyCode::PageUp);
            drawn(&mut page, width, height);
            press(&mut page, KeyCode::PageDown);
        }
        assert!(drawn(&mut page, 80, 24)[23].ends_with('界'));
    }

    #[test]
    fn low_terminal_keeps_the_input() {
        let (mut page, _sent) = page();
        type_in(&mut page, "hi");

        let hint = "/help lists commands and keys";
        assert_eq!(drawn(&mut page, 40, 1), ["> hi"]);
        assert_eq!(drawn(&mut page, 40, 2), [hint, "> hi"]);
        assert_eq!(drawn(&mut page, 40, 3), ["web1", hint, "> hi"]);
    }

    #[test]
    fn long_title_is_marked_as_cut() {
        let (mut page, _sent) = page();
        page.on_update(state(true, [PeerState::Up; 3]));
        assert_eq!(drawn(&mut page, 20, 24)[0], "web1 · 3 online: we…");
    }
}
