//! A break stops the holders that its lock has at one moment, and no later ones.

use super::{Access, Holder, Locks};
use crate::{
    manual::{DEFAULT_TTL, on_slowest_clock},
    trace,
    workload::user::{Answer, User},
};
use std::time::Duration;

/// One call of `break_lock`. Its index is the name of its caller.
pub(super) struct Break {
    lock: &'static str,
    began: Duration,
    answer: Answer,
    /// The fencing token and the access of each holder that it has stopped.
    stopped: Vec<(u64, Access)>,
}

impl Locks {
    pub(in crate::workload) async fn break_one(&self, user: &mut User) {
        let taken = self.taken();
        if taken.is_empty() {
            return;
        }

        let lock = user.dice.pick(&taken);
        let index = self.begin_break(lock);
        let client = user.limited(&self.judge);
        let broken = client.call(|it| it.break_lock(lock).by(&index.to_string())).await;

        self.end_break(index, Answer::of(&format!("break {index} of {lock}"), &broken));
    }

    pub(super) fn begin_break(&self, lock: &'static str) -> usize {
        let mut breaks = self.breaks.borrow_mut();
        breaks.push(Break {
            lock,
            began: trace::now(),
            answer: Answer::Unknown,
            stopped: Vec::new(),
        });
        breaks.len() - 1
    }

    pub(super) fn end_break(&self, index: usize, answer: Answer) {
        self.breaks.borrow_mut()[index].answer = answer;
    }

    /// Checks a holder that has heard who has broken its lock, as in `7 on n0`.
    pub(super) fn on_broken(&self, holder: &Holder, by: &str) {
        self.judge.count("checked: broken lock");
        let name = holder.request.name;
        let index = by.split(' ').next().and_then(|it| it.parse::<usize>().ok());

        let mut breaks = self.breaks.borrow_mut();
        let Some(call) = index.and_then(|it| breaks.get_mut(it)).filter(|it| it.lock == name)
        else {
            let excuse = self.judge.if_disks_lost(holder.granted);
            return self
                .judge
                .fail_unless(excuse, format!("{name} was broken by {by}, without a call"));
        };

        call.stopped.push((holder.fence, holder.request.access));
        let has_writer = call.stopped.iter().any(|(_, access)| *access == Access::Exclusive);
        if has_writer && call.stopped.len() > 1 {
            self.judge.fail(format!(
                "one break has stopped successive holders of {name}: {:?}",
                call.stopped
            ));
        }
    }

    /// Checks a holder that has worked until now. A broken lock is not renewed, even if its holder is out of reach.
    pub(super) fn check_not_broken(&self, holder: &Holder) {
        let name = holder.request.name;
        let ttl = on_slowest_clock(holder.request.ttl.unwrap_or(DEFAULT_TTL));
        let renewed = trace::now().saturating_sub(ttl);

        let is_ignored = |call: &Break| {
            call.lock == name
                && holder.granted <= call.began
                && call.answer.is_confirmed_by(renewed)
        };
        if self.breaks.borrow().iter().any(is_ignored) {
            self.judge.fail(format!("the holder of {name} has outlasted a break"));
        }
    }

    fn taken(&self) -> Vec<&'static str> {
        let locks = self.by_name.borrow();
        let taken =
            locks.iter().filter(|(_, lock)| lock.holders.iter().any(|it| it.strong_count() > 0));
        taken.map(|(name, _)| *name).collect()
    }
}
