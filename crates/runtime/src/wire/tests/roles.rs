//! Plans and zones.

use super::*;
use roundelay_core::roles::{self, Absent, Plan, SIZE_MIN, Voter};
use std::time::Duration;

impl Random {
    pub(super) fn roles(&mut self) -> roles::Message {
        match self.below(9) {
            0 => return roles::Message::Zone(self.name()),
            1 => {
                return roles::Message::Leaving(
                    self.view().members.iter().map(|it| it.life).collect(),
                );
            }
            2 => return roles::Message::Stopping { view: self.number(), position: self.number() },
            3 => return roles::Message::SlowDisk(Duration::from_millis(self.below(9000) as u64)),
            4 => {
                return roles::Message::Retired(
                    self.view().members.iter().map(|it| it.life).collect(),
                );
            }
            5 => return roles::Message::Stalled(Duration::from_millis(self.below(9000) as u64)),
            6 => return roles::Message::CannotSave,
            7 => return roles::Message::FullDisk(self.below(2) == 0),
            _ => {}
        }

        let [group_id, origin] = self.numbers();
        let size = self.maybe(|random| SIZE_MIN + random.below(MEMBERS_MAX - SIZE_MIN + 1));
        let view = self.view();
        let voter =
            |member: &Member| Voter::new(member.name.clone(), member.life, self.maybe(Self::name));

        let mut voters: Vec<Voter> = view.members.iter().map(voter).collect();
        let absent = voters.split_off(1 + self.below(voters.len()));
        let has_witness = voters.len() == 2 && !absent.is_empty();

        let mut plan = Plan::new(group_id, origin, view.number, size, voters);
        plan.absent = Absent::new(absent, has_witness);
        roles::Message::Plan(plan.into())
    }
}

fn voter(name: &str, zone: &str) -> v1::Voter {
    v1::Voter { name: name.into(), instance: vec![7; 16].into(), zone: zone.into() }
}

fn decode_plan(size: u32, voters: Vec<v1::Voter>) -> Result<Option<Message>, WireError> {
    let plan = v1::Plan { group_id: 1, origin: 1, view: 1, size, voters, ..v1::Plan::default() };
    decode_kind(v1::message::Kind::Roles(v1::Roles { body: Some(v1::roles::Body::Plan(plan)) }))
}

#[test]
fn impossible_plans_are_errors() {
    let one = || vec![voter("a", "")];
    assert!(decode_plan(0, one()).unwrap().is_some());

    let too_many = (0..=MEMBERS_MAX).map(|number| voter(&format!("p{number}"), "")).collect();
    for (size, voters, field) in [
        (2, one(), "size"),
        (65, one(), "size"),
        (7, Vec::new(), "number of members"),
        (7, too_many, "number of members"),
        (7, vec![voter("a", "east"), voter("a", "west")], "list of members"),
        (7, vec![voter("a", "two\nlines")], "name"),
    ] {
        assert_eq!(decode_plan(size, voters), Err(WireError::Field(field)));
    }
}

#[test]
fn unknown_message_about_roles_is_skipped() {
    assert_eq!(decode_kind(v1::message::Kind::Roles(v1::Roles { body: None })), Ok(None));
}
