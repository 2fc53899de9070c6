//! A node behaves like the stack within it, and claims only the rules that it follows.

use super::*;
use crate::{
    gossip, multicast, stack,
    testing::{Group, MS},
    tokenring::{self, Access, LockName, Wait},
    trace::TraceHasher,
};
use core::hash::{Hash, Hasher as _};

fn config(node: usize, instance: InstanceId) -> Config {
    let config = stack::tests::config(node, 3, instance.0, false);
    let gossip =
        gossip::Config { name: config.name.clone(), life: instance, ..gossip::tests::tree() };
    Config { gossip: Some(gossip), ..config }
}

/// Starts a group of three, gives one member the commands, and returns a hash of all events.
fn hash_of_run<P: Protocol>(create: fn(Config) -> P, commands: Vec<P::Command>) -> u64 {
    let mut group = Group::new(3, 1, |node| create(config(node, InstanceId(node as u128))));
    group.start();
    for command in commands {
        group.command(0, command);
        group.run(3000 * MS);
    }

    let mut hasher = TraceHasher::default();
    group.events.hash(&mut hasher);
    hasher.finish()
}

/// Recordings rely on this: both kinds of enums have their variants in the same order.
#[test]
fn node_and_stack_emit_the_same_events() {
    let lock = LockName::default_lock();
    let lock =
        tokenring::Command::Lock { lock, ticket: 1, access: Access::Exclusive, wait: Wait::Queue };
    let send = multicast::Command::Send { ticket: 2, payload: "hello".into() };
    let commands = [Command::Start, Command::Lock(lock), Command::Order(send), Command::Leave];

    let of_node = hash_of_run(Node::new, commands.to_vec());
    let with_rules_of_node = |config: Config| Stack::keeping_id(config.marked(rules::NODE));
    let of_stack = hash_of_run(with_rules_of_node, commands.map(Into::into).to_vec());

    assert_eq!(of_node, of_stack);
}

#[test]
fn node_claims_its_own_rules_whatever_the_settings_say() {
    let unmarked = InstanceId(7);
    for given in [unmarked, rules::mark(unmarked, 1), rules::mark(unmarked, rules::NODE + 1)] {
        let mut group = Group::new(3, 1, |node| Node::new(config(node, given)));
        group.start();
        group.command(0, Command::Start);
        group.run(3000 * MS);

        let node = &group.machines[&0];
        assert_eq!(rules::known_to(node.instance()), rules::NODE);
        assert!(node.view().unwrap().members.iter().all(|member| member.life == node.instance()));
    }
}

#[test]
fn stack_claims_the_current_rules() {
    let stack = Stack::new(config(0, InstanceId(7)));
    assert_eq!(rules::known_to(stack.instance()), rules::CURRENT);
}

#[cfg(feature = "recording")]
#[test]
fn replay_has_the_id_of_the_recorded_node() {
    use crate::recording::{self, Header, Recorder};

    let config = Config { life: InstanceId(7), ..config(0, InstanceId(7)) };
    let header = Header { version: "1.2.3".into(), config, seed: [0; 32], started: 0 };
    let mut bytes = Vec::new();
    Recorder::new(&header, &mut bytes).unwrap();

    let (recorded, _) = recording::header(&bytes).unwrap().unwrap();

    assert_eq!(Stack::for_replay(&recorded).instance(), Node::new(header.config).instance());
}
