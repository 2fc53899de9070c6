//! Says how the majority of a group stands. `doctor`, `status`, `members`, `forget`, `top`, the dashboard, the log and
//! waiting calls all take their answer from [`standing`].

use super::v1::{self, member::State};
use crate::text::first_names;

/// The machines that vote on the end of a view.
#[derive(Clone, Debug, Default)]
pub struct Voters<'a> {
    pub members: Vec<&'a str>,
    /// The first member of the view, if it is known.
    pub first: Option<&'a str>,
    /// The former member that keeps its vote in a view of two.
    pub witness: Option<&'a str>,
    /// The machines that do not answer. Those without a vote are ignored.
    pub absent: Vec<&'a str>,
    /// Whether the witness answers but cannot vote, as with a new disk. Starting it would not help.
    pub witness_fails: bool,
}

/// How the majority stands. The texts are not escaped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The voters that do not answer, sorted by name. Advice to use `force` has to name all of them.
    pub absent: Vec<String>,
    /// The member whose half of the view continues, if the view can split in halves.
    pub tie_breaker: Option<String>,
    /// Which further failures the group survives.
    pub tolerance: String,
    /// How many members may still fail, whichever they are.
    pub spare_members: usize,
    /// The machines to start, if too few answer.
    pub needs: Option<String>,
}

/// Applies the rule of the view change (V1, W1): more than half of the voters, or half of them with the first member.
pub fn standing(voters: &Voters<'_>) -> Standing {
    let all = voters.members.iter().chain(&voters.witness).copied();
    let mut absent: Vec<&str> = all.filter(|name| voters.absent.contains(name)).collect();
    absent.sort_unstable();

    let can_tie = voters.members.len().is_multiple_of(2) && voters.witness.is_none();
    let tie_breaker = voters.first.filter(|_| can_tie);

    let running = voters.members.iter().filter(|name| !voters.absent.contains(name)).count();
    Standing {
        tolerance: tolerance(voters, running, tie_breaker),
        spare_members: spare_members(voters.members.len(), running),
        needs: needs(voters, &absent, tie_breaker),
        tie_breaker: tie_breaker.map(String::from),
        absent: absent.into_iter().map(String::from).collect(),
    }
}

/// How many of the running members may still fail without stopping the group, whichever they are.
pub fn spare_members(members: usize, running: usize) -> usize {
    running.saturating_sub(majority_of(members))
}

impl<'a> Voters<'a> {
    /// Reads the voters from the list of an agent.
    pub fn listed(nodes: &'a [v1::Member]) -> Self {
        let names = |is_wanted: fn(&v1::Member) -> bool| {
            nodes.iter().filter(move |node| is_wanted(node)).map(|node| node.name.as_str())
        };

        Self {
            members: names(|node| node.member).collect(),
            first: names(|node| node.decides_tie).next(),
            witness: names(|node| node.witness).next(),
            absent: names(|node| node.state() != State::Up).collect(),
            witness_fails: false,
        }
    }
}

impl v1::Majority {
    /// Describes a group that works.
    pub fn working(Standing { tolerance, spare_members, .. }: Standing) -> Self {
        Self { tolerance, spare_members: spare_members as u32, needs: String::new() }
    }

    /// Says how the majority stands, if there is anything to say. The result is not escaped.
    pub fn sentence(&self) -> Option<String> {
        if !self.needs.is_empty() {
            return Some(format!("a majority needs {}", self.needs));
        }
        (!self.tolerance.is_empty())
            .then(|| format!("the group has a majority; {}", self.tolerance))
    }
}

/// Returns the machines to start if an agent has no majority. Fewer may be enough.
pub fn needed(status: &v1::StatusResponse) -> Option<&str> {
    status.majority.as_ref().map(|majority| majority.needs.as_str()).filter(|it| !it.is_empty())
}

fn majority_of(voters: usize) -> usize {
    voters / 2 + 1
}

fn tolerance(voters: &Voters<'_>, running: usize, tie_breaker: Option<&str>) -> String {
    let members = voters.members.len();
    let spare = match spare_members(members, running) {
        0 => "the loss of one member can stop it".into(),
        spare => format!("{spare} of its {members} members may still fail"),
    };

    match (voters.witness, tie_breaker) {
        _ if members == 1 => "the loss of its only member stops it".into(),
        (Some(_), _) if running < members => spare,
        (Some(witness), _) if voters.absent.contains(&witness) => {
            format!("the loss of either member stops it while its witness {witness} is away")
        }
        (Some(witness), _) => {
            format!("the loss of either member stops it unless its witness {witness} can vote")
        }
        (None, Some(first)) if members == 2 => {
            format!("{first} decides a tie, so it survives only the loss of the other member")
        }
        (None, Some(first)) => format!("{spare}, and {first} decides a tie"),
        (None, None) => spare,
    }
}

