//! The lines of a heading that describe a fleet.

use crate::{
    scenario::{
        Absence, Fleet, Incident, Intervention, Machine, NodePlan, Scenario, Shutdown, Stop,
        Targets,
    },
    trace::Timestamp,
    words::lower,
};

/// Describes the machines, and how they create the group.
pub(super) fn settings(scenario: &Scenario, fleet: &Fleet) -> Vec<String> {
    let describe = |(node, spare): (&NodePlan, &NodePlan)| {
        let kind = match Machine::of(&node.config) {
            Machine::Automatic(storage) => format!("automatic, with {}", lower(&storage)),
            Machine::Observer => "an observer".into(),
            Machine::Fixed => "a fixed member".into(),
        };
        let zone = fleet.zones.get(&node.id()).map(|zone| format!(", in zone {zone}"));
        let (name, zone) = (&node.config.name, zone.unwrap_or_default());
        format!("{name} is {kind}{zone}; its spare is {}", spare.config.name)
    };

    let creation = match fleet.founders {
        1 => "a fleet: the first machine creates the group".into(),
        founders => format!("a fleet: {founders} machines create the group once all run"),
    };
    let machines = scenario.nodes.iter().zip(scenario.spares()).map(describe);
    [creation].into_iter().chain(machines).collect()
}

pub(super) fn intervention(scenario: &Scenario, number: usize) -> String {
    let fleet = scenario.fleet.as_ref().expect("only a fleet has such parts");
    match fleet.interventions[number - 1] {
        (at, Intervention::Resize(size)) => format!("{}  resize to {size}", Timestamp(at)),
        (at, Intervention::Stop(Stop { targets, is_crash, spread })) => {
            let who = match targets {
                Targets::SomeMembers => "some members",
                Targets::Members => "all members",
                Targets::Observers => "all observers",
                Targets::All => "all machines",
            };
            let verb = if is_crash { "crash" } else { "leave" };
            format!("{}  {who} {verb} within {} ms", Timestamp(at), spread.as_millis())
        }
    }
}

pub(super) fn incident(scenario: &Scenario, number: usize) -> String {
    let fleet = scenario.fleet.as_ref().expect("only a fleet has such parts");
    let text = match fleet.incidents[number - 1] {
        Incident::Resize(size) => &format!("the group is resized to {size}"),
        Incident::CrashLoop => "a member dies while an observer is in a crash loop",
        Incident::Departure => "all members leave, and return together",
        Incident::RestartOfObservers => "all observers restart together",
        Incident::Replacement => "spares replace all machines",
        Incident::HandOver => "some members hand over their places",
        Incident::Shutdown(Shutdown::Together) => "all machines stop together, and some return",
        Incident::Shutdown(Shutdown::OneByOne) => "all machines stop one by one, and some return",
        Incident::Shutdown(Shutdown::PowerFailure) => "the power fails, and some machines return",
        Incident::LostLastMember => "the last member is lost, and a former one recovers the group",
        Incident::LostMajority => "a majority dies, and an operator uses force",
        Incident::OneOfThree(Absence::Fading) => "the network of one machine fades",
        Incident::OneOfThree(Absence::Lossy) => "one machine loses packets, and then its network",
        Incident::OneOfThree(Absence::DuringReboot) => "one machine dies while another restarts",
        Incident::OneOfThree(Absence::AfterLastMember) => {
            "two machines stop, one returns, and the third dies"
        }
    };
    format!("after the faults, {text}")
}
