//! Rewords the advice of an agent for a program.
//!
//! An agent does not know its caller, so it names the flags of the commands. No decision depends on these texts.

/// The phrases for commands, and their replacements.
const PHRASES: [(&str, &str); 8] = [
    (" (--data-dir)", ""),
    (" (`roundelay unlock --break`)", ""),
    ("add --group-key FILE, or use", "use"),
    ("was stopped with `unlock --break`", "was stopped by breaking its lock"),
    (" --now runs it", " `Schedule::Now` runs it"),
    ("a run with --now", "a run with `Schedule::Now`"),
    ("(--max-delay)", "(`max_delay`)"),
    ("too late for --fifo", "too late for `fifo`"),
];

pub(super) fn for_program(text: String) -> String {
    // This command contains the name of the job.
    if let Some((pause, command)) = text.split_once("; `roundelay jobs ")
        && command.ends_with("` ends that")
    {
        return format!("{pause}; `Client::resume` ends that");
    }

    PHRASES.iter().fold(text, |text, (phrase, replacement)| text.replace(phrase, replacement))
}
