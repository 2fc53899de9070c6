//! Nodes with a data directory.

use crate::{
    addresses,
    testing::{local, soon, until},
    trio::stopped,
};
use roundelay::{
    Delivered, Gossip, Group, Node, StartError, StorageError, Trigger,
    core::{protocol::Input, recording, view::Record},
};
use std::{fs, io, path::Path};
use tempfile::tempdir;

/// Starts a group of one. `recording` lets the test see the saved state.
async fn start(name: &str, dir: &Path, recording: &Path) -> Result<Node, StartError> {
    local(name).group(Group::of([name])).record(recording).data_dir(dir).start().await
}

async fn stop(node: Node) {
    soon("the node leaves", node.leave()).await;
    assert!(node.failure().is_none());
}

/// Returns the record that the node was started with.
fn started_with(recording: &Path) -> Option<Record> {
    let bytes = fs::read(recording).unwrap();
    let (_, at) = recording::header(&bytes).unwrap().unwrap();
    let (entry, _) = recording::read_entry(&bytes[at..], true).unwrap().unwrap();

    match entry.input {
        Input::Start(saved) => saved.map(|saved| saved.record),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn view_survives_restart() {
    let home = tempdir().unwrap();
    let dir = home.path().join("p1");
    let recording = home.path().join("p1.rec");

    let node = start("p1", &dir, &recording).await.unwrap();
    let first_view = soon("the view", node.wait_installed()).await;

    let error = start("p1", &dir, &home.path().join("second.rec")).await.unwrap_err();
    assert!(matches!(error, StartError::Storage(StorageError::InUse { .. })), "{error}");

    // Dropping the node stops it without leaving the group, like a killed process.
    let events = node.events();
    drop(node);
    stopped(events).await;
    assert_eq!(started_with(&recording), None);

    let node = start("p1", &dir, &recording).await.unwrap();
    stop(node).await;
    assert_eq!(started_with(&recording).unwrap().installed.view, first_view);

    let other = start("p2", &dir, &recording).await.unwrap_err();
    assert!(matches!(other, StartError::Storage(StorageError::OtherNode { .. })), "{other}");
}

#[tokio::test]
async fn restart_reports_missed_messages() {
    let home = tempdir().unwrap();
    let dir = home.path().join("p1");
    let recording = home.path().join("p1.rec");

    let node = start("p1", &dir, &recording).await.unwrap();
    for text in ["a", "b", "c"] {
        soon("a position", node.multicast().send(text)).await.unwrap();
    }
    stop(node).await;

    let node = start("p1", &dir, &recording).await.unwrap();
    soon("the view", node.wait_installed()).await;

    let mut deliveries = node.deliveries();
    let first = soon("a notice", deliveries.next()).await;
    assert!(matches!(first, Some(Delivered::Missed { from: 1, to: 3 })), "{first:?}");
    stop(node).await;
}

#[tokio::test]
async fn node_without_data_directory_forgets() {
    let home = tempdir().unwrap();
    let recording = home.path().join("p1.rec");

    for _ in 0..2 {
        let node = local("p1").group(Group::of(["p1"])).record(&recording).start().await.unwrap();
        soon("the view", node.wait_installed()).await;
        stop(node).await;
        assert_eq!(started_with(&recording), None);
    }

    let files: Vec<_> =
        fs::read_dir(home.path()).unwrap().map(|file| file.unwrap().path()).collect();
    assert_eq!(files, [recording]);
}

/// Retries a file operation, because the running node may create or rename a file at the same time.
fn retry(change: impl Fn() -> io::Result<()>) {
    if (0..10).all(|_| change().is_err()) {
        change().unwrap();
    }
}

/// A process can still write to deleted files that it has open.
#[tokio::test]
async fn lost_data_directory_stops_node() {
    let home = tempdir().unwrap();
    let dir = home.path().join("p1");
    let away = home.path().join("away");

    let delete: fn(&Path, &Path) = |dir, _| retry(|| fs::remove_dir_all(dir));
    let empty: fn(&Path, &Path) = |dir, _| {
        retry(|| fs::read_dir(dir)?.try_for_each(|file| fs::remove_file(file?.path())));
    };
    let replace: fn(&Path, &Path) = |dir, away| {
        fs::rename(dir, away).unwrap();
        fs::create_dir(dir).unwrap();

        let copy = |file: fs::DirEntry| fs::copy(file.path(), dir.join(file.file_name())).map(drop);
        retry(|| fs::read_dir(away)?.try_for_each(|file| copy(file?)));
    };

    for lose in [delete, empty, replace] {
        let builder = local("p1").group(Group::of(["p1"]));
        let node = builder.data_dir(&dir).durable(true).start().await.unwrap();
        let events = node.events();
        soon("a position", node.multicast().send("a")).await.unwrap();
        assert!(node.check_data_dir().is_ok());

        lose(&dir, &away);
        assert!(node.check_data_dir().is_err());
        stopped(events).await;
        assert!(node.multicast().send("b").await.is_err());

        let failure = node.failure().unwrap().to_string();
        assert!(failure.contains(dir.to_str().unwrap()), "{failure}");
        assert!(failure.contains("restart the program"), "{failure}");

        // The node may have written a file before it noticed the loss.
        node.leave().await;
        let _ = fs::remove_dir_all(&dir);
    }
}

/// A delivery contains only a hash of its sender's name.
#[tokio::test]
async fn message_keeps_the_name_of_its_sender() {
    let home = tempdir().unwrap();
    let addresses = addresses::<4>();
    let start = async |number: usize, join: &[usize]| {
        let name = format!("m{number}");
        let gossip = Gossip::join(join.iter().map(|number| &addresses[*number]));
        let builder = Node::builder(&name).listen(&addresses[number]).gossip(gossip);
        let trigger = if join.is_empty() { Trigger::FirstOfList } else { Trigger::Command };
        let builder = builder.group(Group::of([&name]).open(true).trigger(trigger)).durable(true);
        builder.data_dir(home.path().join(&name)).start().await.unwrap()
    };

    let mut nodes = vec![start(0, &[]).await, start(1, &[0]).await];
    let sender = start(2, &[0]).await;
    wait_for_members(&nodes, 3).await;

    soon("a position", sender.multicast().send("hello")).await.unwrap();
    sender.leave().await;

    for (number, other) in [(0, 1), (1, 0)] {
        wait_for_members(&nodes, 2).await;
        nodes[number].leave().await;
        nodes[number] = start(number, &[other]).await;
    }

    nodes.push(start(3, &[0]).await);
    wait_for_members(&nodes, 3).await;
    for node in &nodes {
        let first = soon("the message", node.deliveries().next_message()).await.unwrap();
        let sender = node.name_of(first.sender);
        assert_eq!((&first.payload[..], sender.as_str()), (&b"hello"[..], "m2"), "{}", node.name());
    }
}

/// Waits until these nodes are in one view with this number of members.
async fn wait_for_members(nodes: &[Node], count: usize) {
    for node in nodes {
        until("the view", || node.view().is_some_and(|view| view.len() == count)).await;
    }
}
