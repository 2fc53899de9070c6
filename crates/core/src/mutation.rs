//! Mutations: protocol rules that the simulator leaves out on purpose.
//!
//! A mutation proves that a check can fail: the tests of the simulator leave out one rule and
//! expect a certain invariant to be violated. The lessons of `roundelay sim story` use them to show
//! what a rule is for. Each one is a condition at the line that implements the rule. A simulator
//! selects it with [`Context::with_mutation`](crate::Context::with_mutation); a running node cannot.

/// Declares the enum of mutations, with a list of its variants and their descriptions.
macro_rules! mutations {
    ($($(#[doc = $doc:literal])* $mutation:ident,)*) => {
        /// A protocol rule that can be left out.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Mutation {
            $($(#[doc = $doc])* $mutation,)*
        }

        impl Mutation {
            /// All mutations.
            pub const ALL: &'static [Self] = &[$(Self::$mutation),*];

            /// The protocol, the rule, and what happens without it.
            pub const fn rule(self) -> &'static str {
                match self {
                    $(Self::$mutation => concat!($($doc),*),)*
                }
            }
        }
    };
}

mutations! {
    /// Total order, T1: a clock is valid before the messages that it covers have arrived.
    ClockBeforeSequence,
    /// Total order, (b): a message is delivered although a smaller one can follow.
    NoClocks,
    /// Total order, (c): a message is delivered before a majority has received it.
    NoMajority,
    /// Total order, T5: a message is acknowledged before it is complete and contiguous.
    HeaderIsReceipt,
    /// Total order, T2: sending does not advance the clock.
    SendsWithoutTick,
    /// Total order, T2: received times do not raise the clock.
    ClockStaysBehind,
    /// Total order, T2: a clock is answered with another clock.
    AnswersIdleFrames,
    /// Total order, losses: unacknowledged messages are not sent again.
    NeverResends,
    /// Total order, losses (T10): a message is sent again with a new sequence.
    ResendsAnew,
    /// Total order, windows (T7): a message is sent although the window has no room for it.
    ExceedsShare,
    /// Total order, T6: a view ends with the least that a member has received, not the most.
    CutIsLeast,
    /// Total order, snapshots: a snapshot gets the current position instead of the requested one.
    MisplacesSnapshots,
    /// Total order, T9: messages are acknowledged and sent before they are on disk.
    AcksBeforeDurable,
    /// Gossip, streams: a node accepts a rumor that it already has.
    NoDeduplication,
    /// Gossip, streams: a node does not publish the record with its name.
    RecordsStayAtHome,
    /// Gossip, repair: a digest does not mention gaps.
    DigestsHideGaps,
    /// Gossip, repair: a node does not request announced rumors that do not arrive.
    NeverAsks,
    /// Gossip, retention: a publisher may drop a rumor before another node has it.
    DropsUnconfirmed,
    /// Gossip, delivery tracking: a node reports that it has a rumor even if it has not.
    AnswersUnheard,
    /// Gossip, ordered rumors: a rumor is delivered although an earlier one is missing.
    TellsOutOfTurn,

    /// Token ring, H9: a member accepts a duplicate of an earlier pass as a new one.
    DuplicatePass,
    /// Token ring, H1: an unacknowledged pass is not sent again.
    PassSentOnce,
    /// Token ring, H12: a member forwards a request without recording it.
    RequestNotRecorded,
    /// Token ring, §5, rule 3: the token goes to the last waiting member in ring order.
    FarthestFirst,
    /// Token ring, §5, rule 3: a member serves all its clients before it passes the token on.
    EndlessTurn,
    /// Token ring: a member passes the token on while a client holds the lock.
    PassedWhileHeld,
    /// Token ring: the last hop of a round is not counted.
    HopNotCounted,
    /// Token ring, H10: the fencing token does not contain the view.
    ViewNotInFence,
    /// Token ring, §4, rule 3: a member without a lease grants locks.
    GrantsWithoutLease,
    /// Token ring, §4, rule 4: after the loss of a member, its locks are granted at once.
    NoEmbargo,

    /// Jobs, J3: a success counts as recorded although no other member has it.
    JobRecordedEarly,

    /// Bootstrap, V8: a node that agrees to a bootstrap does not give up its own.
    YesNotKept,
    /// Bootstrap, V8: a node uses the group before a majority is active.
    UsedEarly,

    /// View change, V1: half of the members can decide.
    HalfDecides,
    /// View change, V3: a coordinator replaces a proposal that may have been decided.
    ProposesAnew,
    /// View change, V6: a restarted member forgets its promises.
    RestartForgets,
    /// View change, V10: no member completes a view change whose coordinator has failed.
    NobodyDrives,
    /// View change, V12: two branches of a group continue after they have met.
    NobodyGivesWay,
    /// View change, V12: a branch gives way to one with smaller fences.
    FencesNotLifted,

    /// Failure detector: a late message over a closed link makes its sender up.
    UpWithoutLink,
}

/// A rule about stops, restarts, the witness, values and late members that can be left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum RestartMutation {
    /// V5: a loss needs the reports of all members.
    LossWaitsForAll,
    /// V5: a quorum announces a loss that an absent member could prevent.
    LossWaitsForNobody,
    /// V5: after a loss, positions continue directly above the reported ceilings.
    LossWithoutMargin,
    /// R10: a member leaves without waiting for its successor.
    LeavesBeforeSuccessor,
    /// R11: members that stop together leave their view.
    LeavesOneByOne,
    /// R11: a member stops although the others have not delivered the same messages.
    StopsAtOwnEnd,
    /// V14: a former member continues in the next epoch that it knows of.
    SkipsNoEpoch,
    /// T12: a restarted member delivers all messages of its log, also those that it had only received.
    GuessesOrder,
    /// T12: a member does not save its position with each heartbeat.
    ForgetsPosition,
    /// T12: after a loss, each member keeps only the messages that it has delivered itself.
    KeepsOwnOrder,
    /// W1: the first member ends a view with a witness alone.
    DecidesWithoutWitness,
    /// W1: the first member renews its lease alone in a view with a witness.
    LeaseWithoutPeer,
    /// W2: a view of one forgets the absent members.
    LastMemberForgets,
    /// W3: a witness does not save its votes.
    WitnessSavesNothing,
    /// W3: a node with a new disk votes in place of the witness.
    NewDiskWitnesses,
    /// W4: a member continues alone, and admits the second voter later.
    SecondVoterJoinsLater,
    /// W5: the sends in a cut are answered although only one member has their messages.
    AnswersCutAtOnce,
    /// K14: the first member that accepts a batch of values commits it.
    EarlyValueCommit,
    /// T13: a late member sends a message with a time that it has promised not to use.
    SendsBelowLead,
    /// T13: a late member leads although an own message waits for the disk.
    LeadsPastUnsent,
    /// V16: a late member does not tell the others.
    HidesLateness,
    /// V17: a newcomer, or a member that has lost a file, counts as complete.
    VouchesBlindly,
}
