//! The form of a plan in recordings. A plan without absent members keeps the bytes and the hash that it had in version 0.1.4.

use super::{Absent, Plan};
use core::hash::{Hash, Hasher};

impl Plan {
    fn later_fields(&self) -> Option<&Absent> {
        (!self.absent.members.is_empty()).then_some(&self.absent)
    }
}

impl Hash for Plan {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.group_id, self.origin, self.view, self.size, &self.voters, self.size_age).hash(state);
        if let Some(fields) = self.later_fields() {
            fields.hash(state);
        }
    }
}

/// Formats with names, such as JSON, use the derived functions.
#[cfg(feature = "serde")]
mod encoding {
    use super::Plan;
    use crate::extended::Extended;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    impl Serialize for Plan {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            if to.is_human_readable() {
                return Self::serialize(self, to);
            }

            let extended = Extended::new(self.size, self.later_fields());
            (self.group_id, self.origin, self.view, extended, &self.voters, self.size_age)
                .serialize(to)
        }
    }

    impl<'de> Deserialize<'de> for Plan {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            if from.is_human_readable() {
                return Self::deserialize(from);
            }

            let (group_id, origin, view, extended, voters, size_age) =
                Deserialize::deserialize(from)?;
            let (size, absent) = Extended::split(extended);
            Ok(Self { group_id, origin, view, size, voters, size_age, absent })
        }
    }
}

#[cfg(all(test, feature = "recording"))]
mod tests {
    use super::*;
    use crate::{id::InstanceId, roles::Voter, testing::name};
    use alloc::vec;

    #[test]
    fn absent_members_survive_a_recording() {
        let voter = |node| Voter::new(name(node), InstanceId(7), None);
        let plain = Plan::new(1, 2, 3, Some(4), vec![voter(0), voter(1)]);
        let released = (1_u64, 2_u64, 3_u64, Some(4_usize), &plain.voters, 0_u64);
        assert_eq!(postcard::to_vec(&plain), postcard::to_vec(&released));

        let plan = Plan { absent: Absent::new(vec![voter(2)], true), ..plain };
        assert_eq!(postcard::from_bytes(&postcard::to_vec(&plan).unwrap()), Ok(plan));
    }
}
