//! All output is written and all work is done, or the exit code says otherwise.

mod run;
mod table;

use crate::harness::{Dir, Group, assert_contains, ms, secs};
use run::{Reader, Run, Stream};
use std::{fs, sync::Mutex, thread, time::Duration};
use table::{BIG, Kind, Row, TOO_SLOW};

/// The number of runs that start at the same time.
const WORKERS: usize = 8;
/// A slow reader pauses this long. A stopped command gives up sooner.
const PAUSE: Duration = secs(2);
/// The pause between two lines of input. It lets a command notice that its reader has exited.
const LINE_GAP: Duration = ms(300);

/// A command that still runs, with its own agents if it has any.
struct Pending<'a> {
    row: &'a Row,
    run: Run,
    _group: Option<Group>,
}

#[test]
fn every_command_has_a_row() {
    let dir = Dir::new();
    dir.run("man --dir pages").ok();
    let pages = fs::read_dir(dir.join("pages")).unwrap().map(|page| page.unwrap().file_name());
    let commands: Vec<String> = pages
        .filter_map(|page| {
            let name = page.to_str()?.strip_prefix("roundelay-")?.strip_suffix(".1")?;
            Some(name.replace('-', " ") + " ")
        })
        .collect();
    assert!(commands.contains(&"sim run ".into()), "{commands:?}");

    let lines = table::rows().into_iter().map(|row| row.line).chain(TOO_SLOW);
    let lines: Vec<String> = lines.map(|line| format!("{line} ")).collect();
    for command in commands {
        assert!(lines.iter().any(|line| line.starts_with(&command)), "{command}needs a row");
    }
}

#[test]
fn every_command_copes_with_every_reader() {
    let shared = Mutex::new(table::shared());
    let rows = table::rows();
    let readers = [Reader::Slow, Reader::Closed, Reader::FullDisk];
    let runs = rows.iter().flat_map(|row| readers.map(|reader| (row, reader)));

    let pending = concurrently(runs, |(row, reader)| start(row, reader, &shared));
    thread::sleep(PAUSE);
    concurrently(pending.into_iter().flatten(), finish);
}

#[test]
fn timeout_spares_the_output_of_finished_work() {
    const LIMIT: Duration = secs(5);
    let group = table::shared();
    let lines =
        ["get big", "send text", "subscribe big --once --raw", "deliveries --from 1 --once"];

    let mut runs = lines.map(|line| {
        let line = format!("{line} --timeout {LIMIT:?}");
        let mut run = Run::start(&group, &line, Stream::Stdout, Reader::Slow);
        run.wait_blocked();
        run
    });
    // This command never finishes its work.
    Run::start(&group, "subscribe big --timeout 7s", Stream::Stdout, Reader::Slow)
        .expect_exit(Some(4));

    let [value, position, raw, messages] = runs.each_mut().map(Run::read_all);
    assert_eq!((value.len(), raw.len()), (BIG, BIG));
    assert_eq!(position, "2\n");
    assert_contains(&messages, "text");
}

#[test]
fn signal_ends_the_wait_for_a_reader() {
    let group = table::shared();
    let rows = [
        ("get big", Stream::Stdout, None),
        ("send text --unknown-exit-code 9", Stream::Stdout, Some(9)),
        ("bench multicast --in-process --nodes 1 --count 10", Stream::Stdout, Some(130)),
        ("get absent", Stream::Stderr, Some(5)),
    ];

    for (line, stream, code) in rows {
        let mut run = Run::start(&group, line, stream, Reader::Slow);
        run.wait_blocked();
        run.signal("TERM");
        run.expect_exit(code);
    }
}

#[test]
fn lock_is_released_before_its_events_are_read() {
    let group = Group::joined(1, "");
    let mut run = Run::start(&group, "lock a --output json -- true", Stream::Stderr, Reader::Slow);
    run.wait_blocked();

    group.ok(0, "lock a -- true");
    thread::sleep(PAUSE);
    assert_contains(&run.read_all(), "released");
}

#[test]
fn work_outlasts_its_reader() {
    let mut group = Group::joined(1, "");
    let start = |line| Run::start(&group, line, Stream::Stdout, Reader::Closed);
    let mut handlers =
        start("deliveries --from 1 --count 2 --output json --exec tee --arg=-a --arg handled");
    let mut sender = start("send");

    for line in ["first\n", "last\n"] {
        sender.say(line);
        group.wait_output(0, "deliveries --from 1 --once", line.trim());
        thread::sleep(LINE_GAP);
    }
    sender.close_input();
    sender.expect_exit(Some(0));
    handlers.expect_exit(Some(0));
    assert_eq!(group.dir.read("handled"), "firstlast");

    let mut holder = group.hold(0, "a");
    let mut drain = start("leave --drain 1m");
    group.wait_output(0, "status", "draining");
    thread::sleep(LINE_GAP);
    drain.expect_running();

    holder.release();
    drain.expect_exit(Some(0));
    group[0].expect_exit(0);
}

/// Starts a command, and checks its end unless it has to keep running.
fn start<'a>(row: &'a Row, reader: Reader, shared: &Mutex<Group>) -> Option<Pending<'a>> {
    let (group, words) = row.prepare.map(|prepare| prepare()).unzip();
    let line = format!("{} {}", row.line, words.unwrap_or_default());
    let mut run =
        Run::start(group.as_ref().unwrap_or(&shared.lock().unwrap()), &line, row.stream, reader);

    for (index, line) in row.input.split_inclusive('\n').enumerate() {
        if index > 0 && reader == Reader::Closed {
            thread::sleep(LINE_GAP);
            run.expect_running();
        }
        run.say(line);
    }
    run.close_input();

    match (reader, row.kind) {
        (Reader::Slow, _) => run.wait_blocked(),
        (Reader::Closed, Kind::Serves) => run.wait_handlers(),
        (Reader::Closed, Kind::NeedsReader) => assert_contains(&run.expect_exit(Some(1)), "error"),
        (Reader::FullDisk, _) if row.stream == Stream::Stdout => {
            assert_contains(&run.expect_exit(Some(1)), "No space left on device");
        }
        _ => assert!(!run.expect_exit(Some(0)).contains("error:"), "{}", run.name),
    }

    let is_running = reader == Reader::Slow || (reader, row.kind) == (Reader::Closed, Kind::Serves);
    is_running.then_some(Pending { row, run, _group: group })
}

/// Checks that a command has waited, and then lets it end.
fn finish(mut pending: Pending<'_>) {
    let Pending { row, run, .. } = &mut pending;
    run.expect_running();

    let code = match row.kind {
        Kind::Ends | Kind::NeedsReader => {
            let output = run.read_all();
            return assert!(output.contains(row.ending), "{}: {output}", run.name);
        }
        Kind::Follows(code) => code,
        Kind::Serves => Some(0),
    };
    run.signal("TERM");
    run.expect_exit(code);
}

fn concurrently<T, R: Send>(
    items: impl Iterator<Item = T> + Send,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let items = Mutex::new(items);
    let next = || items.lock().unwrap().next();

    thread::scope(|scope| {
        let worker = || std::iter::from_fn(next).map(&work).collect::<Vec<_>>();
        let workers = [(); WORKERS].map(|()| scope.spawn(worker));
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    })
}
