//! Under a lock, `get` sees every earlier `set`. Without the lock, it admits that its value may be old.

use super::user::{Answer, User, index_of};
use crate::{
    judge::{Excuse, Judge},
    secs, trace,
};
use roundelay_client::{Client, Value};
use std::{cell::RefCell, rc::Rc, time::Duration};

const TOPIC: &str = "counter";
/// An agent takes "a few seconds" to notice that it is cut off.
const TIME_TO_NOTICE: Duration = secs(10);

pub(super) struct Counter {
    judge: Rc<Judge>,
    has_wrong_clocks: bool,
    /// The start and the answer of each write, in the order of their holders.
    writes: RefCell<Vec<(Duration, Answer)>>,
}

impl Counter {
    pub(super) fn new(judge: Rc<Judge>, has_wrong_clocks: bool) -> Self {
        Self { judge, has_wrong_clocks, writes: RefCell::default() }
    }

    /// Reads the value, and writes the next one. The client holds the lock.
    pub(super) async fn advance(&self, client: &Client) -> bool {
        let began = trace::now();
        let read = client.get(TOPIC).await;
        let Ok(value) = read.inspect_err(|error| _ = trace::note(format!("get counter: {error}")))
        else {
            return false;
        };
        self.check("get under a lock", value, began);

        let index = self.writes.borrow().len();
        self.writes.borrow_mut().push((trace::now(), Answer::Unknown));

        let written = client.set(TOPIC, index.to_string()).await.map(drop);
        self.writes.borrow_mut()[index].1 = Answer::of(&format!("set counter {index}"), &written);
        written.is_ok()
    }

    /// Reads the value without the lock.
    pub(super) async fn peek(&self, user: &mut User) {
        let long_ago = trace::now().saturating_sub(TIME_TO_NOTICE);
        let Ok(value) = user.limited().get(TOPIC).await else { return };

        if !value.as_ref().is_some_and(|value| value.may_be_old) {
            self.check("get without a warning", value, long_ago);
        }
    }

    /// Checks that a value is at least as new as all that were confirmed by a time.
    fn check(&self, call: &str, value: Option<Value>, time: Duration) {
        self.judge.count(&format!("checked: {call}"));
        let writes = self.writes.borrow();
        let read = value.map(|value| index_of(&value.payload));
        let expected = writes.iter().rposition(|(_, answer)| answer.is_confirmed_by(time));

        let answer = read.map(|index| writes[index].1);
        if answer == Some(Answer::Refused) {
            self.judge.fail(format!("{call} returns the refused counter {read:?}"));
        } else if let Some(expected) = expected
            && read < Some(expected)
        {
            let came_late = (answer == Some(Answer::Unknown) && self.has_wrong_clocks)
                .then_some(Excuse::FailedSetCameLate);
            let text =
                format!("{call} returns the counter {read:?}, although {expected} is confirmed");
            self.judge
                .fail_unless(came_late.or(self.judge.if_disks_lost(writes[expected].0)), text);
        }
    }
}
