//! The rules that a story can leave out. A [`Mutation`] is named after the mistake, and a rule after what is right.

use roundelay_core::mutation::Mutation;
use serde::Serialize;

/// The protocol that a rule or a part of a film belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Topic {
    /// The token ring.
    Lock,
    /// Gossip.
    Gossip,
    /// Total order.
    Order,
    /// The members of the group, and its faults.
    Group,
}

/// A rule of a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Rule {
    /// The name for scripts and for `--without`.
    pub name: &'static str,
    /// One sentence that states the rule.
    pub statement: &'static str,
    /// The protocol.
    pub topic: Topic,
    /// The mutation that leaves the rule out.
    #[serde(skip)]
    pub mutation: Mutation,
}

impl Rule {
    /// Returns all rules.
    pub fn all() -> impl Iterator<Item = Self> {
        Mutation::ALL.iter().copied().map(Self::of)
    }

    /// Finds a rule by its name, or by the name of its mutation.
    pub fn find(name: &str) -> Result<Self, String> {
        let is_named = |rule: &Self| rule.name == name || format!("{:?}", rule.mutation) == name;

        Self::all().find(is_named).ok_or_else(|| {
            let names: Vec<&str> = Self::all().map(|rule| rule.name).collect();
            format!("there is no rule {name}; the rules are {}", names.join(", "))
        })
    }
}

macro_rules! rules {
    ($($topic:ident { $($mutation:ident $name:literal: $statement:literal,)* })*) => {
        impl Rule {
            /// Returns the rule that a mutation leaves out.
            pub fn of(mutation: Mutation) -> Self {
                let (topic, name, statement) = match mutation {
                    $($(Mutation::$mutation => (Topic::$topic, $name, $statement),)*)*
                };
                Self { name, statement, topic, mutation }
            }
        }
    };
}

rules! {
    Order {
        ClockBeforeSequence "clock-follows-messages": "A clock counts only after the messages that were sent before it have arrived.",
        NoClocks "wait-for-clocks": "A member delivers a message only when no earlier one can still arrive.",
        NoMajority "wait-for-majority": "A member delivers a message only when a majority has it.",
        HeaderIsReceipt "confirm-without-gaps": "A member confirms a message only when it has all earlier ones of that sender.",
        SendsWithoutTick "tick-before-sending": "A member advances its clock before it sends.",
        ClockStaysBehind "follow-received-times": "A member raises its clock to the time of each message that it receives.",
        AnswersIdleFrames "answer-only-messages": "A member answers messages with its clock, and leaves clocks unanswered.",
        NeverResends "resend-messages": "A member repeats a message until it is confirmed.",
        ResendsAnew "resend-with-same-number": "A repeated message keeps its number.",
        ExceedsShare "respect-the-window": "A member sends only as much as the others have room for.",
        CutIsLeast "keep-all-received": "A view ends with every message that one of its members has received.",
        MisplacesSnapshots "place-snapshots": "A snapshot has the position at which it was requested.",
        AcksBeforeDurable "save-before-confirming": "A member writes a message to disk before it confirms it.",
    }
    Gossip {
        NoDeduplication "remember-rumors": "A member ignores a rumor that it has already heard.",
        RecordsStayAtHome "publish-own-name": "A member publishes its name before its first rumor.",
        DigestsHideGaps "list-gaps": "A list of rumors shows which ones are missing.",
        NeverAsks "ask-for-missing": "A member asks for the rumors that it has missed.",
        DropsUnconfirmed "keep-until-shared": "A publisher keeps a rumor until another member has it.",
        AnswersUnheard "confirm-only-heard": "A member confirms only rumors that it has heard.",
        TellsOutOfTurn "keep-rumors-in-order": "A member that delivers rumors in order waits for earlier ones.",
    }
    Lock {
        DuplicatePass "number-passes": "A member recognizes a copy of the token, and ignores it.",
        PassSentOnce "repeat-passes": "A member repeats a pass until it is confirmed.",
        RequestNotRecorded "record-requests": "A member records each request that it forwards.",
        FarthestFirst "serve-in-ring-order": "The token goes to the next waiting member on the ring.",
        EndlessTurn "limit-turns": "A member passes the token on after its turn, even if it wants the lock again.",
        PassedWhileHeld "keep-the-token": "A member keeps the token for as long as it holds the lock.",
        HopNotCounted "count-hops": "Every hop of a circulating token is counted.",
        ViewNotInFence "view-in-fence": "A fencing token contains the number of the view.",
        GrantsWithoutLease "grant-only-with-lease": "A member uses a token only if it has recently heard from a majority.",
        NoEmbargo "wait-for-leases": "A new token may be used only after the lease of the old one has run out.",
        JobRecordedEarly "share-job-results": "The success of a job counts only when other members know of it.",
    }
    Group {
        YesNotKept "agree-to-one-start": "A member that agrees to a start gives up its own.",
        UsedEarly "start-with-majority": "A new group works only once a majority is in it.",
        HalfDecides "majority-decides": "Only a majority can change the members of the group.",
        ProposesAnew "keep-accepted-proposal": "A coordinator completes a proposal that may have been decided.",
        RestartForgets "remember-promises": "A restarted member remembers its promises.",
        NobodyDrives "complete-view-changes": "Another member completes a view change whose coordinator has failed.",
        NobodyGivesWay "one-branch-gives-way": "Of two branches of a group that meet, one gives way.",
        FencesNotLifted "keep-larger-fences": "Fencing tokens keep growing when two branches of a group meet.",
        UpWithoutLink "trust-open-links": "A member counts as running only while the link to it is open.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_is_found_by_both_names() {
        for rule in Rule::all() {
            assert_eq!(Rule::find(rule.name), Ok(rule));
            assert_eq!(Rule::find(&format!("{:?}", rule.mutation)), Ok(rule));
        }
    }
}
