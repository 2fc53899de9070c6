//! Folds repeated sentences. Members that wait for something send the same messages again and again.

use super::Caption;
use crate::story::Topic;

/// What a sentence describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    /// Messages that leave or arrive without any other effect. Only such sentences are folded.
    Traffic,
    /// A command, or a result such as a grant or a delivery.
    Event,
    /// A fault, or its end.
    Fault,
}

/// Replaces each series of repeated sentences with a single one.
pub(super) fn fold(captions: &[Caption]) -> Vec<Caption> {
    let mut folded = Vec::new();
    let mut told: Vec<&Caption> = Vec::new();
    // Each topic has its own series, because a reader follows one topic at a time.
    let mut open: Vec<Vec<&Caption>> = Vec::new();

    for caption in captions {
        if caption.subject == Subject::Traffic && told.iter().any(|it| it.text == caption.text) {
            match open.iter_mut().find(|series| series[0].topic == caption.topic) {
                Some(series) => series.push(caption),
                None => open.push(vec![caption]),
            }
            continue;
        }

        let ended = open.extract_if(.., |series| appear_together(series[0].topic, caption.topic));
        folded.extend(ended.map(|series| summary(&series)));
        folded.push(caption.clone());

        match (caption.subject, caption.topic) {
            (Subject::Traffic, _) => told.push(caption),
            // The reader wants to see how the members react, even if they only try again.
            (Subject::Fault, _) => told.clear(),
            // A pass for a new request reads like an earlier pass. Clocks and rumors name their content.
            (Subject::Event, Topic::Lock) => told.retain(|it| it.topic != Topic::Lock),
            (Subject::Event, _) => {}
        }
    }

    folded.extend(open.iter().map(|series| summary(series)));
    folded.sort_by(|a, b| a.at.total_cmp(&b.at));
    folded
}

fn appear_together(one: Topic, other: Topic) -> bool {
    one == other || one == Topic::Group || other == Topic::Group
}

fn summary(series: &[&Caption]) -> Caption {
    let [first, .., last] = series else { return series[0].clone() };

    Caption {
        since: Some(first.at),
        text: format!("The members repeat themselves: {} steps bring nothing new.", series.len()),
        ..**last
    }
}
