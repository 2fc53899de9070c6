//! A detached lock outlasts its client, its machine and a power failure of all, until it is released or expires.

use super::user::User;
use crate::{judge::Judge, secs, trace};
use roundelay_client::ErrorKind;
use std::{cell::RefCell, rc::Rc, time::Duration};

const NAME: &str = "maintenance";
const TTL: Duration = secs(60);

pub(super) struct Detached {
    judge: Rc<Judge>,
    /// The last hold, until a client begins to release it.
    hold: RefCell<Option<Hold>>,
}

struct Hold {
    id: String,
    asked: Duration,
    /// From this time on, any machine releases it.
    needed_until: Duration,
}

impl Detached {
    pub(super) fn new(judge: Rc<Judge>) -> Self {
        Self { judge, hold: RefCell::default() }
    }

    /// Releases the lock if it is no longer needed, and otherwise tries to get it.
    pub(super) async fn compete(&self, user: &mut User) {
        let done = self.hold.borrow_mut().take_if(|hold| hold.needed_until <= trace::now());
        if let Some(hold) = done {
            return self.release(user, hold).await;
        }

        let asked = trace::now();
        let acquired = user.limited(&self.judge).lock_call(|it| it.acquire(NAME, TTL)).await;
        trace::note(format!("acquire {NAME}: {:?}", acquired.as_ref().map(|hold| &hold.id)));

        if let Ok(hold) = acquired {
            let needed_until = trace::now() + user.dice.time(&[3_000, 40_000]);
            self.on_grant(Hold { id: hold.id, asked, needed_until });
        }
    }

    async fn release(&self, user: &mut User, hold: Hold) {
        let released = user.limited(&self.judge).call(|it| it.release(NAME, &hold.id)).await;
        trace::note(format!("release {NAME}: {released:?}"));

        if released.is_err_and(|error| error.kind() == ErrorKind::Lost) {
            self.on_end(&hold);
        }
    }

    fn on_grant(&self, hold: Hold) {
        self.judge.count("checked: detached lock");
        if let Some(earlier) = self.hold.replace(Some(hold)) {
            self.on_end(&earlier);
        }
    }

    /// Checks a hold that has ended without a release.
    fn on_end(&self, hold: &Hold) {
        if trace::now() < hold.asked + TTL {
            let text = format!("the detached lock {} has ended early", hold.id);
            self.judge.fail_unless(self.judge.if_disks_lost(hold.asked), text);
        }
    }
}

mod tests {
    use super::*;

    #[test]
    fn grant_within_the_time_to_live_fails() {
        let detached = Detached::new(Judge::of_three());
        let grant = |id: &str| {
            let now = trace::now();
            detached.on_grant(Hold { id: id.into(), asked: now, needed_until: now });
        };

        grant("first");
        trace::advance(TTL);
        grant("second");
        detached.judge.expect_excuses(&[]);

        trace::advance(secs(59));
        grant("third");
        detached.judge.expect_violation("the detached lock second has ended early");
    }
}
