//! Under a lock, `get` sees every earlier change. A local `get` admits that its value may be old.

use super::{
    limited::Limited,
    user::{Answer, User, index_of},
};
use crate::{dice::Dice, judge::Judge, secs, trace};
use roundelay_client::{Guard, Value};
use std::{cell::RefCell, rc::Rc, time::Duration};
use tokio::time::timeout;

const TOPIC: &str = "counter";
/// An agent takes "a few seconds" to notice that it is cut off.
const TIME_TO_NOTICE: Duration = secs(10);

pub(super) struct Counter {
    judge: Rc<Judge>,
    /// The changes, in the order of their holders.
    writes: RefCell<Vec<Write>>,
}

struct Write {
    began: Duration,
    answer: Answer,
    is_removal: bool,
}

impl Counter {
    pub(super) fn new(judge: Rc<Judge>) -> Self {
        Self { judge, writes: RefCell::default() }
    }

    /// Writes the next value or removes the last one, and usually reads that before. The client holds the lock.
    pub(super) async fn advance(&self, client: &Limited, guard: &Guard, mut dice: Dice) -> bool {
        if !dice.one_in(4) && (!self.read(client).await || guard.check().is_err()) {
            return false;
        }

        // Like a service, some holders work for a while, and save their state early if they have to stop.
        if dice.one_in(6) && timeout(dice.up_to(secs(4)), guard.lost()).await.is_ok() {
            self.judge.count("change of a holder that stops");
        }

        let is_removal = dice.one_in(8);
        let index = self.begin(is_removal);
        let (verb, written) = if is_removal {
            ("remove", client.call(|it| it.remove(TOPIC)).await)
        } else {
            ("set", client.call(|it| it.set(TOPIC, index.to_string())).await)
        };

        let written = written.map(drop);
        let answer = Answer::of(&format!("{verb} counter {index}"), &written);
        self.writes.borrow_mut()[index].answer = answer;
        written.is_ok()
    }

    /// Reads the value of the local agent, without the lock.
    pub(super) async fn peek(&self, user: &mut User) {
        let long_ago = trace::now().saturating_sub(TIME_TO_NOTICE);
        let client = user.limited(&self.judge).local_if(true);
        let Ok(value) = client.call(|it| it.get(TOPIC)).await else { return };

        if !value.as_ref().is_some_and(|value| value.may_be_old) {
            self.check("get without a warning", index_in(value), long_ago);
        }
    }

    async fn read(&self, client: &Limited) -> bool {
        let began = trace::now();
        match client.call(|it| it.get(TOPIC)).await {
            Ok(value) => {
                self.check("get under a lock", index_in(value), began);
                true
            }
            Err(error) => {
                trace::note(format!("get counter: {error}"));
                false
            }
        }
    }

    fn begin(&self, is_removal: bool) -> usize {
        let mut writes = self.writes.borrow_mut();
        writes.push(Write { began: trace::now(), answer: Answer::Unknown, is_removal });
        writes.len() - 1
    }

    /// Checks that a value is at least as new as all changes that were confirmed by a time.
    fn check(&self, call: &str, value: Option<usize>, time: Duration) {
        self.judge.count(&format!("checked: {call}"));
        let writes = self.writes.borrow();
        let expected = writes.iter().rposition(|write| write.answer.is_confirmed_by(time));

        // An absent value does not say which removal it stems from.
        let may_remove = |write: &Write| write.is_removal && write.answer != Answer::Refused;
        let read = value.or_else(|| writes.iter().rposition(may_remove));

        let answer = read.map(|index| writes[index].answer);
        if answer == Some(Answer::Refused) {
            self.judge.fail(format!("{call} returns the refused counter {value:?}"));
        } else if let Some(expected) = expected
            && read < Some(expected)
        {
            let excuse = self.judge.if_disks_lost(writes[expected].began);
            let text =
                format!("{call} returns the counter {value:?}, although {expected} is confirmed");
            self.judge.fail_unless(excuse, text);
        }
    }
}

fn index_in(value: Option<Value>) -> Option<usize> {
    value.map(|value| index_of(&value.payload))
}

mod tests {
    use super::*;
    use crate::fleet::{Fleet, Setup};

    const SET: bool = false;
    const REMOVAL: bool = true;

    /// Returns the judge of a `get` after changes that have all got the same answer.
    fn get_after(changes: &[bool], answer: Answer, value: Option<usize>) -> Rc<Judge> {
        let counter = Counter::new(Judge::of_three());
        for is_removal in changes {
            let index = counter.begin(*is_removal);
            counter.writes.borrow_mut()[index].answer = answer;
        }

        counter.check("get", value, trace::now());
        counter.judge
    }

    #[test]
    fn only_the_last_confirmed_change_passes() {
        let confirmed = Answer::Confirmed(Duration::ZERO);
        get_after(&[SET, SET], confirmed, Some(1)).expect_excuses(&[]);
        get_after(&[SET, REMOVAL], confirmed, None).expect_excuses(&[]);

        for (changes, value) in
            [([SET, SET], Some(0)), ([SET, REMOVAL], Some(0)), ([REMOVAL, SET], None)]
        {
            get_after(&changes, confirmed, value).expect_violation("although 1 is confirmed");
        }
    }

    #[test]
    fn old_value_without_a_warning_fails() {
        let setup = Setup::of(1);
        let mut fleet = Fleet::new(setup, Dice::new(0));
        fleet.start_all(&[0]);
        fleet.call(0, async |client| client.set(TOPIC, "0").await.unwrap());

        let counter = Counter::new(Rc::clone(&fleet.judge));
        for _ in 0..2 {
            let index = counter.begin(SET);
            counter.writes.borrow_mut()[index].answer = Answer::Confirmed(trace::now());
        }
        fleet.wait(TIME_TO_NOTICE);

        fleet.run(0, async move {
            counter.peek(&mut User::connect("n0".into(), setup, Dice::new(0)).await).await;
        });
        fleet.judge.expect_violation("get without a warning returns the counter Some(0)");
    }

    #[test]
    fn refused_value_fails() {
        get_after(&[SET], Answer::Refused, Some(0)).expect_violation("the refused counter");
    }
}
