//! Runs the cases in `tests/transcripts`.

use super::*;
use crate::{
    api::cursor::{Cursor, version_bytes},
    streams::ledger::Ledger,
};
use serde_json::{Value, from_str, from_value, json};

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

fn status(fields: &Value) -> v1::StatusResponse {
    let or_one = |name: &str| fields[name].as_u64().unwrap_or(1);
    let quorum = fields["quorum"] != false;
    let no_majority = v1::Doubt { reason: v1::Reason::NoMajority.into(), wait_ms: None };
    let readiness = v1::Readiness { group: (!quorum).then_some(no_majority), ..<_>::default() };

    v1::StatusResponse {
        group: or_one("group"),
        view: or_one("view"),
        origin: or_one("origin"),
        position: number(&fields["position"]),
        stable: number(&fields["stable"]),
        quorum,
        readiness: Some(readiness),
        changing: fields["changing"] == true,
        provisional: fields["provisional"] == true,
        ..<_>::default()
    }
}

fn delivery(step: &Value) -> Kind {
    if let Some(it) = step.get("message") {
        let payload = it[1].as_str().unwrap().to_owned().into();
        Kind::Message(v1::Message { position: number(&it[0]), payload, ..<_>::default() })
    } else if let Some(it) = step.get("missed") {
        Kind::Missed(v1::Missed { from: number(&it[0]), to: number(&it[1]), repeats: 0 })
    } else if let Some(it) = step.get("loss") {
        Kind::Loss(v1::Loss { after: number(&it[0]), to: number(&it[1]) })
    } else {
        let position = step["copy"].as_u64().unwrap();
        Kind::Missed(v1::Missed { from: position, to: position, repeats: 1 })
    }
}

/// Returns the field of the step that has the expected result, and the actual one.
fn apply(reader: &mut Reader, step: &Value) -> (&'static str, Value) {
    if step.get("open").is_some() {
        return ("open", json!(reader.open()));
    }
    if step.get("place").is_some() {
        return ("place", json!(reader.position()));
    }
    if let Some(fields) = step.get("status") {
        let verdict =
            reader.on_status(&status(fields), Duration::from_millis(number(&step["at_ms"])));
        return ("expect", json!(format!("{verdict:?}").to_lowercase()));
    }

    assert_eq!(json!(reader.passed_part(&delivery(step))), step["passed"], "{step}");
    let word = match reader.on_delivery(delivery(step)) {
        Step::Deliver(Kind::Message(_)) => "deliver".into(),
        Step::Deliver(gap) => format!("gap {} {}", gap.positions().0, gap.positions().1),
        Step::Unproven(_) => "unproven".into(),
        Step::Skip => "skip".into(),
        Step::Restored(_) => "restored".into(),
    };
    ("expect", json!(word))
}

#[test]
fn reader_follows_the_transcripts() {
    for case in from_str::<Vec<Value>>(include_str!("../../tests/transcripts/order.json")).unwrap()
    {
        let mut reader =
            Reader::new(case["start"].as_u64(), from_value(case["saved"].clone()).unwrap());

        for step in case["steps"].as_array().unwrap() {
            let (field, actual) = apply(&mut reader, step);
            assert_eq!(actual, step[field], "{}: {step}", case["name"]);
        }
    }
}

#[test]
fn ledger_follows_the_transcripts() {
    for case in from_str::<Vec<Value>>(include_str!("../../tests/transcripts/values.json")).unwrap()
    {
        let mut cursor = Cursor::default();

        for step in case["steps"].as_array().unwrap() {
            let action = ["begin", "finish", "remove"]
                .into_iter()
                .find(|it| step.get(it).is_some())
                .unwrap();
            let (topic, version) = from_value(step[action].clone()).unwrap();
            let rumor = v1::Rumor {
                topic,
                version: version_bytes(version),
                removed: action == "remove",
                ..<_>::default()
            };

            let mut ledger = Ledger::take_from(&mut cursor);
            if action == "begin" {
                ledger.begin(&rumor);
            } else {
                ledger.finish(&rumor);
            }
            cursor = Cursor::decode(&ledger.complete(cursor).encode()).unwrap();

            let versions: Value =
                cursor.topics.iter().map(|it| (it, json!(cursor.value(it)))).collect();
            assert_eq!(versions, step["expect"], "{}: {step}", case["name"]);
            assert_eq!(cursor.values.len(), cursor.topics.len());
        }
    }
}

#[test]
fn busy_group_that_stays_behind_is_suspect() {
    let saved = OrderPosition { group: Group::new(1, 0, 1), next: 100, fingerprint: None };
    let mut reader = Reader::new(None, Some(saved));

    for second in 0..=3 {
        let now = Duration::from_secs(second);
        assert_eq!(reader.on_status(&status(&json!({ "position": second })), now), Verdict::Behind);
        assert_eq!(reader.suspects_restore(now), second == 3);
    }
}
