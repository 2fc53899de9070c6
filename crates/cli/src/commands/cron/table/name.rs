//! The default name of a job, such as `backup.sh-1a2b3c4d`.
//!
//! The name depends on the text of its own line alone. So the checksum has to cover the schedule, because a command can
//! have two of them. It covers no variable, so that a new `PATH` or password leaves each job its history and its pause.
//! It covers a `--lock`, because a job cannot change its lock.
//!
//! All machines see the name. Its readable part is a program or a script, and never one of their arguments.
//!
//! A change of these rules renames the jobs of users. During an upgrade, a line would then run under both names.

use super::command;
use roundelay::{LockName, core::id::hash64};

const PROGRAM_CHARS_MAX: usize = 40;
/// Stands for a program that only the shell can find.
const UNKNOWN_PROGRAM: &str = "job";

/// These commands prepare for the one that does the work.
const PREPARATIONS: [&str; 12] = [
    ".", "[", "[[", "cd", "command", "export", "set", "sleep", "source", "test", "ulimit", "umask",
];
const SHELLS: [&str; 4] = ["bash", "dash", "sh", "zsh"];
/// These programs run the program or script that follows them. Their names may end with a version.
const LAUNCHERS: [&str; 15] = [
    "chronic", "env", "exec", "flock", "ionice", "nice", "node", "nohup", "perl", "php", "python",
    "ruby", "sudo", "time", "timeout",
];
/// The program or script still follows after these options. After any other one, the next word may be a secret.
const HARMLESS_OPTIONS: [&str; 8] = ["-c", "-f", "-l", "-lc", "-m", "-n", "-q", "-u"];
/// Limits the recursion into commands such as `sh -c "sh -c …"`.
const SHELLS_MAX: usize = 2;

/// Returns the name for a schedule, the rest of its line, and its `--lock`.
pub(super) fn derive(schedule: &str, rest: &str, lock: Option<&LockName>) -> LockName {
    let (command, _) = command::split(rest);
    let program = main_program(&command, SHELLS_MAX).unwrap_or_else(|| UNKNOWN_PROGRAM.into());

    // Blanks that align the lines of a file do not count.
    let words: Vec<&str> = rest.split_ascii_whitespace().collect();
    let lock = lock.map_or_default(|lock| format!("\n{lock}"));
    let checksum = hash64(format!("{schedule}\n{}{lock}", words.join(" ")).as_bytes()) >> 32;

    LockName::new(&format!("{program}-{checksum:08x}")).expect("a short and printable name")
}

/// Returns the program of the first command that is no preparation, or else that of the first command.
fn main_program(command: &str, shells_left: usize) -> Option<String> {
    let words: Vec<String> = shlex::Shlex::new(command).collect();
    let ends_command = |word: &String| word.ends_with(';') || word == "&&" || word == "||";

    let is_work = |words: &&[String]| {
        let first = words.iter().find(|word| !is_assignment(word));
        first.is_some_and(|word| !PREPARATIONS.contains(&word.trim_start_matches('(')))
    };
    let work = words.split_inclusive(ends_command).find(is_work);
    program_of(work.unwrap_or(&words), shells_left)
}

/// Follows launchers and shells to the program that they start.
fn program_of(words: &[String], shells_left: usize) -> Option<String> {
    let mut launcher: Option<String> = None;

    for word in words {
        let is_number = word.trim_end_matches(['s', 'm', 'h']).parse::<u32>().is_ok();
        let is_setting = is_number || HARMLESS_OPTIONS.contains(&word.as_str());
        if is_assignment(word) || launcher.is_some() && is_setting {
            continue;
        }

        if launcher.as_deref().is_some_and(|name| SHELLS.contains(&name)) {
            let inner = shells_left.checked_sub(1).and_then(|left| main_program(word, left));
            return inner.or(launcher);
        }

        let Some(name) = file_name(word) else { break };
        let family = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
        if !LAUNCHERS.contains(&family) && !SHELLS.contains(&name.as_str()) {
            return Some(name);
        }
        launcher = Some(name);
    }
    launcher
}

