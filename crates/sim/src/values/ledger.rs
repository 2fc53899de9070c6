//! The properties of values. The ledger learns all that it needs from the inputs and events of the nodes.

use crate::sim::Step;
use bytes::Bytes;
use roundelay_core::{
    gossip::{self, Heard, Topic},
    id::NodeId,
    protocol::Input,
    stack::{Command, Event, Stack},
    values::{self, Table, Value, Version},
};
use std::collections::BTreeMap;

type Versions = BTreeMap<Topic, Version>;

#[derive(Default)]
pub(super) struct Ledger {
    /// The content of each change that was published.
    published: BTreeMap<(Topic, Version), Option<Bytes>>,
    /// The versions that the running instance of each node has reported.
    current: BTreeMap<NodeId, Versions>,
    /// For each requested change, by its ticket: its content, and the version that its node had seen.
    requested: BTreeMap<u64, (Option<Bytes>, Option<Version>)>,
    /// The newest versions that any node had when the faults were over.
    survivors: Versions,
}

impl Ledger {
    /// Checks a step. Returns the number of changes that it has published.
    pub(super) fn check(&mut self, step: &Step<'_, Stack>) -> Result<u64, String> {
        match &step.input {
            Input::Command(Command::Values(values::Command::Load(saved))) => {
                let versions = saved.iter().map(|value| (value.topic.clone(), value.version));
                self.current.insert(step.node, versions.collect());
            }
            Input::Command(Command::Values(values::Command::Set { ticket, topic, payload })) => {
                self.on_request(step.node, *ticket, topic, payload.clone());
            }
            _ => {}
        }

        let mut published = 0;
        for event in step.events() {
            if let Event::Gossip(gossip::Event::Heard(heard @ Heard { hops: 0, .. })) = event {
                self.on_published(&heard.topic)?;
                published += 1;
            }
        }
        for event in step.events() {
            if let Event::Values(values::Event::Changed(value)) = event {
                self.on_changed(step.node, value)?;
            }
        }
        Ok(published)
    }

    pub(super) fn note_survivors<'a>(&mut self, tables: impl Iterator<Item = &'a Table>) {
        for value in tables.flat_map(|table| table.after(None)) {
            let newest = self.survivors.entry(value.topic.clone()).or_default();
            *newest = value.version.max(*newest);
        }
    }

    /// All nodes have the same values, and none of them is older than one that has survived the faults. So a removal
    /// stays in effect.
    pub(super) fn check_convergence<'a>(
        &self,
        tables: impl Iterator<Item = &'a Table>,
    ) -> Result<(), String> {
        let tables: Vec<&Table> = tables.collect();
        if !tables.iter().all(|table| table.after(None).eq(tables[0].after(None))) {
            return Err("the nodes end with different values".into());
        }

        let is_lost = |(topic, version): &(&Topic, &Version)| {
            tables[0].get(topic).is_none_or(|value| value.version < **version)
        };
        match self.survivors.iter().find(is_lost) {
            Some((topic, _)) => Err(format!("the nodes end without the newest value of {topic}")),
            None => Ok(()),
        }
    }

    fn on_request(&mut self, node: NodeId, ticket: u64, topic: &Topic, payload: Option<Bytes>) {
        let seen = self.current.get(&node).and_then(|versions| versions.get(topic)).copied();
        self.requested.insert(ticket, (payload, seen));
    }

    /// A change wins against the value that its node has seen, and no other change has its version.
    fn on_published(&mut self, topic: &Topic) -> Result<(), String> {
        let stamp = topic.stamp().copied().unwrap_or_default();
        let request = stamp.id.and_then(|id| self.requested.remove(&id.series));
        let Some(((payload, seen), version)) = request.zip(stamp.version) else {
            return Err(format!("a node publishes a change of {topic} that nobody has asked for"));
        };

        if Some(version) <= seen {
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
    use roundelay_core::{
        gossip::Stamp,
        id::{MessageId, Name},
    };

    fn node() -> Name {
        Name::new("p1").unwrap()
    }

    fn value(counter: u64, payload: &'static str) -> Value {
        Value::new(Topic::default(), Version::new(counter, 0), node(), 0, Some(payload.into()))
    }

    fn publish(ledger: &mut Ledger, value: &Value) -> Result<(), String> {
        let mut stamp = Stamp::default();
        stamp.id = Some(MessageId::from_raw(7, 0));
        stamp.version = Some(value.version);

        ledger.on_request(node().id(), 7, &value.topic, value.payload.clone());
        ledger.on_published(&value.topic.with_stamp(stamp))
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

        let [mut stale, mut current] = [Table::default(), Table::default()];
        stale.merge(old.into());
        current.merge(new.into());
        ledger.note_survivors([&current].into_iter());
        assert!(ledger.check_convergence([&stale].into_iter()).unwrap_err().contains("newest"));
    }
}
