use super::*;
use std::fs;

const SAMPLE: &str = "\
# Nächtliche Läufe
SHELL=/bin/bash
GREETING = \"grüß dich \"

# @roundelay --job nightly
0 2 * * * /bin/backup --full
*/5 * * * 1-5 cd /app && ./sweep
@daily /bin/mail ann%hello
";

/// Has the users root and mail. Its programs are in `/bin`, except for `/opt/root` and `/opt/mon`.
struct Fake;

impl Machine for Fake {
    fn has_user(&self, name: &str) -> bool {
        ["root", "mail"].contains(&name)
    }

    fn has_program(&self, name: &str, path: Option<&str>) -> bool {
        name.starts_with("/bin/")
            || ["backup", "date", "mail"].contains(&name)
            || ["root", "mon"].contains(&name) && path == Some("/opt")
    }

    fn has_directory(&self, path: &str) -> bool {
        path == "/srv"
    }
}

fn parse(text: &str) -> Result<Table, Vec<Remark>> {
    Table::parse(Path::new("/srv/crontab"), text, &Fake)
}

fn jobs(text: &str) -> Vec<Job> {
    parse(text).unwrap().jobs.into_iter().map(|(_, job)| job).collect()
}

fn job(text: &str) -> Job {
    let [job]: [Job; 1] = jobs(text).try_into().unwrap();
    job
}

#[track_caller]
fn assert_remark(remarks: &[Remark], line: Option<usize>, words: &str) {
    let is_expected = matches!(remarks, [it] if it.line == line && it.text.contains(words));
    assert!(is_expected, "expected {words:?} in line {line:?}, but got {remarks:?}");
}

#[track_caller]
fn assert_error(text: &str, line: usize, words: &str) {
    assert_remark(&parse(text).unwrap_err(), Some(line), words);
}

#[track_caller]
fn assert_notice(text: &str, line: usize, words: &str) {
    assert_remark(&parse(text).unwrap().notices, Some(line), words);
}

#[test]
fn each_command_is_a_job() {
    let table = parse(SAMPLE).unwrap();
    let shown = |(line, job): &(usize, Job)| format!("{line}|{}|{}", job.schedule, job.command);

    assert_eq!(
        table.jobs.iter().map(shown).collect::<Vec<_>>(),
        [
            "6|0 2 * * *|/bin/backup --full",
            "7|*/5 * * * 1-5|cd /app && ./sweep",
            "8|@daily|/bin/mail ann"
        ]
    );
    assert!(table.notices.is_empty());
}

#[test]
fn line_ends_and_blanks_change_no_job() {
    for text in [
        SAMPLE.replace('\n', "\r\n"),
        SAMPLE.replacen('\n', "\r\n", 5),
        SAMPLE.replace('\n', "\r"),
        SAMPLE.replace('\n', " \n\t"),
        SAMPLE.replace("* ", "*\t  "),
        SAMPLE.trim_end().into(),
    ] {
        assert_eq!(parse(&text).unwrap().jobs, parse(SAMPLE).unwrap().jobs, "{text:?}");
    }
}

#[test]
fn file_is_decoded_or_refused_with_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("crontab");
    let read = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        Table::read(&path)
    };

    let marked = format!("\u{feff}{SAMPLE}");
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [marked.as_bytes(), utf16.as_slice()] {
        assert_eq!(read(bytes).unwrap().jobs, parse(SAMPLE).unwrap().jobs);
    }

    assert_remark(&read(b"\n@daily echo \xe4").unwrap_err(), Some(2), "not UTF-8");
    assert_remark(&read(b"#\0 \0\n\0").unwrap_err(), Some(1), "NUL");
    assert_remark(&Table::read(Path::new("/dev/zero")).unwrap_err(), Some(1), "larger than");
    assert_remark(&Table::read(&dir.path().join("missing")).unwrap_err(), None, "cannot read");
}

#[test]
fn invisible_characters_are_named() {
    assert_error("0\u{a0}2 * * * * date", 1, "U+00A0");
    assert_error("CRON_TZ\u{a0}=UTC", 1, "U+00A0");
    assert_error("\u{1b}[32m@daily date", 1, "U+001B");
    assert_notice("# a\u{a0}b\n@daily date\u{a0}-u", 2, "U+00A0");
}

#[test]
fn variables_have_quotes_and_blanks() {
    for (line, name, value) in [
        ("A=b", "A", "b"),
        ("A \t= b  c ", "A", "b  c"),
        ("A=' b '", "A", " b "),
        ("A=\"it's\"", "A", "it's"),
        ("A=b \"c\" # d", "A", "b \"c\" # d"),
        ("A=$HOME=50%\\n", "A", "$HOME=50%\\n"),
        ("A=", "A", ""),
        ("A=\"\"", "A", ""),
        ("'A B' = c", "A B", "c"),
    ] {
        let variables = job(&format!("{line}\n@daily B=c date")).variables;
        assert_eq!(variables.pairs().collect::<Vec<_>>(), [(name, value)]);
    }

    assert_error("A=\"b", 1, "quotes");
    assert_error("A=\"b\" # c", 1, "quotes");
    assert_error("export A=b c d e f g", 1, "NAME=VALUE");
}

