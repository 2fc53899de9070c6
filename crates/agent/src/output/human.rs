//! Reports as text for people. Texts from other nodes are escaped.

use super::report::{
    AgentStatus, Check, Clock, Finding, Handled, HolderLine, LockLine, MemberLine, Message,
    MissingLine, PeerLine, PeerState, Queue, Queued, QuorumState, Reach, Report, RingStatus, Role,
    Rumor, RumorStatus, Setting, WaitLine,
};
use super::stray::OtherGroup;
use crate::{
    log,
    text::{align, circle, escape, lasting},
};
use std::iter;

/// The most items of a list that are shown.
const LIST_MAX: usize = 100;
/// The line width of paragraphs.
const WIDTH: usize = 80;

const NO_MAJORITY: &str = "no majority is reachable, so locks and messages wait";

/// Formats a report.
pub fn describe(report: &Report) -> String {
    match report {
        Report::Ready { node, listen } => format!("{} listens on {listen}", escape(node)),
        Report::View { shown, .. } => escape(shown),
        Report::Quorum { state, unheard, force } => quorum(*state, unheard, force),
        Report::Loss { after } => {
            format!("messages after position {after} may be lost: too few members still have them")
        }
        Report::Missed { from, to } => {
            format!("missed messages {from} to {to}: no member stores them any longer")
        }
        Report::Token { hop, from, .. } => format!("token: hop {hop} from {}", escape(from)),
        Report::Acquired { fence, waited_ms, .. } => {
            format!("you have the lock (fence {fence}, waited {})", waited(*waited_ms))
        }
        Report::Released { fence, .. } => format!("you released the lock (fence {fence})"),
        Report::Lost { fence, reason, .. } => {
            format!("you have lost the lock (fence {fence}): {}", escape(reason))
        }
        Report::Rumor(rumor) => describe_rumor(rumor),
        Report::Delivered(message) | Report::DeliveredBytes { message, .. } => {
            describe_message(message)
        }
        Report::Saved { path, .. } => escape(path),
        Report::Handled(handled) => describe_handled(handled),
        Report::Peer { name, state } => format!("{} {}", escape(name), state_words(*state)),
        Report::Error { message } => log::error(message),
        Report::Waiting { names, addresses } => describe_waiting(names, addresses),
        Report::Ring { members, started, next } => describe_ring(members, *started, next),
        Report::RingStatus(status) => ring_status(status),
        Report::RumorStatus(status) => rumor_status(status),
        Report::Peers { peers } => list(peers, "no peers", describe_peer),
        Report::Rumors { rumors } => list(rumors, "no rumors yet", describe_rumor),
        Report::Clock(clock) => describe_clock(clock),
        Report::Queue(queue) => describe_queue(queue),
        Report::History { messages } => list(messages, "no messages yet", describe_message),
        Report::Locks { locks, silent, draining } => describe_locks(locks, silent, draining),
        Report::Jobs { jobs } => super::jobs::table(jobs),
        Report::Skipped { lock, success } => success.skipped(lock),
        Report::Unfinished { lock, run } => run.unfinished(lock),
        Report::Draining(drain) => drain.to_string(),
        Report::Members { view, members } => describe_members(*view, members),
        Report::AgentStatus(status) => agent_status(status),
        Report::Checked(finding) => describe_finding(finding),
        Report::Settings { file, settings } => describe_settings(file.as_deref(), settings),
        Report::Published { sequence, reach } => {
            let reach = reach.as_ref().map(describe_reach).unwrap_or_default();
            format!("published as number {sequence} of this agent{reach}")
        }
        Report::Sent { position } => position.to_string(),
        Report::Progress { seconds, grants, rumors, messages, violations } => format!(
            "{seconds:>4} s: {grants} lock grants, {rumors} rumors delivered to all, {messages} ordered \
             messages, {violations} violations"
        ),
        Report::Violation { what } => format!("VIOLATION: {}", escape(what)),
        Report::Chapter { number, of, title, text } => chapter([*number, *of], title, text),
        Report::Seen { what } => seen(what),
        Report::Summary { nodes, grants, rumors, messages, violations } => format!(
            "{nodes} processes: {grants} lock grants, {rumors} rumors delivered to all, {messages} \
             ordered messages, {violations} violations"
        ),
        Report::Rested { grants, rumors, messages } => {
            format!("done: {grants} grants, {rumors} rumors, {messages} messages")
        }
    }
}

