//! The variables of a crontab. Each one applies to the lines below it.

use super::machine::Machine;
use roundelay::calendar::Zone;
use std::{collections::BTreeMap, sync::Arc};

/// Each job can have a list of its own, so this limits the memory of a table.
const VARIABLES_MAX: usize = 1000;
const DEFAULT_SHELL: &str = "/bin/sh";

/// The variables above a line. Lines share them until the next one is set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Variables(Arc<BTreeMap<Arc<str>, Arc<str>>>);

impl Variables {
    /// Returns the names and values for the environment of the command.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| &**value)
    }

    /// Returns the program that runs the command. As in cron, the shell of the user does not count.
    pub(crate) fn shell(&self) -> &str {
        self.get("SHELL").unwrap_or(DEFAULT_SHELL)
    }

    pub(super) fn timezone(&self) -> Option<String> {
        self.get("CRON_TZ").filter(|zone| !zone.is_empty()).map(str::to_owned)
    }

    /// Sets a variable, and may return a notice.
    pub(super) fn set(
        &mut self,
        name: &str,
        value: &str,
        machine: &dyn Machine,
    ) -> Result<Option<String>, String> {
        if self.0.len() == VARIABLES_MAX && self.get(name).is_none() {
            return Err(format!("the file has more than {VARIABLES_MAX} variables; remove some"));
        }
        if name == "SHELL" && value.is_empty() {
            return Err(format!("SHELL is empty; name a shell, such as {DEFAULT_SHELL}"));
        }
        if name == "CRON_TZ" && !value.is_empty() {
            Zone::named(value).map_err(|error| error.to_string())?;
        }

        // Cron lets no crontab change this one.
        if name != "LOGNAME" {
            Arc::make_mut(&mut self.0).insert(name.into(), value.into());
        }

        if name == "SHELL" && !machine.has_program(value, self.get("PATH")) {
            return Ok(Some(format!(
                "the shell {value:?} is not on this machine, so its commands will fail; check its path"
            )));
        }
        if name == "HOME" && !machine.has_directory(value) {
            return Ok(Some(format!(
                "HOME is {value:?}, which is no directory on this machine, so its commands will fail; check its path"
            )));
        }
        Ok(caveat(name, value).map(|caveat| format!("{name} {caveat}")))
    }
}

/// Says why a variable does not do what its author expects.
fn caveat(name: &str, value: &str) -> Option<&'static str> {
    Some(match name {
        // An empty `MAILTO` asks for no mail.
        "MAILTO" | "MAILFROM" | "CONTENT_TYPE" | "CONTENT_TRANSFER_ENCODING"
            if !value.is_empty() =>
        {
            "has no effect, because `roundelay cron` sends no mail; read the output in its log, and \
             watch for failures with `roundelay jobs`"
        }
        "RANDOM_DELAY" if !matches!(value, "" | "0") => {
            "has no effect, so the commands start on time; to delay one, begin it with `sleep`"
        }
        "START_HOURS_RANGE" => "has no effect; put the hours into the schedules",
        "MLS_LEVEL" => "has no effect; start `roundelay cron` at that security level",
        "USER" | "LOGNAME" => {
            "does not choose the user of the commands; start `roundelay cron` as that user"
        }
        "ROUNDELAY_AGENT" => {
            "applies only to the commands; to choose the agent of `roundelay cron`, use --agent"
        }
        "PATH" if value.contains('$') => {
            "keeps its $, because a crontab expands no variables; write out each directory"
        }
        _ => return None,
    })
}