#[test]
fn variables_apply_to_the_lines_below() {
    let text =
        "@daily date\nSHELL=/bin/bash\nCRON_TZ=Asia/Tokyo\n@weekly date\nCRON_TZ=\n@yearly date";
    let jobs = jobs(text);
    let settings: Vec<_> =
        jobs.iter().map(|it| (it.variables.shell(), it.timezone.as_deref())).collect();
    assert_eq!(
        settings,
        [("/bin/sh", None), ("/bin/bash", Some("Asia/Tokyo")), ("/bin/bash", None)]
    );

    assert_error("CRON_TZ=Mars", 1, "not a time zone");
    assert_error("SHELL=", 1, "SHELL is empty");
}

#[test]
fn variables_without_effect_are_named() {
    for name in ["MAILTO", "MAILFROM", "RANDOM_DELAY", "USER", "LOGNAME", "ROUNDELAY_AGENT"] {
        let text = format!("{name}=5\n@daily date");
        assert_notice(&text, 1, name);
        assert_eq!(job(&text).variables.get(name), (name != "LOGNAME").then_some("5"));
    }
    assert_notice("PATH=$PATH:/opt\n@daily date", 1, "expands no variables");
    assert_notice("SHELL=/opt/fish\n@daily date", 1, "not on this machine");
    assert_notice("HOME=/home/ann\n@daily date", 1, "no directory");
    assert_remark(&parse("TZ=UTC\n@daily date").unwrap().notices, None, "set CRON_TZ");

    let harmless = "HOME=/srv\nMAILTO=\"\"\nRANDOM_DELAY=0\nTZ=UTC\nCRON_TZ=UTC\n@daily date";
    assert!(parse(harmless).unwrap().notices.is_empty());
}

