//! A class of 20 with each classic program: one peer is absent, one is late, one runs the wrong program, and one is
//! killed. The tests read the sentences that the students read.

use crate::harness::{
    Dir, PROGRAM, Process, all_join, assert_contains, end_all, free_ports, is_available, quoted,
    retry,
    terminal::{Terminal, has_terminal, shown},
    wait_until,
};
use regex::Regex;
use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpStream,
    path::Path,
};

const SIZE: usize = 20;
const ABSENT: usize = 7;
const LATE: usize = 12;
const WRONG: usize = 15;
const KILLED: usize = 18;

struct Student {
    process: Process,
    lines: Vec<String>,
}

impl Student {
    /// Returns the first line with this text, which may have been read already.
    fn reads(&mut self, text: &str) -> String {
        loop {
            if let Some(line) = self.lines.iter().find(|line| line.contains(text)) {
                return line.clone();
            }

            // A waiting program repeats its line forever.
            let line = self.process.line();
            let repetitions = self.lines.iter().rev().take_while(|it| **it == line).count();
            assert!(repetitions < 2, "{text:?} is missing in {:#?}", self.lines);
            self.lines.push(line);
        }
    }
}

struct Class {
    students: BTreeMap<usize, Student>,
    mistaken: Process,
    program: &'static str,
    dir: Dir,
}

impl Class {
    /// Starts the punctual peers, and waits until both sides have named the wrong program.
    fn new(program: &'static str, wrong: &str) -> Self {
        let names: [String; SIZE] = std::array::from_fn(|at| format!("p{}", at + 1));
        let (dir, _) = Dir::listing(names.each_ref().map(String::as_str));
        let mistaken = dir.start(&command(wrong, WRONG));

        let mut class = Self { students: BTreeMap::new(), mistaken, program, dir };
        (1..=SIZE).filter(|n| ![ABSENT, LATE, WRONG].contains(n)).for_each(|n| class.start(n));

        class.mistaken.wait_stderr(&format!("{program}, but this peer runs {wrong}"));
        class
            .at(14)
            .process
            .wait_stderr(&format!("p15 runs {wrong}, but this peer runs {program}"));
        class
    }

    fn start(&mut self, n: usize) {
        let process = self.dir.start(&command(self.program, n));
        self.students.insert(n, Student { process, lines: Vec::new() });
    }

    fn at(&mut self, n: usize) -> &mut Student {
        self.students.get_mut(&n).unwrap()
    }

    fn all_read(&mut self, text: &str) -> Vec<String> {
        self.students.values_mut().map(|student| student.reads(text)).collect()
    }

    fn kill(&mut self) {
        self.students.remove(&KILLED).unwrap().process.kill();
    }

    /// Restarts the mistaken peer with the right program. It has printed no message of the class.
    fn correct(&mut self) {
        self.mistaken.stop();
        let printed = self.mistaken.finish().stdout;
        assert!(!printed.contains("hello") && !printed.contains("roundelay."), "{printed}");
        self.start(WRONG);
    }

    /// Kills all peers, and checks their words.
    fn dismiss(self) {
        let foreign = Regex::new(r"\b(node|member|agent|data.dir|roundelay\.|view 6553)").unwrap();
        for mut student in self.students.into_values() {
            student.process.kill();
            let rest = student.process.finish();
            let all = [student.lines.join("\n"), rest.stdout, rest.stderr].join("\n");
            assert_eq!(foreign.find(&all), None, "{all}");
        }
    }
}

fn command(program: &str, n: usize) -> String {
    let next = n % SIZE + 1;
    let flags = match program {
        "tokenring" => format!("--next p{next} --mode rest"),
        "gossip" => format!("--neighbors p{next},p{}", next % SIZE + 1),
        _ => "--no-generate".into(),
    };
    format!("{program} p{n} {flags}")
}

#[test]
fn class_passes_a_token() {
    let mut class = Class::new("tokenring", "gossip");
    class.all_read("waiting for p15 (runs gossip), p7 and p12; or type start without");
    class.at(4).process.say("start without p7,p12,p15");
    class.all_read("the ring is");

    class.at(KILLED).process.say("lock");
    class.at(KILLED).reads("you have the lock (view B");
    class.at(2).process.say("lock");
    class.at(2).reads("you are waiting for the token");
    class.at(2).reads("waiting for p18 to release the lock");

    class.kill();
    class.start(LATE);
    class.correct();
    class.at(2).reads("you have the lock");
    class.at(2).process.say("unlock");
    for n in [LATE, WRONG] {
        class.at(n).process.say("lock\nunlock");
        class.at(n).reads("you have the lock");
    }
    class.dismiss();
}

#[test]
fn calculator_serves_a_second_ring() {
    if !is_available("Python", "python3 -V") {
        return;
    }
    let (dir, _) = Dir::listing(["p1"]);
    let [port] = free_ports();
    dir.write("calculator.py", include_str!("../../../../docs/lecture/calculator.py"));
    let mut server = dir.start_other("python3", &format!("calculator.py serve {port}"));
    server.wait_text("listens");

    let programs = quoted(Path::new(PROGRAM).parent().unwrap());
    let line = format!("calculator.py use {port} 2 --name p1 --next p1");
    for _ in 0..2 {
        let answers = dir.shell(&format!("PATH={programs}:$PATH python3 {line}"));
        assert!(answers.contains("fencing token 2: ") && !answers.contains("refused"), "{answers}");

        let threads = format!("/proc/{}/task", server.id());
        wait_until("the end of the connection", || fs::read_dir(&threads).unwrap().count() == 1);
    }

    // The calculator remembers a fencing token while any peer is connected.
    let ask = |fence: u64| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        writeln!(stream, "{fence} 1 + 1").unwrap();
        let answer = BufReader::new(&stream).lines().next().unwrap().unwrap();
        (stream, answer)
    };
    let (_holder, answer) = ask(2);
    assert_eq!(answer, "2.0");
    assert_eq!(ask(1).1, "refused: fencing token 2 was here before");
}