fn chapter([number, of]: [usize; 2], title: &str, text: &str) -> String {
    let text = textwrap::fill(&escape(text), WIDTH);
    format!("\n{number} of {of}: {}\n{text}\n", escape(title))
}

fn seen(what: &str) -> String {
    let hanging = textwrap::Options::new(WIDTH).initial_indent("  ✓ ").subsequent_indent("    ");
    textwrap::fill(&escape(what), hanging)
}

fn quorum(state: QuorumState, unheard: &[String], force: &str) -> String {
    let missing = names(unheard);
    let what = match (state, unheard) {
        (QuorumState::Regained, []) => return "a majority is reachable again".into(),
        // The others may connect in a moment. Without them, a majority of restarted members cannot
        // decide the next view (V5).
        (QuorumState::Regained, _) => {
            return format!(
                "a majority is reachable again, but not {missing}. If locks and messages keep waiting, \
                 start {missing}"
            );
        }
        (QuorumState::Lost, []) => return NO_MAJORITY.into(),
        (QuorumState::Lost, _) => {
            format!("no majority without {missing}, so locks and messages wait")
        }
    };
    if force.is_empty() {
        return format!(
            "{what}. They are running, but refuse the connection: see \"no link to …\" above"
        );
    }
    let condition = "Only if they are switched off for good, or ran without --data-dir";
    format!(
        "{what}. Start them if they are not running. {condition}: `{force} {}`",
        escape(&unheard.join(","))
    )
}

fn waited(ms: f64) -> String {
    match ms {
        ..10.0 => format!("{ms:.1} ms"),
        ..10_000.0 => format!("{ms:.0} ms"),
        _ => format!("{:.1} s", ms / 1000.0),
    }
}

fn state_words(state: PeerState) -> &'static str {
    match state {
        PeerState::Up => "is up",
        PeerState::Down => "is down",
        PeerState::Suspect => "does not respond",
        PeerState::Left => "has left",
    }
}

fn describe_reach(Reach { heard, lacking, missing }: &Reach) -> String {
    if *lacking == 0 {
        return format!("; received by all {heard} nodes");
    }
    let more = lacking.saturating_sub(missing.len() as u64);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("; received by {heard} of {} nodes, not by {}{more}", heard + lacking, names(missing))
}

fn describe_rumor(rumor: &Rumor) -> String {
    let Rumor { origin, hops, topic, text, .. } = rumor;
    let subject = topic.as_ref().map(|topic| format!(" on {}", escape(topic))).unwrap_or_default();
    let (origin, text) = (escape(origin), escape(text));
    match hops {
        0 => format!("{origin} (this node){subject}: {text}"),
        1 => format!("{origin} (1 hop){subject}: {text}"),
        _ => format!("{origin} ({hops} hops){subject}: {text}"),
    }
}

fn describe_message(message: &Message) -> String {
    let Message { position, time, sender, text, .. } = message;
    format!("{position:>5}  {}: {}   (time {time})", escape(sender), escape(text))
}

fn describe_handled(handled: &Handled) -> String {
    let end = match (handled.code, handled.signal) {
        _ if handled.timed_out => "exceeded --exec-timeout and was stopped".into(),
        (Some(code), _) => format!("exited with code {code}"),
        (None, signal) => format!("died of signal {}", signal.unwrap_or_default()),
    };
    let retry = handled.retry_ms.map(|ms| format!("; trying again in {} s", ms / 1000));
    let (subject, ms) = (escape(&handled.subject), handled.took_ms);
    format!("{subject}: the handler {end} after {ms} ms{}", retry.unwrap_or_default())
}

fn describe_waiting(names: &[String], addresses: &[String]) -> String {
    let shown = names.iter().zip(addresses).map(|(name, at)| match at.as_str() {
        "" => escape(name),
        at => format!("{} ({at})", escape(name)),
    });
    format!("waiting for {}…", shown.collect::<Vec<_>>().join(", "))
}

fn describe_queue(queue: &Queue) -> String {
    let queued =
        |it: &Queued| format!("time {}  {}: {}", it.time, escape(&it.sender), escape(&it.text));
    let mut lines = vec![list(&queue.messages, "the queue is empty", queued)];
    if let (Some(name), Some(ms)) = (&queue.waiting_for, queue.waited_ms) {
        let (name, waited) = (escape(name), waited(ms));
        lines.push(format!("the first message has been waiting for {name} for {waited}"));
    }
    if let Some(head) = &queue.head {
        let missing = [("clocks", &head.clocks), ("acknowledgements", &head.receipts)];
        let missing = missing.iter().filter(|(_, of)| !of.is_empty());
        let missing: Vec<String> =
            missing.map(|(what, of)| format!("{what} of {}", names(of))).collect();
        if !missing.is_empty() {
            lines.push(format!("missing for {}: {}", waited(head.waited_ms), missing.join("; ")));
        }
    }
    lines.join("\n")
}