/// Names all absent voters. The votes do not show which of them are enough: the group may have gone on without some of
/// them, or one may have the only copy of some data (V5).
fn needs(voters: &Voters<'_>, absent: &[&str], tie_breaker: Option<&str>) -> Option<String> {
    let count = voters.members.len() + usize::from(voters.witness.is_some());
    let fails = voters.witness.is_some_and(|it| voters.witness_fails && !absent.contains(&it));
    let running = count - absent.len() - usize::from(fails);

    // The member that decides a tie counts twice. Half of the members may include it, unless it is known not to.
    let absent_first = tie_breaker.filter(|first| absent.contains(first));
    let may_win_tie = tie_breaker.map_or(2 * running == count, |_| absent_first.is_none());
    let lacking = majority_of(count).saturating_sub(running + usize::from(may_win_tie));
    if lacking == 0 {
        return None;
    }

    Some(match absent {
        [] => return None,
        [only] if absent_first.is_some() => format!("{only}, which decides a tie"),
        [only] => (*only).into(),
        [one, other] if fails => format!("{one} and {other}"),
        [one, other] => format!("{one} and {other} (one may be enough)"),
        _ => format!("{} (fewer may be enough)", first_names(absent)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay::core::view::MEMBERS_MAX;

    /// Each letter names a machine.
    fn voters<'a>(members: &'a str, witness: &'a str, absent: &'a str) -> Voters<'a> {
        let names = |letters: &'a str| letters.matches(char::is_alphabetic);
        Voters {
            members: names(members).collect(),
            first: names(members).next(),
            witness: names(witness).next(),
            absent: names(absent).collect(),
            witness_fails: false,
        }
    }

    #[test]
    fn further_failures_are_counted() {
        for (members, witness, absent, expected) in [
            ("a", "", "", "the loss of its only member stops it"),
            ("ba", "", "", "b decides a tie, so it survives only the loss of the other member"),
            ("ab", "c", "c", "the loss of either member stops it while its witness c is away"),
            ("ab", "c", "", "the loss of either member stops it unless its witness c can vote"),
            ("ab", "c", "b", "the loss of one member can stop it"),
            ("abc", "", "x", "1 of its 3 members may still fail"),
            ("abc", "", "c", "the loss of one member can stop it"),
            ("abcd", "", "", "1 of its 4 members may still fail, and a decides a tie"),
            ("abcdefg", "", "b", "2 of its 7 members may still fail"),
        ] {
            let standing = standing(&voters(members, witness, absent));
            assert_eq!((standing.tolerance.as_str(), standing.needs), (expected, None));
        }
    }

    #[test]
    fn all_absent_voters_are_named() {
        for (members, witness, absent, expected) in [
            ("a", "", "a", "a"),
            ("ab", "", "a", "a, which decides a tie"),
            ("ab", "", "ab", "a and b (one may be enough)"),
            ("ac", "b", "cb", "b and c (one may be enough)"),
            ("ab", "c", "ab", "a and b (one may be enough)"),
            ("ab", "c", "abc", "a, b, c (fewer may be enough)"),
            ("abc", "", "bc", "b and c (one may be enough)"),
            ("abcd", "", "ab", "a and b (one may be enough)"),
            ("abcd", "", "bcd", "b, c, d (fewer may be enough)"),
            ("abcd", "", "abc", "a, b, c (fewer may be enough)"),
            ("abcdefg", "", "abcde", "a, b, c, d, e (fewer may be enough)"),
        ] {
            let needs = standing(&voters(members, witness, absent)).needs;
            assert_eq!(needs.as_deref(), Some(expected), "{members} without {absent}");
        }
    }

    #[test]
    fn silent_witness_is_an_absent_voter() {
        assert_eq!(standing(&voters("bc", "a", "xca")).absent, ["a", "c"]);

        let blank = standing(&Voters { witness_fails: true, ..voters("bc", "a", "c") });
        assert_eq!((blank.absent, blank.needs), (vec!["c".into()], Some("c".into())));
    }

    #[test]
    fn both_members_are_needed_if_their_witness_cannot_vote() {
        let standing = standing(&Voters { witness_fails: true, ..voters("bc", "a", "bc") });
        assert_eq!(standing.needs.as_deref(), Some("b and c"));
    }

    #[test]
    fn only_an_even_view_without_a_witness_has_a_tie() {
        let tie_breaker = |members, witness| standing(&voters(members, witness, "")).tie_breaker;

        assert_eq!(tie_breaker("dcba", "").as_deref(), Some("d"));
        assert_eq!([tie_breaker("abc", ""), tie_breaker("ab", "c")], [None, None]);
    }

    #[test]
    fn half_is_not_called_a_minority_while_the_first_member_is_unknown() {
        let needs = |absent| standing(&Voters { first: None, ..voters("abcd", "", absent) }).needs;
        assert!(needs("ab").is_none() && needs("abc").is_some());
    }

    #[test]
    fn large_group_fits_a_line() {
        let names: Vec<String> = (0..MEMBERS_MAX).map(|index| format!("n{index}")).collect();
        let members: Vec<&str> = names.iter().map(String::as_str).collect();
        let voters = Voters { absent: members[1..].into(), members, ..<_>::default() };

        let standing = standing(&voters);
        assert_eq!(standing.absent.len(), MEMBERS_MAX - 1);
        assert!(standing.needs.unwrap().ends_with("and 55 more (fewer may be enough)"));
    }
}
