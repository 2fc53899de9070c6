//! The calls on one topic, and whether one order explains all of their answers.
//!
//! The search for that order is the `LinearizabilityTester` of Stateright. This file describes one value to it.

use crate::trace;
use stateright::semantics::{ConsistencyTester as _, LinearizabilityTester, SequentialSpec};
use std::{cell::RefCell, collections::BTreeSet, time::Duration};

/// The search gives up after this many states. A usual history needs a few for each call.
const STATES_MAX: usize = 20_000;

/// A value. Each `set` has a payload of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) payload: usize,
    pub(super) version: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Always,
    Absent,
    Is(Stored),
}

#[derive(Clone, Debug)]
pub(super) enum Request {
    Read,
    /// A removal has no payload.
    Change(Option<usize>, Condition),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// The call has not ended, or its outcome is unknown. A change may take effect at any later time, or never.
    Unknown,
    /// The call has had no effect, and has revealed nothing.
    Failed,
    /// The value that a read has found, or that a change has left.
    Done(Option<Stored>),
    /// The condition did not hold for the value with this version.
    Conflict(Option<String>),
}

#[derive(Clone, Debug)]
struct Call {
    machine: String,
    request: Request,
    reply: Reply,
    began: Duration,
    ended: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Linearizable,
    NotLinearizable,
    TooComplex,
}

#[derive(Clone, Default)]
pub(super) struct History {
    calls: Vec<Call>,
    /// The index of a call for its beginning, and again for its end. Unlike the times, this order has no ties.
    events: Vec<usize>,
}

impl History {
    /// Returns the index of a new call.
    pub(super) fn begin(&mut self, machine: &str, request: Request) -> usize {
        let index = self.calls.len();
        self.events.push(index);
        self.calls.push(Call {
            machine: machine.into(),
            request,
            reply: Reply::Unknown,
            began: trace::now(),
            ended: Duration::MAX,
        });
        index
    }

    pub(super) fn end(&mut self, index: usize, reply: Reply) {
        self.events.push(index);
        self.calls[index].reply = reply;
        self.calls[index].ended = trace::now();
    }

    /// Returns the number of calls that the search has to order.
    pub(super) fn length(&self) -> usize {
        self.calls.iter().filter(|call| call.matters()).count()
    }

    pub(super) fn began(&self) -> Duration {
        self.calls.first().map_or(Duration::MAX, |call| call.began)
    }

    /// Returns the values that clients have seen, by the start of their calls.
    pub(super) fn seen(&self) -> impl DoubleEndedIterator<Item = &Stored> {
        self.calls.iter().filter_map(|call| match &call.reply {
            Reply::Done(value) => value.as_ref(),
            _ => None,
        })
    }

    /// Returns the history as it was just before a time.
    pub(super) fn before(&self, time: Duration) -> Self {
        let mut earlier = self.clone();
        for call in &mut earlier.calls {
            if call.began >= time {
                call.reply = Reply::Failed;
            } else if call.ended >= time && call.reply != Reply::Failed {
                call.reply = Reply::Unknown;
            }
        }
        earlier
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        self.calls.iter().map(|Call { machine, request, reply, began, ended }| {
            let end = if *ended == Duration::MAX { String::new() } else { format!("{ended:.2?}") };
            format!("{began:.2?}..{end} {machine}: {request:?} -> {reply:?}")
        })
    }

    pub(super) fn verdict(&self) -> Verdict {
        let visited = RefCell::default();
        let register = Register { history: self, state: State::default(), visited: &visited };
        let mut tester = LinearizabilityTester::new(register);

        // The tester wants threads with one call at a time, and is faster with fewer of them.
        let mut threads: Vec<Option<usize>> = Vec::new();
        for &index in self.events.iter().filter(|index| self.calls[**index].matters()) {
            match threads.iter().position(|call| *call == Some(index)) {
                None => {
                    let thread = occupy(&mut threads, index);
                    tester.on_invoke(thread, Step::Call(index)).unwrap();
                }
                Some(thread) if self.calls[index].reply != Reply::Unknown => {
                    threads[thread] = None;
                    tester.on_return(thread, ()).unwrap();
                }
                Some(_) => {}
            }
        }

        // The unknown changes return after the end, so each can be ordered anywhere from its start on, or behind the end.
        tester.on_invret(threads.len(), Step::End, ()).unwrap();
        for thread in (0..threads.len()).filter(|thread| threads[*thread].is_some()) {
            tester.on_return(thread, ()).unwrap();
        }

        if tester.is_consistent() {
            Verdict::Linearizable
        } else if visited.borrow().len() < STATES_MAX {
            Verdict::NotLinearizable
        } else {
            Verdict::TooComplex
        }
    }
}

