//! Decides whether the words after `--` in `roundelay subscribe` are a handler or topics.
//!
//! Both are valid there, and a topic can have any name. A wrong guess would run a program that nobody has asked for, or
//! silently run none. So a line that is likely to mean either is refused. Topics before `--` and a program with arguments
//! after it always mean a handler, even if those words would make good topics, as in `alerts -- test prod`.

use crate::{args::client::Subscribe, commands::program::is_found};
use roundelay_client::api::topic;
use roundelay_program::{Usage, log::print_warning, output::shell_word};
use std::{ffi::OsString, mem::take, path::Path};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Meaning {
    Handler,
    Topics,
    Ambiguous,
}

/// Moves the words after `--` to the topics, unless they are a handler.
pub(super) fn resolve(args: &mut Subscribe) -> Result<(), Usage> {
    if let Some(hint) = args.topic.iter().find_map(|topic| missing_separator(topic.as_str())) {
        print_warning(&hint);
    }

    let command = &args.receive.handle.command;
    let words: Vec<String> = command.iter().map(|word| word.to_string_lossy().into()).collect();
    let Some(first) = words.first() else { return Ok(()) };

    match meaning(args, first) {
        Meaning::Handler => return Ok(()),
        Meaning::Ambiguous => return Err(both_spellings(args, &words)),
        Meaning::Topics => {}
    }

    // Only a topic that begins with a hyphen needs its place after `--`. Any other word may be a misspelt program.
    if !args.topic.is_empty() && !first.starts_with('-') {
        print_warning(&format!("\"{first}\" after -- counts as a topic, and not as a program"));
    }

    for word in take(&mut args.receive.handle.command) {
        let parsed = word.to_str().ok_or_else(|| "a topic must be UTF-8".into()).and_then(topic);
        args.topic.push(parsed.map_err(|why| Usage(format!("\"{}\": {why}", word.display())))?);
    }
    Ok(())
}

/// Returns a hint if a topic looks like a handler that lacks its `--`.
fn missing_separator(topic: &str) -> Option<String> {
    let is_script = topic.starts_with("./") && is_found(Path::new(topic));
    is_script.then(|| {
        format!("\"{topic}\" counts as a topic; to run it as a handler, write -- before it")
    })
}

fn meaning(args: &Subscribe, first: &str) -> Meaning {
    let receive = &args.receive;
    let handle = &receive.handle;
    let has_topics = !args.topic.is_empty();
    let is_relative = first.starts_with("./") || first.starts_with("../");

    if handle.exec.is_some() || receive.raw || receive.save.is_some() {
        // These flags leave no work for a handler, so only its usual spelling raises a doubt.
        return if is_relative { Meaning::Ambiguous } else { Meaning::Topics };
    }
    if handle.has_options() || args.parallel > 1 {
        return Meaning::Handler;
    }

    if is_found(Path::new(first)) {
        // A single name such as `test` or `reboot` makes a good topic, too.
        let is_command = first.contains('/') || handle.command.len() > 1;
        let is_clear = is_relative || (has_topics && is_command);
        return if is_clear { Meaning::Handler } else { Meaning::Ambiguous };
    }

    let is_path = is_relative || (has_topics && first.starts_with(['/', '~']));
    // A script may lack its `./` or its permission, and a program may be missing from `PATH`.
    let is_file = Path::new(first).is_file();
    let is_flag = |word: &OsString| word.as_encoded_bytes().starts_with(b"-");
    let has_flags = has_topics && !first.starts_with('-') && handle.command.iter().any(is_flag);
    if is_path || is_file || has_flags { Meaning::Ambiguous } else { Meaning::Topics }
}

