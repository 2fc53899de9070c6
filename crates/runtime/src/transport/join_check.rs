//! Asks the nodes at the join addresses whether they are in another group (V13).

use super::{
    HANDSHAKE_TIMEOUT,
    dialer::{Connector, DialError},
};
use crate::{
    host::net::lookup_host,
    sync::lock,
    wire::{Hello, Welcome},
};
use futures_util::future::join_all;
use roundelay_core::{
    View,
    stray::{Answer, Contact, JoinCheck, Memory, Stance, Standing},
};
use std::{
    cell::Cell,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// The number of addresses that are asked at once. Twice as many follow after each [`WAVE_PAUSE`], unless an answer has
/// settled the check.
const FIRST_WAVE: usize = 8;
const WAVE_PAUSE: Duration = Duration::from_millis(250);
/// The maximum number of machines that are asked for one DNS name.
const MACHINES_MAX: usize = 64;

/// Applies a change to a check.
type Update<'a> = dyn Fn(&dyn Fn(&mut JoinCheck)) + Sync + 'a;

impl Connector {
    /// Asks in rounds, until the check is settled or `running` closes.
    pub(crate) async fn check_join(self, mut running: watch::Receiver<()>) {
        tokio::select! {
            () = self.ask_in_rounds() => {}
            _ = running.changed() => {}
        }
    }

    /// Runs one round of a check that knows only the members of this view.
    pub(crate) async fn find_other_group(self, view: Option<View>) -> Option<Contact> {
        let joins = self.me.admission.strays.joins();
        let mut check = JoinCheck::new(self.me.name.clone(), joins, Some(Memory::default()));
        if let Some(view) = &view {
            for member in &view.members[..] {
                check.on_member(&member.name);
            }
        }

        let check = Mutex::new(check);
        self.ask_round(&|change| change(&mut lock(&check))).await;

        let Standing::Stray(other) = lock(&check).standing() else { return None };
        Some(other)
    }

    async fn ask_in_rounds(&self) {
        let admission = &self.me.admission;
        while !admission.strays.is_settled() {
            // Nobody refuses a caller without a group.
            admission.wait_group().await;
            self.ask_round(&|change| admission.strays.update(change)).await;

            // A long list of machines that are all gone must not keep this node busy.
            let waves = admission.strays.joins().len().div_ceil(FIRST_WAVE);
            sleep(ROUND_PAUSE * waves as u32).await;
        }
    }

    /// Asks the machines of all join addresses, until the check is settled. One that does not answer in time is unreachable.
    async fn ask_round(&self, update: &Update<'_>) {
        let joins = self.me.admission.strays.joins();
        let round = in_waves(&joins, update, |join| self.ask_all(join, update));
        let _ = timeout(HANDSHAKE_TIMEOUT, round).await;

        update(&JoinCheck::end_round);
    }

    /// Asks all machines of one join address.
    async fn ask_all(&self, join: &str, update: &Update<'_>) {
        let Ok(addresses) = lookup_host(join).await else { return };
        let mut addresses: Vec<String> = addresses.map(|address| address.to_string()).collect();
        for address in &addresses {
            update(&|check| check.on_resolved(join, address));
        }

        addresses.truncate(MACHINES_MAX);
        let others = &AtomicUsize::new(addresses.len());
        let ask = |address| async move {
            let Some(answer) = self.ask(address).await else { return };

            // A DNS name lists this node beside the others, and its own answer says nothing about them.
            if answer != Answer::Myself || others.fetch_sub(1, Ordering::Relaxed) == 1 {
                update(&|check| check.on_answer(join, answer.clone()));
            }
        };
        in_waves(&addresses, update, ask).await;
    }

    /// Asks one machine. Most refusals are only a text. So this calls
    /// again without naming its group: if the answer changes, the group was the reason.
    async fn ask(&self, address: &str) -> Option<Answer> {
        let hello = || Hello { wants_link: false, ..self.hello(None, false) };
        let reason = match self.call(address, hello).await {
            Ok((Welcome { stance: Stance::Shares, .. }, ..)) => return Some(Answer::OwnGroup),
            Ok((welcome, ..)) => return Some(Answer::Welcome(welcome.name)),
            Err(DialError::Myself) => return Some(Answer::Myself),
            Err(DialError::Refused(reason)) => reason,
            // The node runs, and does not say which group it is in. Unless it has been a member, that may be another one.
            Err(DialError::Mismatch(other)) => {
                return Some(Answer::OtherGroup(Some(other.name().clone()), Stance::Grants));
            }
            Err(_) => return None,
        };

        let without_group = || Hello { group: None, origin: 0, ..hello() };
        let answer = match self.call(address, without_group).await {
            Ok((Welcome { name, stance, .. }, ..)) => Answer::OtherGroup(Some(name), stance),
            // The other group also has a node with the name of this one.
            Err(DialError::Refused(other)) if other != reason => {
                Answer::OtherGroup(None, Stance::Grants)
            }
            Err(_) => return None,
        };

        // Another reason, such as an earlier instance with this name, may have passed meanwhile.
        match self.call(address, hello).await {
            Err(DialError::Refused(again)) if again == reason => Some(answer),
            _ => None,
        }
    }
}

/// Asks at these addresses in growing waves. The first answers usually settle the check, and the rest is skipped.
async fn in_waves<'a, F: Future<Output = ()>>(
    addresses: &'a [String],
    update: &Update<'_>,
    ask: impl Fn(&'a str) -> F,
) {
    let asking = addresses.iter().enumerate().map(|(index, address)| {
        let wave = (index / FIRST_WAVE + 1).ilog2();
        let ask = ask(address);

        async move {
            sleep(WAVE_PAUSE * wave).await;
            if !is_settled(update) {
                ask.await;
            }
        }
    });

    let asking: Vec<_> = asking.collect();
    join_all(asking).await;
}

fn is_settled(update: &Update<'_>) -> bool {
    let is_settled = Cell::new(false);
    update(&|check| is_settled.set(check.is_settled()));
    is_settled.get()
}
