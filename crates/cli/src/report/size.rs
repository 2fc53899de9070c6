//! The report of `roundelay resize`.

use super::counted;
use roundelay::core::view::MEMBERS_MAX;
use roundelay_client::api::v1;
use serde::Serialize;

use roundelay_agent::health::MEMBERS_ADVISED_MAX;

/// The size of a group, and how close its agents can come to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SizeLine {
    /// None if every agent becomes a member.
    size: Option<usize>,
    members: usize,
    /// The number of running observers that can be promoted.
    promotable: usize,
    /// The number of members after all promotions and retirements. `GroupSize::wanted` can be larger, because it also
    /// counts observers that need other flags.
    expected: usize,
    /// The number of members that cannot retire.
    #[serde(skip)]
    fixed: usize,
}

impl SizeLine {
    /// Describes these nodes in a group of this size, which is 0 if the group has none.
    pub(crate) fn new(size: u32, nodes: &[v1::Member]) -> Self {
        let size = Some(size as usize).filter(|size| *size > 0);
        let is_promotable = |node: &&v1::Member| {
            node.promotion() == v1::Promotion::Possible && node.state() == v1::member::State::Up
        };

        let members = nodes.iter().filter(|node| node.member).count();
        let fixed = nodes.iter().filter(|node| node.member && !node.can_retire).count();
        let promotable = nodes.iter().filter(is_promotable).count();

        // A group keeps one place for a member that can observe, as in `Plan::places`.
        let places = size.map_or(MEMBERS_MAX, |size| size.max(fixed + 1).min(MEMBERS_MAX));
        let expected = places.min(members + promotable);
        Self { size, members, promotable, expected, fixed }
    }

    pub(super) fn describe(&self) -> String {
        let Self { members, expected, fixed, .. } = *self;
        let Some(size) = self.size else {
            return format!(
                "the group has {} and no size: every agent becomes a member, up to {MEMBERS_MAX}. `roundelay resize N` \
                 sets a size",
                counted(members, "member")
            );
        };

        let mut lines = vec![format!("the group keeps {size} members, and has {members}")];
        if expected > members {
            lines.push(format!("{} will be promoted", counted(expected - members, "observer")));
        } else if expected < members {
            let surplus = counted(members - expected, "member");
            lines.push(format!("{surplus} will observe from now on; running commands go on"));
        }

        if expected < size {
            lines.push(format!(
                "only {} can vote; further agents become members if they have the storage of the members",
                counted(expected, "agent")
            ));
        } else if expected > size {
            let one_more =
                if expected > fixed { ". One more member serves the observers" } else { "" };
            lines.push(format!(
                "{fixed} members stay, because they cannot observe: they run without a key on a network, or are \
                 not agents{one_more}"
            ));
        }

        if size > MEMBERS_ADVISED_MAX {
            lines.push(format!(
                "a group is designed for up to {MEMBERS_ADVISED_MAX} members; more make it slow"
            ));
        } else if size.is_multiple_of(2) {
            lines.push(format!("{size} members survive no more failures than {}", size - 1));
        }
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(size: u32, [automatic, fixed, promotable]: [usize; 3]) -> String {
        let up = v1::Member { state: v1::member::State::Up.into(), ..<_>::default() };
        let nodes = [
            vec![v1::Member { member: true, can_retire: true, ..up.clone() }; automatic],
            vec![v1::Member { member: true, ..up.clone() }; fixed],
            vec![
                v1::Member { promotion: v1::Promotion::Possible.into(), ..up.clone() };
                promotable
            ],
            vec![v1::Member { promotion: v1::Promotion::Never.into(), ..up }],
        ];
        SizeLine::new(size, &nodes.concat()).describe()
    }

    #[test]
    fn report_says_what_will_happen() {
        assert_eq!(describe(7, [7, 0, 9]), "the group keeps 7 members, and has 7");

        for (size, nodes, text) in [
            (9, [7, 0, 9], "2 observers will be promoted"),
            (9, [7, 0, 1], "1 observer will be promoted\nonly 8 agents can vote"),
            (3, [7, 0, 0], "4 members will observe"),
            (
                3,
                [2, 4, 0],
                "1 member will observe from now on; running commands go on\n4 members stay",
            ),
            (3, [1, 4, 0], "and has 5\n4 members stay"),
            (3, [0, 3, 2], "1 observer will be promoted\n3 members stay"),
            (3, [1, 3, 0], "One more member serves the observers"),
            (4, [4, 0, 0], "no more failures than 3"),
            (0, [2, 0, 0], "2 members and no size"),
        ] {
            assert!(describe(size, nodes).contains(text), "{}", describe(size, nodes));
        }
    }
}
