use super::*;
use Decision::{AwaitInit, CreateAlone, CreateFleet, CreateTogether, Join};
use clap::{Args as _, Command, FromArgMatches as _};
use roundelay_client::address::Address;
use roundelay_program::{args::Format, output::Output};

/// The decision, and the numbers of peers, of contacts and of awaited machines.
type Outcome = (Decision, usize, usize, usize);

fn parse(flags: &str) -> Agent {
    let command = Agent::augment_args(Command::new("agent")).no_binary_name(true);
    Agent::from_arg_matches(&command.try_get_matches_from(flags.split_whitespace()).unwrap())
        .unwrap()
}

fn machine(number: usize) -> Peer {
    let name = Name::new(&format!("web{number}")).unwrap();
    Peer { name, address: Address::parse(&format!("web{number}")).unwrap() }
}

fn outcome(startup: &Startup) -> Outcome {
    let awaited = startup.awaited_fleet().map_or(0, |fleet| fleet.machines.len());
    (startup.decision, startup.peers.list.len(), startup.contacts().len(), awaited)
}

#[test]
fn addresses_never_create_a_group() {
    for (flags, knows_group, expected) in [
        ("", false, (CreateAlone, 1, 0, 0)),
        ("", true, (Join, 1, 0, 0)),
        ("--insecure", false, (AwaitInit, 1, 0, 0)),
        ("--insecure --dev", false, (CreateAlone, 1, 0, 0)),
        ("--insecure", true, (Join, 1, 0, 0)),
        ("--advertise 10.0.0.4", false, (AwaitInit, 1, 0, 0)),
        ("--join web2", false, (Join, 1, 1, 0)),
        ("--join web1,web2,web3", false, (Join, 1, 2, 0)),
        ("--join dns:web --observer", false, (Join, 1, 1, 0)),
    ] {
        let args = parse(flags);
        let listing = Listing::from_addresses(&args, machine(1)).unwrap();

        let startup = Startup::new(&args, listing, knows_group);
        assert_eq!(outcome(&startup), expected, "{flags}");
    }
}

#[tokio::test]
async fn only_new_founders_of_a_file_create_a_group() {
    let output = Output::to(Format::Human, drop);

    for (own, lines, flags, knows_group, expected) in [
        (1, 1, "", false, (CreateAlone, 1, 0, 0)),
        (1, 1, "--insecure", false, (AwaitInit, 1, 0, 0)),
        (1, 1, "--insecure", true, (Join, 1, 0, 0)),
        (1, 1, "--listen 0.0.0.0", false, (AwaitInit, 1, 0, 0)),
        (7, 7, "", false, (CreateTogether, 7, 0, 0)),
        (1, 3, "", true, (Join, 3, 0, 0)),
        (1, 3, "--observer", false, (Join, 1, 2, 3)),
        (4, 3, "--listen web4", false, (Join, 1, 3, 3)),
        (7, 8, "", false, (CreateFleet, 7, 1, 8)),
        (8, 8, "", false, (Join, 1, 7, 8)),
        (1, 8, "", true, (Join, 1, 7, 0)),
        (1, 8, "--observer", false, (Join, 1, 7, 8)),
        // Without a key, no machine can observe.
        (8, 8, "--insecure", false, (CreateTogether, 8, 0, 0)),
    ] {
        let args = parse(&format!("--join machines.txt {flags}"));
        let file = Peers::of((1..=lines).map(machine).collect());
        let listing = Listing::from_file(&args, machine(own).name, file, &output).await.unwrap();

        let startup = Startup::new(&args, listing, knows_group);
        assert_eq!(outcome(&startup), expected, "web{own} of {lines} {flags}");
    }
}