fn describe_peer(peer: &PeerLine) -> String {
    let PeerLine { name, address, state, pushed } = peer;
    let role = match pushed {
        None => "",
        Some(true) => ", receives rumors from this node",
        Some(false) => ", receives only digests from this node",
    };
    format!("{} ({address}) {}{role}", escape(name), state_words(*state))
}

fn describe_ring(members: &[String], started: bool, next: &str) -> String {
    if started {
        return escape(&circle(members));
    }
    format!("not started; nodes: {}; next after this one: {}", names(members), escape(next))
}

fn ring_status(status: &RingStatus) -> String {
    if status.started && status.view.is_none() {
        return "the ring was started, and this node waits to join it".into();
    }
    if !status.started {
        return "the ring has not started; type start at any one node".into();
    }
    let mut lines = vec![match (status.fence, &status.passed_to) {
        (Some(fence), _) => format!("you have the lock (fence {fence})"),
        _ if status.token => format!("this node has the token (hop {})", status.hop),
        (_, Some(name)) => format!("this node passed the token on to {}", escape(name)),
        (_, None) => "this node has not had the token yet".into(),
    }];
    if status.waiting {
        lines.push("you are waiting for the lock".into());
    }
    if !status.wanted_by.is_empty() {
        lines.push(format!("wanted by {}", names(&status.wanted_by)));
    }
    if let Some(name) = &status.waiting_for {
        lines.push(format!("waiting for {} to respond", escape(name)));
    }
    lines.join("\n")
}

fn rumor_status(status: &RumorStatus) -> String {
    let RumorStatus { neighbors, waiting, said, heard, repaired, missing, .. } = status;
    let neighbors = if neighbors.is_empty() { "none".into() } else { names(neighbors) };
    format!(
        "connected neighbors: {neighbors}\n\
         rumors: {said} sent, {waiting} waiting to be sent, {heard} received, {repaired} repaired, {missing} missing\n\
         duplicates received: {}\nstored for other nodes: {} ({} bytes)",
        status.duplicates, status.retained, status.retained_bytes
    )
}

fn describe_locks(locks: &[LockLine], silent: &[String], draining: &[String]) -> String {
    // A terminal shows the end of a long list, so the locks in use come last.
    let is_idle =
        |lock: &&LockLine| lock.holders.is_empty() && lock.fence.is_none() && lock.waiting == 0;
    let mut sorted: Vec<&LockLine> = locks.iter().collect();
    if locks.len() > LIST_MAX {
        sorted.sort_by_key(|lock| !is_idle(lock));
    }
    let mut lines: Vec<String> =
        sorted.into_iter().map(|lock| describe_lock(lock, silent)).collect();
    if lines.is_empty() {
        lines.push("no locks are in use".into());
    }
    let drains = |name: &String| {
        format!("{} is draining: it leaves when its locks are released", escape(name))
    };
    lines.extend(draining.iter().map(drains));
    if !silent.is_empty() {
        let silent = names(silent);
        lines.push(format!(
            "no answer from {silent}; locks held there may be missing from the list"
        ));
    }
    lines.join("\n")
}

fn describe_members(view: u64, members: &[MemberLine]) -> String {
    let view = if view == 0 { "no view yet".into() } else { format!("view {view}") };
    iter::once(view).chain(members.iter().map(describe_member)).collect::<Vec<_>>().join("\n")
}

