//! The reasons why an agent exits by itself, and whether it then restarts.

use super::rejoin::Destination;
use roundelay::Name;
use roundelay_client::address::Address;
use roundelay_program::{Usage, node::Context};
use std::path::Path;

/// The reason why an agent exits by itself.
pub(super) enum Exit {
    /// The agent waits for a group, and its list of machines has changed.
    ListChanged,
    /// The previous group of the agent still runs, with a member at this address.
    Rejoin(Address),
    /// The agent is a stray, and the operator has chosen the group at this address (V13).
    Join { address: String, given_up: u64 },
    /// The group exists already, and its fencing tokens are too low.
    FencesTooLow(Usage),
    /// The node has given way to the branch at these addresses (V12).
    GaveWay { addresses: Vec<String>, reason: String },
}

impl Exit {
    /// Removes the group that the agent has given up from its data directory.
    pub(super) async fn clear(
        &self,
        dir: &Path,
        name: &Name,
        context: &Context,
    ) -> anyhow::Result<()> {
        match self {
            Self::Rejoin(_) => roundelay::forget_group(dir, name)?,
            Self::Join { address, .. } => {
                let aside = roundelay::set_group_aside(dir, name)?;
                let text = format!(
                    "the former data is in {}; joining the group at {address}…",
                    aside.display()
                );
                context.output.line(text).await;
                context.output.flush().await;
            }
            Self::ListChanged | Self::FencesTooLow(_) | Self::GaveWay { .. } => {}
        }
        Ok(())
    }

    /// Returns the group to join after a restart, or None if the agent should stop.
    pub(super) async fn conclude(self, context: &Context) -> Result<Option<Destination>, Usage> {
        let Context { output, shutdown } = context;
        let destination = match self {
            Self::ListChanged if shutdown.is_requested() => return Ok(None),
            Self::ListChanged => {
                output.line("the list of machines has changed; restarting…").await;
                output.flush().await;
                Destination::default()
            }
            Self::Rejoin(address) => {
                Destination { addresses: vec![address.to_string()], given_up: 0 }
            }
            Self::Join { address, given_up } => Destination { addresses: vec![address], given_up },
            Self::FencesTooLow(reason) => return Err(reason),
            Self::GaveWay { addresses, reason } => {
                let next = if shutdown.is_requested() { "" } else { "; restarting…" };
                output.error(reason + next).await;
                output.flush().await;
                Destination { addresses, given_up: 0 }
            }
        };

        // The next instance would not know that the agent was asked to stop.
        if shutdown.is_requested() { Ok(None) } else { Ok(Some(destination)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::{Shutdown, args::Format, output::Output};
    use std::{io, sync::mpsc};

    #[tokio::test]
    async fn agent_that_gave_way_stops_on_request() {
        let (lines, printed) = mpsc::channel();
        let print =
            move |text: String| lines.send(text.trim_end().to_owned()).map_err(io::Error::other);
        let output = Output::start(Format::Human, Some(Box::new(print)), Shutdown::new());
        let context = Context { output, shutdown: Shutdown::new() };
        let exit = || Exit::GaveWay { addresses: vec!["web2".into()], reason: "gave way".into() };

        assert_eq!(
            exit().conclude(&context).await,
            Ok(Some(Destination { addresses: vec!["web2".into()], given_up: 0 }))
        );
        context.shutdown.request();
        assert_eq!(exit().conclude(&context).await, Ok(None));

        let printed: Vec<String> = printed.try_iter().collect();
        assert_eq!(printed, ["error: gave way; restarting…", "error: gave way"]);
    }
}
