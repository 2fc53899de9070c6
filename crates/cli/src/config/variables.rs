//! Finds variables that look like settings, and are none.
//!
//! They cause a warning and no error, because a script may have such variables for its own use.

use super::{CLIENT_SETTINGS, agent_settings, name, suggested_flag, variable};
use clap::{Arg, Args as _, Command};
use roundelay_agent::args::Agent;
use roundelay_program::log::print_warning;
use std::env;

const PREFIX: &str = "ROUNDELAY_";

/// Further variables that Roundelay reads, and those that it sets for commands and handlers.
const OTHERS: [&str; 24] = [
    "ATTEMPT",
    "CONFIG",
    "FENCE",
    "GRANTS",
    "ID",
    "LOCK",
    "LOCKS",
    "LOG",
    "LOG_FORMAT",
    "MARKS",
    "MEMBER",
    "MEMBER_ADDRESS",
    "MEMBER_ROLE",
    "MEMBER_STATE",
    "ORIGIN",
    "POSITION",
    "REMOVED",
    "RETAINED",
    "SCHEDULED",
    "SEQUENCE",
    "SLOT",
    "STATE_DIR",
    "TIME_MS",
    "TOPIC",
];

/// Names each variable that has no effect on an agent.
pub(crate) fn warn_of_agent_variables() {
    unknown(&names()).iter().for_each(Unknown::warn);
}

/// Names each variable that resembles a setting of commands.
pub(crate) fn warn_of_command_variables() {
    let is_meant =
        |it: &&Unknown| it.guess.as_deref().is_some_and(|it| CLIENT_SETTINGS.contains(&it));
    unknown(&names()).iter().filter(is_meant).for_each(Unknown::warn);
}

struct Unknown {
    variable: String,
    /// The setting that it resembles.
    guess: Option<String>,
}

impl Unknown {
    fn warn(&self) {
        let remedy = match &self.guess {
            Some(setting) => format!("did you mean {}?", variable(setting)),
            None => "`roundelay config show` lists the settings".into(),
        };
        print_warning(&format!("{} is not a setting, and has no effect; {remedy}", self.variable));
    }
}

/// The names of all variables that have a value.
fn names() -> Vec<String> {
    let set = env::vars_os().filter(|(_, value)| !value.is_empty());
    set.filter_map(|(name, _)| name.into_string().ok()).collect()
}

fn unknown(names: &[String]) -> Vec<Unknown> {
    let is_doubtful = |name: &&String| {
        name.to_ascii_uppercase().starts_with(PREFIX)
            && !name.strip_prefix(PREFIX).is_some_and(|rest| OTHERS.contains(&rest))
            && !CLIENT_SETTINGS.iter().any(|setting| variable(setting) == **name)
            && !describes_service(name, names)
    };
    let mut doubtful: Vec<&String> = names.iter().filter(is_doubtful).collect();
    // Building the flags of the agent would slow down every command.
    if doubtful.is_empty() {
        return Vec::new();
    }

    let agent = Agent::augment_args(Command::new("agent"));
    let settings: Vec<&str> =
        agent_settings(&agent).into_iter().map(name).chain(["agent"]).collect();
    doubtful.retain(|name| !settings.iter().any(|setting| variable(setting) == **name));
    doubtful.sort();

    let known = agent.clone().arg(Arg::new("agent").long("agent"));
    let describe = |name: &String| {
        let key = name[PREFIX.len()..].to_ascii_lowercase().replace('_', "-");
        let guess =
            if settings.contains(&key.as_str()) { Some(key) } else { suggested_flag(&key, &known) };
        Unknown {
            variable: name.clone(),
            guess: guess.filter(|it| settings.contains(&it.as_str())),
        }
    };
    doubtful.into_iter().map(describe).collect()
}

/// Whether Kubernetes has set this variable. For a service `web`, it sets `WEB_SERVICE_HOST`, and several that begin
/// with `WEB_SERVICE_PORT` or `WEB_PORT`.
fn describes_service(name: &str, names: &[String]) -> bool {
    let services = names.iter().filter_map(|it| it.strip_suffix("_SERVICE_HOST"));
    let mut rests = services.filter_map(|service| name.strip_prefix(service));
    rests.any(|rest| rest.starts_with("_SERVICE_") || rest.starts_with("_PORT"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guesses(names: &str) -> Vec<Option<String>> {
        let names: Vec<String> = names.split(' ').map(str::to_owned).collect();
        unknown(&names).into_iter().map(|it| it.guess).collect()
    }

    #[test]
    fn misspelt_variables_get_a_guess() {
        for (name, guess) in [
            ("ROUNDELAY_DATADIR", Some("data-dir")),
            ("roundelay_join", Some("join")),
            ("ROUNDELAY_AGNET", Some("agent")),
            ("ROUNDELAY_PORT", None),
            ("ROUNDELAY_XYZZY", None),
        ] {
            assert_eq!(guesses(name), [guess.map(str::to_owned)], "{name}");
        }
    }

    #[test]
    fn known_variables_pass() {
        assert_eq!(guesses("HOME ROUNDELAY_DATA_DIR ROUNDELAY_AGENT ROUNDELAY_FENCE"), []);

        let service = "ROUNDELAY_SERVICE_HOST ROUNDELAY_PORT ROUNDELAY_PORT_7464_TCP_ADDR \
                       ROUNDELAY_API_SERVICE_HOST ROUNDELAY_API_SERVICE_PORT_GRPC";
        assert_eq!(guesses(service), []);
    }
}
