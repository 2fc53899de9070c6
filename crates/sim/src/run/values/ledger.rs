//! The safety properties of values.

use crate::{sim::Step, system::SystemUnderTest};
use bytes::Bytes;
use roundelay_core::{
    gossip::{self, Topic},
    id::NodeId,
    protocol::Input,
    stack::{Command, Event},
    values::{self, Value, Version},
};
use std::collections::BTreeMap;

type Versions = BTreeMap<Topic, Version>;

#[derive(Default)]
pub(super) struct Ledger {
    /// The content of each change that was published.
    published: BTreeMap<(Topic, Version), Option<Bytes>>,
    /// The versions that the running instance of each node has reported.
    current: BTreeMap<NodeId, Versions>,
}

impl Ledger {
    pub(super) fn check<P: SystemUnderTest>(&mut self, step: &Step<'_, P>) -> Result<(), String> {
        match &step.input {
            Input::Command(Command::Values(values::Command::Load(saved))) => {
                let versions = saved.iter().map(|value| (value.topic.clone(), value.version));
                self.current.insert(step.node, versions.collect());
            }
            Input::Command(Command::Values(values::Command::Set { topic, payload, .. })) => {
                // The table has the version, even if the node has crashed before it could report the change.
                let value = step.machine.node().values().and_then(|it| it.table().get(topic));
                let version = value.map(|value| value.version);
                let is_accepted = version != self.seen(step.node, topic)
                    || step
                        .events()
                        .any(|it| matches!(it, Event::Gossip(gossip::Event::Published { .. })));

                if is_accepted {
                    let version = version.ok_or("a node lacks the value that it has published")?;
                    self.on_published(step.node, topic, version, payload.clone())?;
                }
            }
            _ => {}
        }

        for event in step.events() {
            if let Event::Values(values::Event::Changed(value)) = event {
                self.on_changed(step.node, value)?;
            }
        }
        Ok(())
    }

    /// Returns the newest versions that the running instances of these nodes have loaded or reported.
    pub(super) fn newest(&self, nodes: impl Iterator<Item = NodeId>) -> Versions {
        let mut all = Versions::new();
        for (topic, version) in nodes.filter_map(|node| self.current.get(&node)).flatten() {
            let newest = all.entry(topic.clone()).or_default();
            *newest = (*version).max(*newest);
        }
        all
    }

    fn seen(&self, node: NodeId, topic: &Topic) -> Option<Version> {
        self.current.get(&node)?.get(topic).copied()
    }

    /// A change wins against the value that its node has seen, and no other change has its version.
    fn on_published(
        &mut self,
        node: NodeId,
        topic: &Topic,
        version: Version,
        payload: Option<Bytes>,
    ) -> Result<(), String> {
        if Some(version) <= self.seen(node, topic) {
            return Err(format!(
                "a change of {topic} loses against the value that it should replace"
            ));
        }
        match self.published.insert((topic.clone(), version), payload) {
            Some(_) => Err(format!("two changes of {topic} have the same version")),
            None => Ok(()),
        }
    }

    /// A node gets only values that were published, and never an older one after a newer one.
    fn on_changed(&mut self, node: NodeId, value: &Value) -> Result<(), String> {
        let Value { topic, version, payload, .. } = value;
        if self.published.get(&(topic.clone(), *version)) != Some(payload) {
            return Err(format!("a node has a value of {topic} that nobody has published"));
        }

        let before = self.current.entry(node).or_default().insert(topic.clone(), *version);
        if before >= Some(*version) {
            return Err(format!("a node gets an older value of {topic} after a newer one"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_core::id::Name;

    fn node() -> Name {
        Name::new("p1").unwrap()
    }

    fn value(counter: u64, payload: &'static str) -> Value {
        Value::new(Topic::default(), Version::new(counter, 0), node(), 0, Some(payload.into()))
    }

    fn publish(ledger: &mut Ledger, value: &Value) -> Result<(), String> {
        ledger.on_published(node().id(), &value.topic, value.version, value.payload.clone())
    }

    #[test]
    fn each_violation_is_found() {
        let mut ledger = Ledger::default();
        let [old, new] = [value(1, "old"), value(5, "new")];
        assert_eq!([publish(&mut ledger, &old), publish(&mut ledger, &new)], [Ok(()), Ok(())]);
        assert!(publish(&mut ledger, &new).unwrap_err().contains("same version"));

        assert_eq!(ledger.on_changed(node().id(), &new), Ok(()));
        assert!(publish(&mut ledger, &value(4, "late")).unwrap_err().contains("loses"));
        assert!(ledger.on_changed(node().id(), &value(5, "other")).unwrap_err().contains("nobody"));
        assert!(ledger.on_changed(node().id(), &old).unwrap_err().contains("older"));
    }
}