impl Call {
    fn matters(&self) -> bool {
        !matches!(
            (&self.request, &self.reply),
            (_, Reply::Failed) | (Request::Read, Reply::Unknown)
        )
    }
}

/// Gives a call the first free thread, and returns that.
fn occupy(threads: &mut Vec<Option<usize>>, call: usize) -> usize {
    let thread = threads.iter().position(Option::is_none).unwrap_or(threads.len());
    threads.resize(threads.len().max(thread + 1), None);
    threads[thread] = Some(call);
    thread
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Call(usize),
    End,
}

/// One value on one machine, which answers one call at a time.
#[derive(Clone)]
struct Register<'a> {
    history: &'a History,
    state: State<'a>,
    /// The tester does not remember its dead ends, and would try all orders that lead to the same one.
    visited: &'a RefCell<BTreeSet<State<'a>>>,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State<'a> {
    /// The calls that have been ordered.
    done: BTreeSet<usize>,
    payload: Option<usize>,
    /// After an unknown change, the first answer with a version supplies this.
    version: Option<&'a str>,
    /// Whether the last step was an unknown change.
    is_unseen: bool,
    has_ended: bool,
}

impl SequentialSpec for Register<'_> {
    type Op = Step;
    type Ret = ();

    fn invoke(&mut self, _: &Step) {
        unreachable!("all calls have returned");
    }

    fn is_valid_step(&mut self, step: &Step, (): &()) -> bool {
        match *step {
            Step::Call(index) if !self.state.has_ended => {
                self.due_read().is_none_or(|read| read == index)
                    && self.apply(index)
                    && self.is_new()
            }
            _ => {
                self.state.has_ended = true;
                true
            }
        }
    }
}

impl<'a> Register<'a> {
    /// Returns a read that can come next, and finds the present value. It changes nothing, so any order can begin with it.
    fn due_read(&self) -> Option<usize> {
        let History { calls, events } = self.history;
        let is_open = |index: &usize| calls[*index].matters() && !self.state.done.contains(index);
        let mut begun = BTreeSet::new();

        for index in events.iter().copied().filter(is_open) {
            let Call { request, reply, .. } = &calls[index];
            // All later calls have to follow one that has ended.
            if !begun.insert(index) && *reply != Reply::Unknown {
                return None;
            }

            if let (Request::Read, Reply::Done(value)) = (request, reply)
                && self.state.payload == value.as_ref().map(|it| it.payload)
                && self.state.version == value.as_ref().map(|it| it.version.as_str())
            {
                return Some(index);
            }
        }
        None
    }

    /// Makes a call, and returns whether it gets its recorded reply.
    fn apply(&mut self, index: usize) -> bool {
        let Call { request, reply, .. } = &self.history.calls[index];
        let follows_unseen = self.state.is_unseen;
        self.state.done.insert(index);
        self.state.is_unseen = *reply == Reply::Unknown;

        match (request, reply) {
            (Request::Read, Reply::Done(value)) => {
                self.state.payload == value.as_ref().map(|it| it.payload)
                    && self.has_version(value.as_ref().map(|it| it.version.as_str()))
            }
            (Request::Change(_, condition), Reply::Conflict(version)) => {
                !self.meets(condition) && self.has_version(version.as_deref())
            }
            // If no call can notice an unknown change, it may as well come after the end. That saves most of the search.
            (Request::Change(_, Condition::Always), _) if follows_unseen => false,
            (Request::Change(None, _), Reply::Unknown) if self.state.payload.is_none() => false,
            (Request::Change(payload, condition), _) if self.meets(condition) => {
                self.state.payload = *payload;
                self.state.version = None;
                match reply {
                    Reply::Done(value) => self.has_version(value.as_ref().map(|it| &*it.version)),
                    _ => true,
                }
            }
            _ => false,
        }
    }

    fn meets(&self, condition: &Condition) -> bool {
        match condition {
            Condition::Always => true,
            Condition::Absent => self.state.payload.is_none(),
            Condition::Is(value) => self.state.payload == Some(value.payload),
        }
    }

    /// Whether the value can have this version, which it then keeps. No other value may have it.
    fn has_version(&mut self, version: Option<&'a str>) -> bool {
        let (Some(payload), Some(version)) = (self.state.payload, version) else {
            return self.state.payload.is_none() && version.is_none();
        };

        let is_taken = self.history.seen().any(|it| it.version == version && it.payload != payload);
        !is_taken && *self.state.version.get_or_insert(version) == version
    }

    fn is_new(&self) -> bool {
        let mut visited = self.visited.borrow_mut();
        visited.len() < STATES_MAX && visited.insert(self.state.clone())
    }
}

mod tests;