#[test]
fn percent_sign_begins_the_input() {
    for (text, command, input) in [
        (r"date +\%F", "date +%F", ""),
        ("mail ann%Hello,%%bye", "mail ann", "Hello,\n\nbye\n"),
        ("mail ann%bye%", "mail ann", "bye\n"),
        ("mail ann%", "mail ann", ""),
        (r"mail ann%5\% a\b \\%c", "mail ann", "5% a\\b \\\\\nc\n"),
        (r"echo \; \\ \\%a", r"echo \; \ \", "a\n"),
        ("date # today", "date # today", ""),
    ] {
        let job = job(&format!("@daily {text}"));
        assert_eq!((job.command.as_str(), job.input.as_str()), (command, input), "{text}");
    }

    assert_notice("@daily backup $(date +%F)", 1, r"write \%");
    assert_notice("@daily date '+at %H'", 1, r"write \%");
    assert_error("@daily %text", 1, "no command");
}

#[test]
fn all_names_of_cron_are_schedules() {
    for name in ["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"] {
        assert_eq!(job(&format!("{name}\tdate")).schedule, name);
    }
    assert_error("@often date", 1, "@daily");
    assert_error("@every 5m date", 1, "\"@every\" is not a schedule");
}

#[test]
fn line_that_never_runs_is_named() {
    for (schedule, words) in [("@reboot", "@reboot"), ("0 5 31 2 *", "no such day")] {
        let text = format!("# @roundelay --job a\n{schedule} date\n@daily date");
        assert_notice(&text, 2, words);
        assert_eq!(job(&text), job("@daily date"));
    }
    assert_remark(&parse("# nothing\n").unwrap().notices, None, "no jobs");
}

#[test]
fn seconds_need_seven_fields() {
    let often = job("*/2 * * * * 1-5 * date -u");
    assert_eq!((often.schedule.as_str(), often.command.as_str()), ("*/2 * * * * 1-5", "date -u"));

    for fields in ["* * * * * *", "0 2 * * * 2030", "0 0 2 * * 1 2030", "0 0 2 * * mon-fri *"] {
        assert_error(&format!("{fields} date"), 1, "seven fields");
    }
}

#[test]
fn command_is_never_taken_for_a_field() {
    for command in ["mon * a", "7z * a", "2030/run * a", "/5 * a"] {
        let job = job(&format!("PATH=/opt\n0 2 * * * {command}"));
        assert_eq!((job.schedule.as_str(), job.command.as_str()), ("0 2 * * *", command));
    }
}

#[test]
fn all_errors_are_reported_with_their_lines() {
    let errors =
        parse("60 * * * * date\n@daily date\n0 2 * * *\n@daily\n@daily -n date").unwrap_err();
    let lines: Vec<usize> = errors.iter().filter_map(|error| error.line).collect();

    assert_eq!(lines, [1, 3, 4, 5]);
    assert!(errors[0].in_file(Path::new("tab")).starts_with("tab:1: \"60\" is not a valid minute"));
}

#[test]
fn user_column_is_refused_by_its_place() {
    let parse_at = |place: &str| Table::parse(Path::new(place), "@daily ann date", &Fake);

    for place in ["/etc/crontab", "/etc/cron.d/app"] {
        assert_remark(&parse_at(place).unwrap_err(), None, "user column");
    }
    assert!(parse_at("/app/etc/crontab").is_ok());
}

#[test]
fn user_column_is_refused_by_its_word() {
    assert_error("0 2 * * * root\tdate", 1, "remove the user column");
    assert_error("@daily root date", 1, "remove the user column");

    for text in ["@daily mail ann", "PATH=/opt\n@daily root -b", "@daily cd /", "@daily ./run"] {
        assert!(parse(text).unwrap().notices.is_empty(), "{text}");
    }
    assert_notice("@daily ann date", 1, "if it is a user column");
    assert_notice("@daily /opt/run", 1, "not an executable file");
}

#[test]
fn file_beyond_a_limit_is_refused() {
    let lines = |count: usize, line: fn(usize) -> String| (0..count).map(line).collect::<String>();

    assert_eq!(jobs(&lines(JOBS_MAX, |at| format!("@daily echo {at}\n"))).len(), JOBS_MAX);
    assert_error(&"wrong\n".repeat(2 * JOBS_MAX), JOBS_MAX + 1, "more than 1000 commands");
    assert_error(&lines(1001, |at| format!("A{at}=b\n")), 1001, "more than 1000 variables");
}

#[test]
fn default_name_depends_on_its_line_alone() {
    let name = job("0 2 * * * backup a").name;

    for text in [
        "0  2\t* * *  backup   a",
        "0 2 * * * backup a\n0 3 * * * backup a\n0 2 * * * backup b",
        "0 3 * * * backup a\n# a comment\n0 2 * * * backup a",
        "PATH=/bin\nCRON_TZ=UTC\n# @roundelay --close\n0 2 * * * backup a",
    ] {
        assert!(jobs(text).iter().any(|job| job.name == name), "{text}");
    }
    for text in [
        "0 3 * * * backup a",
        "0 2 * * * backup b",
        "0 2 * * * backup a%input",
        "# @roundelay --lock disk\n0 2 * * * backup a",
    ] {
        assert_ne!(job(text).name, name, "{text}");
    }
}

#[test]
fn two_lines_cannot_be_one_job() {
    for between in ["", "DATABASE=b", "CRON_TZ=UTC"] {
        assert_error(&format!("@daily backup\n{between}\n@daily backup"), 3, "line 1 already is");
    }
    assert_error(
        "#@roundelay --job a\n@daily date\n#@roundelay --job a\n@daily backup",
        4,
        "line 2",
    );

    assert_eq!(jobs("@daily backup\n# @roundelay --job second\n@daily backup").len(), 2);
}

#[test]
fn comment_gives_options_to_the_next_line_only() {
    let jobs = jobs(
        "CRON_TZ=UTC
         # @roundelay --job 'full backup' --lock disk --close # for the ssh master
         #@roundelay --attempts 2 --timezone=Asia/Tokyo
         @weekly backup
         # @roundelay --job plain
         @daily backup",
    );

    assert_eq!((jobs[0].name.as_str(), jobs[0].lock.as_str()), ("full backup", "disk"));
    assert_eq!(jobs[0].timezone.as_deref(), Some("Asia/Tokyo"));
    assert_eq!(jobs[0].options, ["--attempts=2", "--close"]);

    assert_eq!((jobs[1].name.as_str(), jobs[1].lock.as_str()), ("plain", "plain"));
    assert_eq!(jobs[1].timezone.as_deref(), Some("UTC"));
    assert!(jobs[1].options.is_empty());
}

#[test]
fn ordinary_comments_have_no_options() {
    for comment in [
        "# roundelay: the jobs of the shop",
        "# Roundelay -- nightly jobs",
        "# roundelay cron --check reads this",
        "# roundelay --help explains it",
        "# --attempts would not help here",
        "#@daily date",
        "## @roundelay --job old",
        "# # @roundelay --job old",
    ] {
        assert_eq!(job(&format!("{comment}\n@daily date")), job("@daily date"), "{comment}");
    }
}

#[test]
fn typing_mistake_in_options_is_an_error() {
    for comment in [
        "# @roundlay --job a",
        "# @Roundelay job a",
        "# @roundelay: --job a",
        "# @ roundelay --job a",
        "# roundelay --job a",
        "# ruondelay: --job a",
        "# @roundelay",
    ] {
        assert_error(&format!("{comment}\n@daily date"), 1, "as in \"# @roundelay --job NAME\"");
    }

    assert_error("# @roundelay --jbo a\n@daily date", 1, "the options are");
    assert_error("# @roundelay --job 'a\n@daily date", 1, "quote");
    assert_error("# @roundelay --job a\n# @roundelay --job b\n@daily date", 2, "already has --job");
    assert_error("@daily date # @roundelay --job a", 1, "a line above");
}

#[test]
fn options_without_a_command_are_an_error() {
    for rest in
        ["", "\n", "\n\n@daily date", "\n# @daily backup\n@daily date", "\nA=b\n@daily date"]
    {
        assert_error(&format!("# @roundelay --job a{rest}"), 1, "belong to no command");
    }
}