fn describe_lock(lock: &LockLine, silent: &[String]) -> String {
    let LockLine { lock, at, fence, waiting, wanted_by, shared, permits, holders, lease_ms } = lock;
    let holder = |holder: &HolderLine| {
        let slot = holder.slot.map_or_else(String::new, |slot| format!("permit {slot}, "));
        format!("{} ({slot}fence {}{})", escape(&holder.member), holder.fence, held_for(holder))
    };
    let alone = holders.iter().find(|holder| Some(holder.fence) == *fence);
    let since = alone.map(held_for).unwrap_or_default();
    let holders = holders.iter().map(holder).collect::<Vec<_>>().join(", ");
    let place = match (permits, at, fence) {
        // `--watch` does not count down.
        _ if *lease_ms == Some(0) => "waiting until the lease of a lost member ends".into(),
        _ if let Some(ms) = lease_ms => {
            format!("waiting until the lease of a lost member ends, in at most {}", lasting(*ms))
        }
        _ if *shared => format!("shared by {holders}"),
        (Some(permits), ..) if holders.is_empty() => format!("{permits} permits, none in use"),
        (Some(permits), ..) => format!("{permits} permits, held by {holders}"),
        (None, Some(at), Some(fence)) => format!("held by {} (fence {fence}{since})", escape(at)),
        (None, Some(at), None) if silent.contains(at) => format!("last held by {}", escape(at)),
        (None, Some(at), None) => format!("free, last held by {}", escape(at)),
        (None, None, _) => "free".into(),
    };
    let mut parts = vec![format!("{}: {place}", escape(lock))];
    if *waiting > 0 {
        parts.push(format!("{waiting} waiting"));
    }
    if !wanted_by.is_empty() {
        parts.push(format!("wanted by {}", names(wanted_by)));
    }
    parts.join("; ")
}

fn held_for(holder: &HolderLine) -> String {
    holder.held_ms.map(|ms| format!(", for {}", lasting(ms))).unwrap_or_default()
}

fn describe_member(member: &MemberLine) -> String {
    let MemberLine { name, address, role, state } = member;
    let role = match role {
        Role::Member => "member",
        Role::Observer => "observer",
        Role::Outside => "not a member",
    };
    let address = address.as_ref().map_or_else(String::new, |at| format!(", at {}", escape(at)));
    format!("{} {}, {role}{address}", escape(name), state_words(*state))
}

fn agent_status(status: &AgentStatus) -> String {
    let AgentStatus { view, position, waiting_for, .. } = status;
    let [node, listen, version] =
        [&status.node, &status.listen, &status.version].map(|it| escape(it));
    let mut lines = vec![format!("{node} at {listen}, version {version}")];
    lines.push(match (view, &status.through) {
        (Some(view), None) => format!("member of the group: view {view}, position {position}"),
        (Some(view), Some(member)) => {
            format!("observer through {}: view {view}, position {position}", escape(member))
        }
        (None, _) => "not in a group at the moment".into(),
    });
    lines.extend(status.stray_problem());
    lines.extend(status.strays.iter().map(OtherGroup::calls));
    lines.extend(status.draining.as_ref().map(ToString::to_string));
    let (unheard, gone): (Vec<_>, Vec<_>) = status.missing.iter().partition(|it| it.member);
    if !unheard.is_empty() {
        let effect = match (status.quorum, status.changing) {
            (true, false) => "the others are a majority and continue",
            (true, true) => {
                "locks and messages wait until the group has removed them. If this lasts, run `roundelay doctor`"
            }
            (false, _) => "there is no majority without them, so locks and messages wait",
        };
        lines.push(format!("unreachable: {}; {effect}", describe_missing(&unheard)));
    } else if !status.quorum && view.is_some() {
        lines.push(NO_MAJORITY.into());
    }
    if !gone.is_empty() {
        lines.push(format!("down: {}; the group continues without them", describe_missing(&gone)));
    }
    if let Some(WaitLine { member, waited_ms }) = &status.order_wait {
        let waited = waited_ms.map(|ms| format!(", {ms} ms")).unwrap_or_default();
        lines.push(format!("message delivery is waiting for {}{waited}", escape(member)));
    }
    if !waiting_for.is_empty() {
        lines.push(format!("the group starts once these have joined: {}", names(waiting_for)));
    }
    lines.join("\n")
}

fn describe_missing(missing: &[&MissingLine]) -> String {
    let describe = |MissingLine { name, silent_ms, .. }: &&MissingLine| {
        let silent = silent_ms.map(|ms| format!(" (for {})", lasting(ms)));
        escape(name) + &silent.unwrap_or_default()
    };
    missing.iter().map(describe).collect::<Vec<_>>().join(", ")
}

fn describe_finding(finding: &Finding) -> String {
    let Finding { check, of, ok, text } = finding;
    let subject = match check {
        Check::Group | Check::Member => escape(of),
        Check::Versions => "versions".into(),
        Check::Clocks => "clocks".into(),
        Check::Certificate => "certificate".into(),
        Check::Disk => "disk".into(),
    };
    format!("{}  {subject}: {}", if *ok { "ok   " } else { "WRONG" }, escape(text))
}