#[test]
fn class_gossips() {
    let mut class = Class::new("gossip", "multicast");
    class.at(14).reads("waiting for p15 (runs multicast);");
    class.at(6).reads("waiting for p7;");
    class.at(1).process.say("hello");
    class.all_read("): hello");

    class.kill();
    class.start(LATE);
    class.correct();
    class.at(LATE).process.say("sorry");
    class.all_read("): hello");
    class.all_read("): sorry");
    class.at(17).reads("waiting for p18;");
    class.dismiss();
}

#[test]
fn class_chats() {
    let mut class = Class::new("multicast", "tokenring");
    class.all_read("waiting for p15 (runs tokenring), p7 and p12; or type /start without");
    class.at(4).process.say("hello\n/start without p7,p12,p15");
    class.all_read("started without p7, p12 and p15; view B1: 17 peers");
    class.all_read("1  p4: hello   (time 1)");

    class.kill();
    class.start(LATE);
    class.correct();
    class.at(LATE).process.say("sorry");
    class.at(WRONG).process.say("me too");
    for text in ["p4: hello   ", "p12: sorry   ", "p15: me too   "] {
        let lines = class.all_read(text);
        assert!(lines.iter().all(|line| *line == lines[0]), "{lines:#?}");
    }
    class.at(1).reads("p18 is down;");
    class.dismiss();
}

#[test]
fn chat_starts_without_its_first_peer() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    let mut peers = dir.start_nodes(["p2", "p3"], |name| format!("multicast {name} --no-generate"));
    peers[1].wait_peer("p2", "up");
    for (line, error) in [
        ("/start", "/start without p1"),
        ("/start now", "write /start without NAMES"),
        ("/start without p2", "are here"),
        ("/start without p1,p2", "at least 2 of the 3"),
    ] {
        peers[1].say(line);
        peers[1].wait_error(error);
    }

    peers[1].say("/start without p1\nhello");
    all_join(&mut peers);
    let mut first = dir.start_node("multicast p1 --no-generate");
    assert_eq!(first.find_message("hello")["position"], 1);
    first.say("/start without p2");
    first.wait_error("already started");
}

#[test]
fn incomplete_start_does_not_block_two_complete_ones() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3", "p4", "p5"]);
    let mut students = [2, 3, 4]
        .map(|n| Student { process: dir.start(&command("multicast", n)), lines: Vec::new() });
    for student in &mut students {
        student.reads("waiting for p1 and p5;");
    }

    students[0].process.say("/start without p1");
    students[0].process.wait_stderr("the start also lacks p5");
    students[1].process.say("/start without p1,p5");
    students[2].process.say("/start without p1,p5");
    for student in &mut students {
        student.reads("view B1: p2 p3 p4");
    }
}

#[test]
fn gossip_counts_only_texts() {
    let (dir, _) = Dir::listing(["p1", "p2"]);
    let mut first = dir.start("gossip p1 --neighbors p2");
    first.say("a node\n/nodes");
    first.wait_text("p1 (here): a node");
    first.wait_text("1 peer answered");

    let mut late = dir.start_node("gossip p2 --neighbors p1");
    late.find_message("a node");
    let status = retry("the repair", || {
        late.say("/status");
        Some(late.wait_for("status")).filter(|status| status["missing"] == 0)
    });
    assert_eq!(
        ["heard", "repaired", "retained", "retained_bytes"].map(|it| &status[it]),
        [1, 1, 1, 6]
    );
    end_all([&mut late], "TERM");
}

#[test]
fn terminals_show_for_whom_they_wait() {
    if !has_terminal() {
        return;
    }
    let names =
        ["bob.lab.example.internal", "ann.lab.example.internal", "eve.lab.example.internal"];
    let (dir, ports) = Dir::listing(names);
    let line = |at: usize| format!("multicast {} --no-generate --lease 60s", names[at]);

    let mut terminal = Terminal::open(&dir, &line(1));
    terminal.wait_text("waiting for bob and eve\n>");
    let mut bob = dir.start_node(&line(0));
    terminal.wait_text("bob is up\nwaiting for eve; or type /start without NAMES\n>");
    assert_eq!(shown(terminal.parser.screen()).matches("waiting for").count(), 1);

    terminal.press("/start without eve\r");
    terminal.wait_text("started without eve; view B1: bob ann\n>");
    let mut chat = Terminal::open(&dir, &format!("chat --agent 127.0.0.1:{}", ports[1]));
    chat.wait_text("1 offline · 2 online");
    chat.wait_text("○ eve");

    // The second of two peers is no majority, so the message waits until the first continues.
    bob.first("view");
    bob.signal("STOP");
    wait_until("the pause", || dir.read(&format!("/proc/{}/stat", bob.id())).contains(") T "));
    chat.press("hello\r");
    chat.wait_text("↳ │ waits for bob");
    terminal.wait_text("waiting for bob; ");
    let screen = shown(chat.parser.screen());
    assert_contains(&screen, "  …       1 ann │ hello");
    assert_eq!(screen.matches("hello").count(), 1, "{screen}");

    // A new view may give the message a later time.
    bob.signal("CONT");
    chat.wait_text("  1 ✓✓ ");
    terminal.wait_text("    1  ann: hello   (time ");
    let _eve = dir.start_node(&line(2));
    chat.wait_text("→ │ eve joined");
}
