//! Says what follows if an agent stores less than the members of its group.

use roundelay::{
    Name, Node,
    core::roles::{declared_storage, lacks_log},
    roles::{Plan, Storage, Voter, storage_of},
};
use roundelay_client::description::{Description, observed};

/// Returns the settings that an agent must not have, if it needs this storage.
pub fn settings_below(needed: Storage) -> &'static str {
    if needed == Storage::Durable { "--in-memory and --durable=false" } else { "--in-memory" }
}

/// Explains why the group keeps this agent out of its view, if the storage is the cause.
pub async fn exclusion(node: &Node) -> Option<Description> {
    let instance = node.instance().await?;
    let plan = node.plan()?;
    let needed = plan.storage_lacked_by(instance)?;

    // The view of an earlier instance says nothing yet: all its members may have restarted with less storage.
    if plan.voter(node.name()).is_some() && !node.observes() {
        return None;
    }

    let (effect, alternative) = match storage_of(instance) {
        Some(_) => ("this agent only observes", "with --observer if it should never vote"),
        None => (
            "the group refuses this agent",
            "with --join and the key of its group, so that it can observe",
        ),
    };
    let members_have =
        if needed == Storage::Durable { "are durable" } else { "have data directories" };

    let text = format!("{effect}, because it stores less than the members, which {members_have}");
    let remedy = format!("Start it without {}, or {alternative}", settings_below(needed));
    Some(observed(text).with_remedy(remedy))
}

/// Returns the best storage among the members, and the members that have less.
pub fn weak_members(plan: &Plan) -> Option<(Storage, Vec<Name>)> {
    let best = plan.voters.iter().filter_map(|voter| declared_storage(voter.instance)).max()?;

    // A program on the library says only whether it has a log.
    let is_weak = |voter: &&Voter| match declared_storage(voter.instance) {
        Some(storage) => storage < best,
        None => best == Storage::Durable && lacks_log(voter.instance),
    };
    let names: Vec<Name> = plan.voters.iter().filter(is_weak).map(|it| it.name.clone()).collect();
    (!names.is_empty()).then_some((best, names))
}

/// Returns a warning if this agent is a member, and stores less than another one.
pub(super) fn weakness(node: &Node) -> Option<String> {
    let plan = node.plan()?;
    let (best, _) = weak_members(&plan).filter(|(_, names)| names.contains(node.name()))?;

    Some(format!(
        "warning: this agent stores less than other members, so a power failure can lose their data, too. Start it \
         without {}",
        settings_below(best)
    ))
}