/// Returns whether a word is a whole assignment. In `KEY=$(echo secret)`, the next word still belongs to the value.
fn is_assignment(word: &str) -> bool {
    let is_open =
        |open: char, close: char| word.matches(open).count() > word.matches(close).count();
    let is_whole = !is_open('(', ')') && !is_open('{', '}') && !word.contains('`');

    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_whole && word.split_once('=').is_some_and(|(name, _)| is_name(name))
}

/// Returns the last part of a word that is a path and nothing else.
fn file_name(word: &str) -> Option<String> {
    let path = word.trim_start_matches('(').trim_end_matches([')', ';']);
    let is_path = path.chars().all(|c| c.is_alphanumeric() || "/._-~${}".contains(c));
    if !is_path || path.starts_with('-') {
        return None;
    }

    let name = path.rsplit('/').next()?.replace(['~', '$', '{', '}'], "");
    let name: String =
        name.trim_start_matches(['-', '.']).chars().take(PROGRAM_CHARS_MAX).collect();
    (!name.is_empty()).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(command: &str) -> String {
        derive("@daily", command, None).as_str().rsplit_once('-').unwrap().0.into()
    }

    #[test]
    fn names_never_change() {
        assert_eq!(
            derive("0 2 * * *", "/opt/backup.sh --full", None).as_str(),
            "backup.sh-1ee4a7b3"
        );
        assert_eq!(derive("@daily", "mail ann%hello", None).as_str(), "mail-6eaad883");
    }

    #[test]
    fn name_begins_with_the_program_that_does_the_work() {
        for (command, expected) in [
            ("/usr/local/bin/backup.sh --full >> /var/log/backup 2>&1", "backup.sh"),
            ("\"$APP/bin/send-reports\" || echo stalled", "send-reports"),
            ("cd ${APP} && php8.2 artisan schedule:run", "artisan"),
            (". /etc/profile; LANG=C nice -n 19 python3 -u /opt/report.py", "report.py"),
            ("test -x /usr/sbin/rotate && /usr/sbin/rotate", "rotate"),
            ("(cd /app && ./sweep)", "sweep"),
            ("timeout 30m bash -lc 'cd /app && bundle exec rake'", "bundle"),
            ("sh ~/.cleanup; true", "cleanup"),
            ("$RUN nightly", "RUN"),
            ("/opt/größe", "größe"),
            ("sleep 5", "sleep"),
            ("> /var/log/app", "job"),
            ("'unclosed", "job"),
        ] {
            assert_eq!(program(command), expected, "{command}");
        }
        assert_eq!(program(&"𝒜".repeat(300)).chars().count(), PROGRAM_CHARS_MAX);
    }

    #[test]
    fn name_shows_no_argument() {
        for (command, expected) in [
            ("curl https://example.com/ping/secret", "curl"),
            ("login secret", "login"),
            ("login%secret", "login"),
            ("echo secret | login", "echo"),
            ("PASSWORD=a/secret pg_dump", "pg_dump"),
            ("env PASSWORD='a secret' pg_dump", "pg_dump"),
            ("export PASSWORD=secret; pg_dump", "pg_dump"),
            ("PASSWORD=$(echo secret) pg_dump", "job"),
            ("PASSWORD=`echo secret ` pg_dump", "job"),
            ("PASSWORD=${OLD:-a secret} pg_dump", "job"),
            ("sh -c 'login /secret'", "login"),
            ("sh -s secret%login $1", "sh"),
            ("python3 - secret%import login", "python3"),
            ("python3 -c 'login(\"a/secret\")'", "python3"),
            ("python3 01_login.py secret", "01_login.py"),
        ] {
            assert_eq!(program(command), expected, "{command}");
        }
    }
}
