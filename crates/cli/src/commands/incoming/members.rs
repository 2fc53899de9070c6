//! Detects membership changes by comparing member lists.

use super::batch::{Batch, Item};
use crate::{
    commands::calls::POLL,
    report::{MemberLine, Role},
};
use roundelay_client::{
    api::{Failure, v1},
    link::{Link, Policy},
};
use roundelay_program::output::PeerState;
use std::collections::BTreeMap;
use tokio::{sync::mpsc, time::sleep};

/// The last reported state of each node in the list.
type Known = BTreeMap<String, MemberLine>;

pub(super) async fn read(mut link: Link, batches: mpsc::Sender<Batch>) -> anyhow::Result<()> {
    link.repeat_with(Policy::Open, &mut Known::new(), async |known, link| {
        loop {
            if let Some(members) = member_list(link).await? {
                let items: Vec<_> = changes(known, members).map(Item::Member).collect();
                if !items.is_empty() {
                    batches.send(Batch { items, blocks: Vec::new(), position: None }).await?;
                }
            }
            sleep(POLL).await;
        }
    })
    .await
}

/// The member list, or None while the agent is outside its group and knows little about others.
async fn member_list(link: &Link) -> anyhow::Result<Option<Vec<MemberLine>>> {
    let mut calls = link.agent.calls.clone();
    let answer = link.agent.promptly(calls.members(v1::MembersRequest {})).await?;
    if let Err(error) = &answer
        && matches!(Failure::of(error), Failure::RefusedForNow | Failure::Unknown(_))
    {
        // An observer is looking for another member.
        return Ok(None);
    }
    let v1::MembersResponse { view, members, .. } = link.check(answer)?.into_inner();
    Ok((view > 0).then(|| members.into_iter().map(MemberLine::from).collect()))
}

fn changes(
    known: &mut Known,
    members: Vec<MemberLine>,
) -> impl Iterator<Item = MemberLine> + use<> {
    let mut before = std::mem::take(known);
    let mut changes = Vec::new();
    for member in members {
        let old = before.remove(&member.name);
        let is_joining = member.state == PeerState::Up && member.role == Role::Outside;
        if member.state == PeerState::Suspect || is_joining {
            known.extend(old.map(|old| (member.name, old)));
            continue;
        }
        let old = match old {
            Some(old) if has_restarted(&old, &member) => {
                changes.push(MemberLine { state: PeerState::Down, ..old });
                None
            }
            old => old,
        };
        match old {
            Some(old) if !is_change(&old, &member) => {}
            Some(old) if member.state == PeerState::Left => changes.push(as_left(old)),
            // A new watcher also reports a node that has left. Its handler may have seen that node before.
            _ => changes.push(member.clone()),
        }
        known.insert(member.name.clone(), member);
    }

    let unlisted = before.into_values().filter(|old| old.state != PeerState::Left);
    changes.into_iter().chain(unlisted.map(as_left))
}

/// A node that has left keeps its last role and address, so that a handler recognizes it.
fn as_left(old: MemberLine) -> MemberLine {
    MemberLine { state: PeerState::Left, ..old }
}

/// Whether a node has stopped and returned between two lists.
fn has_restarted(old: &MemberLine, new: &MemberLine) -> bool {
    let is_running = |line: &MemberLine| line.state == PeerState::Up && !line.instance.is_empty();
    is_running(old) && is_running(new) && old.instance != new.instance
}

/// A dead node changes its role when the group removes it, which is no news.
fn is_change(old: &MemberLine, new: &MemberLine) -> bool {
    let has_moved = old.role != new.role || old.address != new.address;
    old.state != new.state || new.state == PeerState::Up && has_moved
}

#[cfg(test)]
mod tests {
    use super::*;
    use PeerState::{Down, Left, Suspect, Up};

    #[test]
    fn new_role_or_address_is_a_change() {
        let mut known = Known::new();
        let member = MemberLine::member("a", Up);
        let moved = MemberLine { address: Some("10.0.0.2:7464".into()), ..member.clone() };
        let retired = MemberLine { role: Role::Observer, ..moved.clone() };

        for line in [member, moved, retired] {
            assert_eq!(changes(&mut known, vec![line.clone()]).count(), 1);
            assert_eq!(changes(&mut known, vec![line]).count(), 0);
        }
    }

    #[test]
    fn quick_restart_is_two_changes() {
        let mut known = Known::new();
        let line =
            |run: &'static str| MemberLine { instance: run.into(), ..MemberLine::member("a", Up) };

        let found =
            ["1", "1", "2"].into_iter().flat_map(|run| changes(&mut known, vec![line(run)]));
        assert_eq!(found.map(|it| it.state).collect::<Vec<_>>(), [Up, Down, Up]);
    }

    #[test]
    fn suspicion_is_no_change() {
        let mut known = Known::new();
        let line = |state| MemberLine::member("a", state);
        let states = [Left, Up, Suspect, Up, Suspect, Down, Down, Up, Left, Left].into_iter();
        let found = states.flat_map(|state| changes(&mut known, vec![line(state)]));
        assert_eq!(found.map(|it| it.state).collect::<Vec<_>>(), [Left, Up, Down, Up, Left]);
    }

    #[test]
    fn new_watcher_hears_once_of_each_node_that_is_away() {
        let mut known = Known::new();
        let list = || vec![MemberLine::member("a", Down), MemberLine::member("b", Left)];
        let mut states = |list| changes(&mut known, list).map(|it| it.state).collect::<Vec<_>>();

        assert_eq!(states(list()), [Down, Left]);
        assert_eq!(states(list()), []);
        assert_eq!(states(Vec::new()), [Left]);
    }
}
