//! Prints the steps of simulated and replayed runs.

use super::Stdout;
use crate::args::Format;
use roundelay_core::{node::Node, time::Time};
use roundelay_sim::{NodeNames, Step, trace};
use serde::Serialize;

/// Prints the input of a node and its effects.
pub(super) fn print_step(
    names: &dyn NodeNames,
    step: &Step<'_, Node>,
    format: Format,
    out: &mut Stdout,
) {
    let told = trace::tell(names, step);
    if format == Format::Human {
        return out.line(&told.to_string());
    }
    out.object(&Happened {
        seconds: told.time.since(Time::ZERO).as_secs_f64(),
        node: told.node.trim_end(),
        input: told.input,
        effects: told.effects,
    });
}

/// One event.
#[derive(Serialize)]
#[serde(tag = "event", rename = "step")]
struct Happened<'a> {
    seconds: f64,
    node: &'a str,
    input: String,
    effects: Vec<String>,
}
