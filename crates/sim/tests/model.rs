//! Model checking: explores all orders of events in small groups.
//!
//! ```text
//! make model                                           all explorations
//! cargo test --workspace --test simulator -- model     the short ones
//! cargo test --workspace --test simulator -- --include-ignored --nocapture two_senders
//!                                                      a single one, with its counts
//! ```
//!
//! `adapter.rs` defines the states, the steps, and the limits of the exploration. The groups are in
//! `lock.rs`, `holds.rs`, `bootstrap.rs`, `order.rs`, `force.rs`, `views.rs` and `witness.rs`. `mutations.rs` leaves out rules, and
//! prints the shortest path to a violation. Each exploration prints one line:
//!
//! * *states*: the number of different states; the invariants hold in all of them;
//! * *transitions*: the number of steps between them, without those that change nothing;
//! * *depth*: the distance of the farthest state;
//! * *exhausted* if there are no other states, or *bound* if there are more beyond this depth.
//!
//! A violation is printed with the steps that lead to it. Each line has the node, its input and
//! its effects.
//!
//! A model without activity would prove nothing. So each exploration has goals, such as a delivery
//! at every member, and fails if no state reaches them.

mod adapter;
mod bootstrap;
mod check;
mod force;
mod holds;
mod lock;
mod member;
mod mutations;
mod order;
mod restart;
mod shared;
mod stray;
mod views;
mod witness;
