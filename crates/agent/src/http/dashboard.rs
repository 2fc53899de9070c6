//! The files of the dashboard. Browsers run them unchanged.

pub mod update;

/// The content type and the text of the file at this path.
pub fn file(path: &str) -> Option<(&'static str, &'static str)> {
    FILES.iter().find(|(name, ..)| *name == path).map(|&(_, kind, text)| (kind, text))
}

const HTML: &str = "text/html; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const IMAGE: &str = "image/svg+xml";

/// The path, content type and text of each file.
const FILES: &[(&str, &str, &str)] = &[
    ("/", HTML, include_str!("dashboard/index.html")),
    ("/style.css", STYLE, include_str!("dashboard/style.css")),
    ("/icon.svg", IMAGE, include_str!("dashboard/icon.svg")),
    ("/main.js", SCRIPT, include_str!("dashboard/main.js")),
    ("/group.js", SCRIPT, include_str!("dashboard/group.js")),
    ("/draw.js", SCRIPT, include_str!("dashboard/draw.js")),
    ("/members.js", SCRIPT, include_str!("dashboard/members.js")),
    ("/overview.js", SCRIPT, include_str!("dashboard/overview.js")),
    ("/facts.js", SCRIPT, include_str!("dashboard/facts.js")),
    ("/cards.js", SCRIPT, include_str!("dashboard/cards.js")),
    ("/findings.js", SCRIPT, include_str!("dashboard/findings.js")),
    ("/machines.js", SCRIPT, include_str!("dashboard/machines.js")),
    ("/locks.js", SCRIPT, include_str!("dashboard/locks.js")),
    ("/jobs.js", SCRIPT, include_str!("dashboard/jobs.js")),
    ("/messages.js", SCRIPT, include_str!("dashboard/messages.js")),
    ("/ring.js", SCRIPT, include_str!("dashboard/ring.js")),
    ("/history.js", SCRIPT, include_str!("dashboard/history.js")),
    ("/order.js", SCRIPT, include_str!("dashboard/order.js")),
    ("/gossip.js", SCRIPT, include_str!("dashboard/gossip.js")),
    ("/trees.js", SCRIPT, include_str!("dashboard/trees.js")),
    ("/chat.js", SCRIPT, include_str!("dashboard/chat.js")),
    ("/composer.js", SCRIPT, include_str!("dashboard/composer.js")),
    ("/colors.js", SCRIPT, include_str!("dashboard/colors.js")),
    ("/presence.js", SCRIPT, include_str!("dashboard/presence.js")),
    ("/spread.js", SCRIPT, include_str!("dashboard/spread.js")),
    ("/events.js", SCRIPT, include_str!("dashboard/events.js")),
    ("/story.js", SCRIPT, include_str!("dashboard/story.js")),
    ("/outbox.js", SCRIPT, include_str!("dashboard/outbox.js")),
    ("/feeds.js", SCRIPT, include_str!("dashboard/feeds.js")),
    ("/source.js", SCRIPT, include_str!("dashboard/source.js")),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_small_and_self_contained() {
        let bytes: usize = FILES.iter().map(|(.., text)| text.len()).sum();
        assert!(bytes <= 200 << 10, "{bytes} bytes");
        for (name, _, text) in FILES {
            // The SVG namespace looks like an address, but is never loaded.
            let text = text.replace("http://www.w3.org/2000/svg", "");
            for foreign in ["http://", "https://", "innerHTML", "eval(", " style=\""] {
                assert!(!text.contains(foreign), "{name} has {foreign}");
            }
        }
    }
}
