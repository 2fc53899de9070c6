//! Asks the nodes at the join addresses whether they are in another group (V13).

use super::{
    HANDSHAKE_TIMEOUT,
    dialer::{Connector, DialError},
};
use crate::wire::{Hello, Welcome};
use futures_util::future::join_all;
use roundelay_core::stray::{Answer, JoinCheck, Stance};
use std::time::Duration;
use tokio::{
    net::lookup_host,
    sync::watch,
    time::{sleep, timeout},
};

const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// The pause between two looks at whether the node has a group yet.
const GROUP_POLL: Duration = Duration::from_millis(20);
/// The maximum number of machines that are asked for one DNS name.
const MACHINES_MAX: usize = 64;

impl Connector {
    /// Asks in rounds, until the check is settled or `running` closes.
    pub(crate) async fn check_join(self, mut running: watch::Receiver<()>) {
        tokio::select! {
            () = self.ask_in_rounds() => {}
            _ = running.changed() => {}
        }
    }

    async fn ask_in_rounds(&self) {
        let admission = &self.me.admission;
        while let Some(joins) = admission.strays.unsettled() {
            // Nobody refuses a caller without a group.
            if admission.group().0.is_none() {
                sleep(GROUP_POLL).await;
                continue;
            }

            // A machine that does not answer in time is unreachable in this round.
            let round = join_all(joins.iter().map(|join| self.ask_all(join)));
            let _ = timeout(HANDSHAKE_TIMEOUT, round).await;
            admission.strays.update(JoinCheck::end_round);

            sleep(ROUND_PAUSE).await;
        }
    }

    /// Asks all machines of one join address.
    async fn ask_all(&self, join: &str) {
        let strays = &self.me.admission.strays;
        let Ok(addresses) = lookup_host(join).await else { return };
        let addresses: Vec<String> = addresses.map(|address| address.to_string()).collect();

        for address in &addresses {
            strays.update(|check| check.on_resolved(join, address));
        }
        if strays.unsettled().is_none() {
            return;
        }

        join_all(addresses.iter().take(MACHINES_MAX).map(async |address| {
            if let Some(answer) = self.ask(address).await {
                strays.update(|check| check.on_answer(join, answer));
            }
        }))
        .await;
    }

    /// Asks one machine. A refusal is only a text, which differs between versions. So this calls
    /// again without naming its group: if the answer changes, the group was the reason.
    async fn ask(&self, address: &str) -> Option<Answer> {
        let hello = || Hello { wants_link: false, ..self.hello(None, false) };
        let reason = match self.call(address, hello).await {
            Ok((welcome, ..)) => return Some(Answer::Welcome(welcome.name)),
            Err(DialError::Refused(reason)) => reason,
            Err(_) => return None,
        };

        match self.call(address, || Hello { group: None, origin: 0, ..hello() }).await {
            Ok((Welcome { name, stance, .. }, ..)) => Some(Answer::OtherGroup(Some(name), stance)),
            // The other group also has a node with the name of this one.
            Err(DialError::Refused(other)) if other != reason => {
                Some(Answer::OtherGroup(None, Stance::Grants))
            }
            Err(_) => None,
        }
    }
}