fn both_spellings(args: &Subscribe, words: &[String]) -> Usage {
    let before: Vec<String> = args.topic.iter().map(|it| shell_word(it.as_str())).collect();
    let before = ["roundelay subscribe".into()].into_iter().chain(before).collect::<Vec<_>>();
    let before = before.join(" ");

    let (hyphened, plain): (Vec<_>, Vec<_>) = words.iter().partition(|it| it.starts_with('-'));
    let separator = (!hyphened.is_empty()).then(|| "--".to_owned());
    let topics = plain.into_iter().chain(&separator).chain(hyphened).map(|it| shell_word(it));
    let topics = topics.collect::<Vec<_>>().join(" ");

    let first = &words[0];
    let is_local =
        !first.contains('/') && !is_found(Path::new(first)) && Path::new(first).is_file();
    let program = if is_local { format!("./{first}") } else { first.clone() };
    let arguments = words[1..].iter().map(|word| format!(" --arg {}", shell_word(word)));
    let handler = arguments.fold(shell_word(&program), |line, argument| line + &argument);

    let doubt = if is_found(Path::new(&program)) {
        "can be a topic or a program"
    } else {
        "looks like a program, but is not an executable file"
    };
    Usage(format!(
        "\"{first}\" after -- {doubt}; to run a handler, write `{before} --exec {handler}`; to read topics, write \
         `{before} {topics}`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Command, client::Client, parser};

    /// Returns the topics of a line, and the words of its handler.
    fn resolved(line: &str) -> Result<(String, String), String> {
        let words = ["roundelay", "subscribe"].into_iter().chain(line.split(' '));
        let parsed = parser::parse(&words.map(OsString::from).collect::<Vec<_>>()).unwrap();
        let Command::Client(Client::Subscribe(mut args)) = parsed else { panic!("{line}") };
        resolve(&mut args).map_err(|Usage(reason)| reason)?;

        let topics: Vec<&str> = args.topic.iter().map(roundelay::Topic::as_str).collect();
        let command = args.receive.handle.command.join(" ".as_ref());
        Ok((topics.join(" "), command.into_string().unwrap()))
    }

    #[test]
    fn topics_after_the_separator_stay_topics() {
        for (line, topics) in [
            ("-- deploys alerts", "deploys alerts"),
            ("--exact -- log/*", "log/*"),
            ("-- /sensors/1", "/sensors/1"),
            ("news -- -1 sh", "news -1 sh"),
            ("news -- deploys", "news deploys"),
            ("--raw -- sh", "sh"),
            ("--exec cat --retries 1 -- sh", "sh"),
        ] {
            assert_eq!(resolved(line), Ok((topics.into(), String::new())), "{line}");
        }
    }

    #[test]
    fn script_without_the_separator_stays_a_topic_and_gets_a_hint() {
        let script = format!("./{}bin/sh", "../".repeat(40));
        let line = format!("news {script}");
        assert_eq!(resolved(&line), Ok((line.clone(), String::new())));
        assert!(missing_separator(&script).unwrap().contains("write -- before it"));

        for topic in ["sh", "/bin/sh", "./", "./src", "./Cargo.toml", "./missing.sh"] {
            assert_eq!(missing_separator(topic), None, "{topic}");
        }
    }

    #[test]
    fn command_after_the_separator_is_a_handler() {
        for (line, command) in [
            ("news -- /bin/sh", "/bin/sh"),
            ("news -- sh -c true --once", "sh -c true --once"),
            ("news --retries 1 -- sh", "sh"),
            ("news --parallel 2 -- sh", "sh"),
            ("news --exec-timeout 1s -- sh", "sh"),
        ] {
            assert_eq!(resolved(line), Ok(("news".into(), command.into())), "{line}");
        }
    }

    #[test]
    fn ambiguous_line_is_refused_with_both_spellings() {
        for (line, handler, topics) in [
            ("news -- sh", "news --exec sh`", "news sh`"),
            ("-- sh -c true", "--exec sh --arg -c --arg true`", "sh true -- -c`"),
            ("news -- ./missing.sh", "news --exec ./missing.sh`", "news ./missing.sh`"),
            ("news -- /opt/missing", "news --exec /opt/missing`", "news /opt/missing`"),
            ("log/* --raw -- ./a", "'log/*' --exec ./a`", "'log/*' ./a`"),
        ] {
            let reason = resolved(line).unwrap_err();
            for spelling in [handler, topics] {
                assert!(reason.contains(&format!("`roundelay subscribe {spelling}")), "{reason}");
            }
        }
    }
}
