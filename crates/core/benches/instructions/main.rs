//! Counts the instructions of the core's common operations, and compares them with recorded counts.
//!
//! A group of nodes works in this process. The inputs of one node are recorded, and repeated at a
//! copy of it under valgrind. Without clock and randomness, the counts depend only on the code, the
//! compiler and the allocator, and not on how busy the machine is.
//!
//! ```text
//! make instructions                            compares: a count may differ by two per cent
//! UPDATE_INSTRUCTIONS=1 make instructions      records the counts
//! ```

#![expect(clippy::print_stdout, reason = "it prints a table")]

mod network;
mod paths;

use paths::{PATHS, Path};
use roundelay_core::{
    protocol::{Context, EffectOf, Protocol as _, Rng},
    stack::Stack,
};
use std::{
    collections::BTreeMap,
    env, fs,
    hint::black_box,
    process::{Command, ExitCode},
};

/// The recorded counts.
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/instructions.txt");

/// How much a count may differ, in thousandths.
const TOLERANCE: u64 = 20;

fn main() -> ExitCode {
    let mut args = env::args().skip(1);
    if args.next().as_deref() == Some("--count") {
        let name = args.next().expect("--count is followed by a path");
        let path = PATHS.iter().find(|path| path.name == name).expect("the path exists");
        execute(path);
        return ExitCode::SUCCESS;
    }

    let counted: Vec<(&str, u64)> = PATHS.iter().map(|path| (path.name, count(path))).collect();
    if env::var_os("UPDATE_INSTRUCTIONS").is_some() {
        fs::write(FILE, render(&counted)).expect("the file is writable");
    }

    compare(&counted)
}

/// Prints the table. Fails if a count differs by too much and the compiler is the same.
fn compare(counted: &[(&str, u64)]) -> ExitCode {
    let text = fs::read_to_string(FILE).unwrap_or_default();
    let (compiler, recorded) = read(&text);

    println!("{:44} {:>12} {:>12} {:>8}", "path", "instructions", "checked in", "");
    let mut differs = false;
    for (name, now) in counted {
        let Some(before) = recorded.get(name) else {
            println!("{name:44} {now:>12} {:>12} {:>8}", "-", "new");
            differs = true;
            continue;
        };

        let is_off = now.abs_diff(*before) * 1000 > before * TOLERANCE;
        differs |= is_off;
        let change = per_cent(*now, *before);
        let mark = if is_off { " !" } else { "" };
        println!("{name:44} {now:>12} {before:>12} {change:>+7.1}%{mark}");
    }

    if compiler != rustc() {
        println!("\nThe recorded counts are for another compiler, so they are not compared:");
        println!("  {compiler}, and this is {}", rustc());
        return ExitCode::SUCCESS;
    }

    if differs {
        println!("\nA count differs by more than {}.{} %.", TOLERANCE / 10, TOLERANCE % 10);
        println!("If that is intended, run: UPDATE_INSTRUCTIONS=1 make instructions");
        return ExitCode::FAILURE;
    }

    ExitCode::SUCCESS
}

#[expect(clippy::cast_precision_loss, reason = "the counts are small")]
fn per_cent(now: u64, before: u64) -> f64 {
    (now as f64 / before as f64 - 1.0) * 100.0
}

/// The content of the file: the compiler, and one line per operation.
fn render(counted: &[(&str, u64)]) -> String {
    let lines = counted.iter().map(|(name, count)| format!("{name}\t{count}"));
    let lines: Vec<String> = [format!("compiler\t{}", rustc())].into_iter().chain(lines).collect();
    lines.join("\n") + "\n"
}

fn read(text: &str) -> (&str, BTreeMap<&str, u64>) {
    let mut lines = text.lines().filter_map(|line| line.split_once('\t'));
    let compiler = lines.next().map_or("no compiler", |(_, version)| version);
    let counts = lines.filter_map(|(name, count)| Some((name, count.parse().ok()?)));
    (compiler, counts.collect())
}

fn rustc() -> String {
    let rustc = env::var("RUSTC").unwrap_or_else(|_| "rustc".to_owned());
    let version = Command::new(rustc).arg("--version").output().expect("rustc is installed");
    String::from_utf8_lossy(&version.stdout).trim().to_owned()
}

/// Counts the instructions of one operation with valgrind, in another process.
fn count(path: &Path) -> u64 {
    let this = env::current_exe().expect("this program has a path");
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg("--toggle-collect=*counted_input*")
        .arg(this)
        .args(["--count", path.name])
        .output()
        .expect("valgrind is installed");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);

    let collected =
        collected(&stderr).unwrap_or_else(|| panic!("valgrind has counted nothing:\n{stderr}"));
    let operations: u64 =
        stdout.trim().parse().unwrap_or_else(|_| panic!("the workload failed:\n{stderr}"));
    assert!(collected > 0, "{} executes nothing", path.name);

    (collected + operations / 2) / operations
}

/// Reads the number of instructions from the report of valgrind.
fn collected(report: &str) -> Option<u64> {
    report.lines().find_map(|line| {
        let (_, count) = line.split_once("Collected :")?;
        count.trim().parse().ok()
    })
}

/// Repeats the inputs at a node, and prints the number of operations.
fn execute(path: &Path) {
    let work = (path.work)();
    let mut node = work.node;
    let mut rng = rand_core::SeedableRng::seed_from_u64(1);
    let mut effects: Vec<EffectOf<Stack>> = Vec::with_capacity(1024);

    let mut inputs = 0;
    for (now, input) in work.inputs {
        if path.filter.is_none_or(|filter| filter(&input)) {
            inputs += 1;
            counted_input(&mut node, (now, input), &mut rng, &mut effects);
        } else {
            node.handle(input, &mut Context::new(now, &mut rng, &mut effects));
        }
        effects.clear();
    }

    assert!(inputs > 0, "the workload contains no such input");
    println!("{}", if path.filter.is_none() { work.operations } else { inputs });
}

/// Handles an input of the operation. Valgrind counts only the instructions in this function.
#[inline(never)]
fn counted_input(
    node: &mut Stack,
    (now, input): network::Arrival,
    rng: &mut Rng,
    effects: &mut Vec<EffectOf<Stack>>,
) {
    node.handle(input, &mut Context::new(now, rng, effects));
    black_box("counted");
}
