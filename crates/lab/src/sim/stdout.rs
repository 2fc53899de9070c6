//! The output of the simulator: lines of text or JSON on a buffered stdout.

use crate::json::Object;
use roundelay_core::{stack::Stack, time::Time};
use roundelay_program::{
    args::Format,
    output::{self, note_failure},
};
use roundelay_sim::{NodeNames, Step, trace};
use std::{
    fmt::Display,
    io::{self, BufWriter, Write},
};

/// Standard output. After it is closed (`| head`), output is discarded and the exit code remains
/// correct.
pub(super) struct Stdout {
    pub(super) is_json: bool,
    writer: BufWriter<output::Stdout>,
    is_closed: bool,
}

impl Stdout {
    pub(super) fn new(format: Format) -> Self {
        let writer = BufWriter::new(output::Stdout::lock());
        Self { is_json: format == Format::Json, writer, is_closed: false }
    }

    pub(super) fn line(&mut self, text: impl Display) {
        if !self.is_closed {
            let written = writeln!(self.writer, "{text}");
            self.check(written);
        }
    }

    /// Writes an indented line whose text is aligned with those of other rows.
    pub(super) fn row(&mut self, label: &str, text: impl Display) {
        self.line(format_args!("  {label:<10} {text}"));
    }

    /// Writes the input of a node and its effects.
    pub(super) fn step(&mut self, names: &dyn NodeNames, step: &Step<'_, Stack>) {
        let step = trace::describe(names, step);
        if !self.is_json {
            return self.line(step);
        }
        let event =
            Object::event("step").with("seconds", step.time.since(Time::ZERO).as_secs_f64());
        let event = event.with("node", step.node.trim_end());
        self.line(event.with("input", step.input).with("effects", step.effects));
    }

    pub(super) fn flush(&mut self) {
        let written = self.writer.flush();
        self.check(written);
    }

    fn check(&mut self, written: io::Result<()>) {
        if let Err(error) = written {
            self.is_closed = true;
            note_failure(&error);
        }
    }
}

impl Drop for Stdout {
    fn drop(&mut self) {
        self.flush();
    }
}