fn describe_settings(file: Option<&str>, settings: &[Setting]) -> String {
    let row = |Setting { name, value, origin }: &Setting| {
        let origin = origin.as_deref().unwrap_or(if value.is_some() { "default" } else { "" });
        [name.clone(), escape(value.as_deref().unwrap_or("-")), escape(origin)]
    };
    let rows: Vec<_> = settings.iter().map(row).collect();
    format!("{}\n{}", escape(file.unwrap_or("no roundelay.toml found")), align(&rows))
}

fn names(names: &[String]) -> String {
    escape(&names.join(", "))
}

fn describe_clock(clock: &Clock) -> String {
    let Clock { time, position, members } = clock;
    let heard: Vec<String> =
        members.iter().map(|member| format!("{} {}", escape(&member.name), member.time)).collect();
    format!("Lamport time {time}, position {position}; clocks of the others: {}", heard.join(", "))
}

/// Formats the last items of a list, one per line.
fn list<T>(items: &[T], none: &str, describe: impl Fn(&T) -> String) -> String {
    if items.is_empty() {
        return none.into();
    }
    let left_out = items.len().saturating_sub(LIST_MAX);
    let earlier = (left_out > 0).then(|| format!("… {left_out} earlier"));
    earlier.into_iter().chain(items[left_out..].iter().map(describe)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::report::HeadWait;

    #[test]
    fn reports_are_sentences() {
        let waiting =
            Report::Waiting { names: vec!["p3".into()], addresses: vec!["127.0.0.1:7003".into()] };
        assert_eq!(describe(&waiting), "waiting for p3 (127.0.0.1:7003)…");
        let acquired = Report::Acquired { lock: "default".into(), fence: 4, waited_ms: 12.3 };
        assert_eq!(describe(&acquired), "you have the lock (fence 4, waited 12 ms)");
        let lost = Report::Lost { lock: "default".into(), fence: 4, reason: "why".into() };
        assert_eq!(describe(&lost), "you have lost the lock (fence 4): why");
        let unheard = vec!["p2".into(), "p3".into()];
        let quorum = Report::Quorum { state: QuorumState::Lost, unheard, force: "/force" };
        assert!(describe(&quorum).starts_with("no majority without p2, p3, so "));
        assert!(describe(&quorum).ends_with(
            "Only if they are switched off for good, or ran without --data-dir: `/force p2,p3`"
        ));
        let token = Report::Token { view: 1, hop: 17, from: "p1".into() };
        assert_eq!(describe(&token), "token: hop 17 from p1");
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let (clocks, receipts) = (names(&["p4"]), names(&["p3", "p4"]));
        let head = Some(HeadWait { waited_ms: 400.0, clocks, receipts });
        let (waiting_for, waited_ms) = (Some("p4".into()), Some(320.0));
        let queue = Queue { waiting_for, waited_ms, head, messages: Vec::new() };
        assert_eq!(
            describe(&Report::Queue(queue)),
            "the queue is empty\nthe first message has been waiting for p4 for 320 ms\n\
             missing for 400 ms: clocks of p4; acknowledgements of p3, p4"
        );
    }

    #[test]
    fn regained_quorum_names_missing_members() {
        let regained = |unheard: &[String]| quorum(QuorumState::Regained, unheard, "force");
        assert_eq!(regained(&[]), "a majority is reachable again");
        assert!(regained(&["p3".into()]).ends_with("keep waiting, start p3"));
    }

    #[test]
    fn remote_texts_are_escaped() {
        let text = "\x1b]0;gotcha\x07".to_owned();
        let (origin, topic) = ("p\u{9b}".into(), Some("a\u{202e}b".into()));
        let rumor = Rumor { origin, sequence: 1, hops: 2, topic, text: text.clone(), base64: None };
        let message = Message { position: 1, time: 1, sender: "a\x1b".into(), sequence: 1, text };
        for report in [
            Report::Rumor(rumor.clone()),
            Report::Rumors { rumors: vec![rumor] },
            Report::Delivered(message.clone()),
            Report::History { messages: vec![message] },
            Report::Peer { name: "\x1b".into(), state: PeerState::Up },
            Report::Error { message: "\x1b".into() },
        ] {
            let shown = describe(&report);
            assert!(!shown.chars().any(char::is_control), "{shown:?}");
        }
    }

    #[test]
    fn long_lists_show_their_end() {
        let (origin, text) = ("a".into(), "x".into());
        let rumor = Rumor { origin, sequence: 1, hops: 1, topic: None, text, base64: None };
        let shown = describe(&Report::Rumors { rumors: vec![rumor; 150] });
        assert!(shown.starts_with("… 50 earlier\n"));
        assert_eq!(shown.lines().count(), 101);
    }
}
