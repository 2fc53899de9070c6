//! Holds: locks that belong to the group, and outlive the member that granted them.
//!
//! A client turns a granted lock into a *hold*, which every member stores. No member grants a lock that conflicts
//! with a hold. The client renews its hold through any member, so it depends on none of them. A hold ends when its
//! client releases it, or stops renewing it.
//!
//! Each change and each renewal is an *exchange*: it goes to all members of the view, and is complete when all have
//! replied. One member is therefore enough to carry the holds into the next view. `docs/internals/holds.md` has the
//! rules L1 to L17.
//!
//! | module | job |
//! | --- | --- |
//! | `hold`, `table`, `encoding` | a hold, the holds of one member, and their stored form |
//! | `machine`, `exchange` | the state of a member, its inputs, and the wait for all replies |
//! | `requests`, `changes` | takes, releases and breaks: at the member that is asked, and at every member |
//! | `renewals`, `expiry` | renewals, and the timers that they restart |
//! | `ahead` | the renewals of wedged members |
//! | `disk` | the saves that replies wait for |
//! | `views`, `timers` | carry the table from one view to the next, and the remaining times to a newcomer |

mod ahead;
mod changes;
mod disk;
mod encoding;
mod exchange;
mod expiry;
mod hold;
mod invariants;
mod machine;
mod mutation;
mod renewals;
mod requests;
mod table;
mod timers;
mod types;
mod views;

pub use disk::{Save, Saved};
pub use hold::{BadHoldId, BadNote, Hold, HoldId, NOTE_BYTES_MAX, Note, State, Terms, default_ttl};
pub use machine::Holds;
pub(crate) use machine::Notice;
pub use mutation::Mutation;
pub use table::TABLE_BYTES_MAX;
pub use types::{Answer, Body, Change, Command, Event, Message, Refusal, Renewal, Timer};
pub(crate) use views::{after_table, has_valid_table, stored_table};
