use super::*;
use crate::health::{checks::check_all, evidence::Facts, probe::Probe, summary::summarize};
use v1::member::State;

/// The facts of the agent a. Each letter names a node.
fn facts(members: &str, connected: &str, quorum: bool) -> Facts {
    let node = |name: &str| v1::Member {
        name: name.into(),
        address: format!("{name}:1"),
        member: members.contains(name),
        state: if name == "a" || connected.contains(name) { State::Up } else { State::Down }.into(),
        ..<_>::default()
    };
    let list = v1::MembersResponse { members: ["a", "b", "c"].map(node).into(), ..<_>::default() };

    let down = list.members.iter().filter(|node| node.state() == State::Down);
    let missing = down.map(|it| v1::MissingMember {
        name: it.name.clone(),
        member: it.member,
        silent_ms: None,
    });
    let status = v1::StatusResponse {
        node: "a".into(),
        view: members.contains('a').into(),
        quorum,
        missing: missing.collect(),
        ..<_>::default()
    };
    Facts::new(status, list, <_>::default())
}

fn outsider(name: &str, connected: &str) -> Probe {
    Probe {
        name: name.into(),
        connected: connected.chars().map(String::from).collect(),
        ..<_>::default()
    }
}

fn member(name: &str, connected: &str) -> Probe {
    Probe { in_group: true, has_quorum: true, ..outsider(name, connected) }
}

fn silent() -> Result<Probe, Failure> {
    Err(Failure::Silent("no answer".into()))
}

fn closed() -> Result<Probe, Failure> {
    Err(Failure::Absent("refused".into()))
}

/// The warnings and problems after these probes of b and c, in the order of a screen.
fn trouble(facts: &Facts, b: Result<Probe, Failure>, c: Result<Probe, Failure>) -> Vec<Finding> {
    let mut findings = check_all(facts, &[("b".into(), b), ("c".into(), c)].into(), true);
    findings.retain(|finding| finding.severity() > Severity::Good);
    sort_by_urgency(&mut findings);
    findings
}

fn causes(findings: &[Finding]) -> Vec<(&str, &str)> {
    findings.iter().map(|it| (it.subject.as_str(), it.cause.as_str())).collect()
}

#[test]
fn lost_majority_has_the_only_remedy() {
    let found = trouble(&facts("ab", "", false), closed(), silent());

    assert_eq!(causes(&found), [("a", ""), ("b", "a"), ("c", "a")]);
    assert!(found.iter().all(is_problem));
    assert!(found[0].text.starts_with("cannot reach a majority"), "{found:?}");
    assert_eq!(found[2].text, r#"not reachable at c:1: no answer; see "a" above"#);
}

#[test]
fn machine_that_reaches_nobody_suspects_itself() {
    let stopped = trouble(&facts("abc", "", false), silent(), silent());
    assert_eq!(causes(&stopped), [("a", ""), ("b", "a"), ("c", "a")]);
    assert!(stopped[0].text.starts_with("reaches no other machine"), "{stopped:?}");

    let working = trouble(&facts("a", "", true), silent(), silent());
    assert_eq!(causes(&working), [("network", ""), ("b", "network"), ("c", "network")]);
}

#[test]
fn every_agent_names_the_two_that_cannot_connect() {
    let third = trouble(&facts("ab", "bc", true), Ok(member("b", "a")), Ok(outsider("c", "a")));
    assert_eq!(causes(&third), [("network", ""), ("c", "network")]);
    assert_eq!(third[0].observation, "no connection between b and c");
    assert_eq!([third[0].severity(), third[1].severity()], [Severity::Warning, Severity::Problem]);

    let inside = facts("ab", "b", true);
    let found = trouble(&inside, Ok(member("b", "ac")), silent());
    assert_eq!(causes(&found), [("network", ""), ("c", "network")]);
    let summary = summarize(&inside.status, 2, Some(&found));
    assert_eq!(summary, (Severity::Problem, "Network: no connection between a and c".into()));

    let outside = trouble(&facts("bc", "b", false), Ok(member("b", "ac")), silent());
    assert_eq!(
        causes(&outside),
        [("network", ""), ("a", "network"), ("b", "network"), ("c", "network")]
    );
}

#[test]
fn separate_faults_keep_their_remedies() {
    let dead = trouble(&facts("ab", "b", true), Ok(member("b", "a")), silent());
    assert_eq!(causes(&dead), [("c", "")]);
    assert!(dead[0].text.ends_with("roundelay forget c"));

    let mut refused = facts("abc", "", false);
    refused.examined.failed_links.push(v1::FailedLink { peer: "b".into(), ..<_>::default() });
    let found = trouble(&refused, Ok(outsider("b", "")), closed());
    assert_eq!(causes(&found), [("a", ""), ("b", ""), ("c", "a")]);
    assert_eq!(found[1].headline, "a cannot connect to it at its address");
}

#[test]
fn observer_with_another_key_is_not_told_to_start() {
    let mut facts = facts("ab", "b", true);
    facts.list.members[2].observer = true;
    let refused = v1::FailedLink { peer: "c".into(), refused: true, ..<_>::default() };
    facts.examined.failed_links.push(refused);

    let found = trouble(&facts, Ok(member("b", "a")), Err(Failure::Distrusted(String::new())));
    assert_eq!(causes(&found), [("c", "")]);
    assert!(found[0].remedy.starts_with("Give all machines the same key file"), "{found:?}");
}

#[test]
fn machines_to_start_are_named_only_if_that_is_the_remedy() {
    let needs =
        |b, c| trouble(&facts("abc", "", false), b, c).remove(0).majority.unwrap_or_default().needs;

    assert_eq!(needs(closed(), closed()), "b and c (one may be enough)");
    assert_eq!(needs(silent(), silent()), "");
    assert_eq!(needs(closed(), Err(Failure::Distrusted(String::new()))), "");
}

#[test]
fn findings_have_all_their_parts() {
    let inside = facts("ab", "b", true);
    let alone = facts("abc", "", false);
    let cases = [
        (&inside, Ok(member("b", "a")), silent()),
        (&inside, Ok(member("b", "ac")), silent()),
        (&inside, Ok(member("b", "")), Ok(outsider("c", "a"))),
        (&alone, silent(), closed()),
        (&alone, Ok(member("b", "c")), Ok(member("c", "b"))),
    ];

    for (facts, b, c) in cases {
        for finding in check_all(facts, &[("b".into(), b), ("c".into(), c)].into(), true) {
            assert!(!finding.headline.is_empty(), "{finding:?}");
            assert!(finding.text.starts_with(&finding.observation), "{finding:?}");
            assert!(finding.text.ends_with(&finding.remedy), "{finding:?}");
        }
    }
}
