//! The incidents of three machines with disks. Any two of them must continue.
//!
//! Only the steps of an incident decide which two those are. They may wait only for the messages of the third.

use super::incidents::Outcome;
use crate::{
    dice::{Dice, ms},
    excuse::Excuse,
    goal::CONTINUES,
    network::{Cut, Rule},
    run::{Run, progress::STANDSTILL_TIME},
    scenario::Absence,
    system::SystemUnderTest,
};
use core::time::Duration;
use roundelay_core::{id::NodeId, time::Time};

/// Within this time, a machine that returns has all data of the only member.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);
/// How long a machine loses packets before its network fails.
const LOSSY_TIME: Duration = Duration::from_secs(25);

impl<P: SystemUnderTest> Run<'_, P> {
    pub(super) fn go_on_without_one(&mut self, absence: Absence, dice: &mut Dice) -> Outcome {
        let [third, second, first] = dice.shuffled(self.members())[..] else {
            return self.ensure(CONTINUES, "not all three machines are members", false);
        };

        let has_work = dice.chance(500);
        if has_work {
            self.add_work(dice);
        }

        match absence {
            Absence::Fading => self.fade(third, [first, second], dice)?,
            Absence::Lossy => {
                self.sim.network.add([Rule::stalls(third, dice.pick(&[200, 350, 600]))]);
                self.pass(dice.up_to(LOSSY_TIME))?;
                self.fade(third, [first, second], dice)?;
            }
            Absence::DuringReboot => self.fail_during_reboot(third, [first, second], dice)?,
            Absence::AfterLastMember => {
                self.stop_one_by_one(&[first, second])?;
                self.restart(second, true);
                self.pass(CATCH_UP_TIME)?;
                self.kill(third);
                self.restart(first, true);
            }
        }

        // Only a machine that takes part in a view change as it fails can be left with the only copy of a message.
        let is_sick = matches!(absence, Absence::Fading | Absence::Lossy);
        self.expect_two(third, is_sick && has_work, dice)?;
        self.sim.heal();
        Ok(())
    }

    /// Cuts the links of a machine, one direction after the other.
    fn fade(&mut self, sick: NodeId, others: [NodeId; 2], dice: &mut Dice) -> Outcome {
        let pause = dice.pick(&[ms(0), ms(2000), ms(8000)]);
        let links = others.into_iter().flat_map(|other| [(sick, other), (other, sick)]);

        for (from, to) in dice.shuffled(links) {
            let cut = Cut { from, to, since: self.sim.now(), until: Time::MAX };
            self.sim.network.add([Rule::cut(cut)]);
            self.pass(dice.up_to(pause))?;
        }
        Ok(())
    }

    /// One machine stops or crashes, and another one dies before it returns. The one that stays may restart, too.
    fn fail_during_reboot(
        &mut self,
        dying: NodeId,
        [staying, rebooting]: [NodeId; 2],
        dice: &mut Dice,
    ) -> Outcome {
        let is_orderly = dice.chance(500);
        if is_orderly {
            self.terminate(rebooting);
            self.await_exit(&[rebooting])?;
        } else {
            self.kill(rebooting);
        }

        // Without logs, two of three members that crash in one view lose too much memory (V5).
        if is_orderly || !self.scenario.has_log(rebooting) || dice.chance(500) {
            self.await_working_group()?;
        }
        self.pass(dice.up_to(ms(3000)))?;
        self.kill(dying);

        self.pass(dice.up_to(ms(5000)))?;
        if dice.chance(300) {
            self.kill(staying);
            self.restart(staying, true);
        }
        self.restart(rebooting, true);
        Ok(())
    }

    /// The other two machines must form a view, and complete new work in it.
    fn expect_two(&mut self, third: NodeId, may_wait: bool, dice: &mut Dice) -> Outcome {
        let are_members = |run: &Self| {
            let members = run.members();
            run.newest_view().is_some_and(|view| view.position(third).is_none())
                && members.len() == 2
        };
        let has_continued = self.wait_for(STANDSTILL_TIME, are_members)?;

        // The requests of the third machine end with it.
        if self.sim.runs(third) {
            self.kill(third);
        }
        if may_wait && !has_continued && self.explain_standstill().is_some() {
            return self.skip(Excuse::OnlyCopyOnThird);
        }
        self.ensure(CONTINUES, "two of three machines do not continue", has_continued)?;

        self.add_work(dice);
        self.reach_goals(|_| None).map(drop)
    }
}
