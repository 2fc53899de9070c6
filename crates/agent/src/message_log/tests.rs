use super::*;
use roundelay::NodeId;

fn message(position: u64) -> Delivered {
    Delivered::Message(Delivery {
        position,
        time: position,
        sender: NodeId::from_name("a"),
        incarnation: 1,
        sequence: position,
        payload: vec![0; 3].into(),
    })
}

#[test]
fn burst_is_kept_for_a_connected_reader() {
    let log = MessageLog::default();
    let bookmark = log.bookmark(5);
    (1..20_000).for_each(|position| _ = log.add_all([(message(position), None, None)]));
    assert_eq!(log.stored().entries[0].positions(), (5, 5));

    drop(bookmark);
    log.add_all([(message(20_000), None, None)]);
    assert_eq!(log.stored().entries.len(), ordered_messages());
}

#[test]
fn jump_of_the_positions_is_no_backlog() {
    let log = MessageLog::default();
    log.add_all([(message(1), None, None)]);
    log.add_all([(Delivered::Missed { from: 2, to: 999_999 }, None, None)]);
    log.add_all([(message(1_000_000), None, None)]);

    assert_eq!(log.count_from(1, 10), (2, false));
    assert_eq!(log.count_from(1, 1), (1, true));
    assert_eq!(log.count_from(1_000_001, 10), (0, false));
}

#[tokio::test]
async fn blocks_have_the_same_events_as_single_messages() {
    let of = |sender, position, sequence| {
        let Delivered::Message(plain) = message(position) else { unreachable!() };
        let sender = NodeId::from_name(sender);
        let payload = vec![position as u8; position as usize % 3].into();
        Delivered::Message(Delivery { sender, sequence, time: position * 7, payload, ..plain })
    };
    let log = MessageLog::default();
    log.add_all((1..=4).map(|position| (of("a", position, position), None, None)));
    log.add_all([(of("b", 5, 5), None, None), (of("b", 6, 6), Name::new("observer").ok(), None)]);
    log.add_all([(Delivered::Missed { from: 7, to: 8 }, None, None)]);
    log.add_all(
        [(9, 7), (10, 8), (11, 1)].map(|(at, sequence)| (of("b", at, sequence), None, None)),
    );

    let read = async |portion| {
        let mut all = Vec::new();
        let mut cursor = log.cursor(2);
        while cursor.position <= log.last() {
            let name = |it: &Delivery| it.sender.raw().to_string();
            let (batch, next) = log.read_batch(cursor, portion, name).await.unwrap();
            all.extend(batch);
            cursor = next;
        }
        all
    };
    let blocks = read(reading::Portion::Blocks).await;
    let messages = read(reading::Portion::Messages).await;
    assert_eq!((blocks.len(), messages.len()), (6, 9));

    let events = blocks.into_iter().flat_map(v1::Delivery::into_events);
    assert!(events.eq(messages.into_iter().filter_map(|it| it.kind)));
}

#[tokio::test]
async fn readers_are_told_of_gaps() {
    let log = MessageLog::default();
    let read = async |position| {
        let read = log.read(log.cursor(position), |_| "a".into()).await;
        read.map(|(kind, next)| (kind, next.position))
    };

    log.add_all([(message(1), None, None)]);
    log.add_all([(Delivered::Missed { from: 2, to: 4 }, None, None)]);
    log.add_all([(message(5), None, None)]);
    assert!(matches!(read(1).await, Some((Kind::Message(_), 2))));
    assert_eq!(read(3).await, Some((missed(3, 4), 5)));
    assert!(matches!(read(5).await, Some((Kind::Message(_), 6))));

    for position in 6..=ordered_messages() as u64 + 10 {
        log.add_all([(message(position), None, None)]);
    }
    assert_eq!(read(2).await, Some((missed(2, 10), 11)));

    let next = log.last() + 1;
    let (waited, ()) = tokio::join!(read(next), async {
        tokio::task::yield_now().await;
        log.add_all([(message(next), None, None)]);
    });
    assert!(matches!(waited, Some((Kind::Message(_), _))));

    log.close();
    assert_eq!(read(next + 1).await, None);
}

fn relayed(position: u64) -> Kind {
    Kind::Message(v1::Message { position, ..v1::Message::default() })
}

fn positions(log: &MessageLog) -> Vec<(u64, u64)> {
    log.stored().entries.iter().map(Entry::positions).collect()
}

#[test]
fn each_position_counts_once() {
    let log = MessageLog::default();
    (1..=3).for_each(|position| _ = log.add_relayed(relayed(position)));

    // The node catches up from an earlier position, and overtakes the member.
    log.add_all([(Delivered::Missed { from: 1, to: 2 }, None, None)]);
    (3..=4).for_each(|position| _ = log.add_all([(message(position), None, None)]));
    log.add_relayed(relayed(4));
    assert_eq!(log.add_relayed(Kind::Loss(v1::Loss { after: 2, to: 4 })), None);
    log.add_relayed(missed(3, 6));

    assert_eq!(positions(&log), [(1, 1), (2, 2), (3, 3), (4, 4), (5, 6)]);
    assert_eq!(log.count(), 4);

    log.add_relayed(Kind::Loss(v1::Loss { after: 2, to: 9 }));
    assert_eq!(positions(&log).last(), Some(&(3, 9)), "a loss keeps its beginning");
}

#[test]
fn only_a_recovered_group_continues_the_positions() {
    let log = MessageLog::default();
    log.enter_group(GroupOfLog::new(7, 3, 7));
    log.add_relayed(relayed(1));

    log.enter_group(GroupOfLog::new(8, EPOCH_VIEWS + 1, 7));
    assert_eq!(log.last(), 1);

    // A new group has high view numbers if its fencing tokens start high.
    log.enter_group(GroupOfLog::new(9, 5 * EPOCH_VIEWS, 9));
    assert_eq!(log.last(), 0);
}

#[tokio::test]
async fn new_group_ends_old_readers() {
    let log = MessageLog::default();
    log.add_all([(message(1), None, None)]);
    let cursor = log.cursor(2);

    let (read, ()) = tokio::join!(log.read(cursor, |_| "a".into()), async {
        tokio::task::yield_now().await;
        log.start_over();
        log.add_all([(message(1), None, None)]);
        log.add_all([(message(2), None, None)]);
    });
    assert!(read.is_none() && log.is_stale(cursor));
    assert_eq!(log.next(), None, "the agent has not joined yet");

    log.note_joined(1);
    assert_eq!(log.begin().await, Some(log.cursor(2)));
    assert_eq!(log.next(), Some(log.cursor(3)));
}

#[tokio::test]
async fn second_copy_is_hidden_from_readers() {
    let log = MessageLog::default();
    let id = MessageId::new("payment", 1);
    (1..=2).for_each(|position| _ = log.add_all([(message(position), None, Some(id))]));

    let (second, _) = log.read(log.cursor(2), |_| "a".into()).await.unwrap();
    assert_eq!(second, Kind::Missed(v1::Missed { from: 2, to: 2, repeats: 1 }));
    assert_eq!(log.find(id), Some((1, Some(vec![0; 3].into()))));
}

/// The archive may have messages at the positions of a loss.
#[tokio::test]
async fn loss_comes_alone_and_ends_the_newest_run() {
    let log = MessageLog::default();
    for kind in [relayed(1), Kind::Loss(v1::Loss { after: 1, to: 5 }), relayed(6)] {
        log.add_relayed(kind);
    }

    for (position, end) in [(1, 2), (2, 6), (6, 7)] {
        let read = log.read_batch(log.cursor(position), Portion::Blocks, |_| "a".into()).await;
        assert_eq!(read.unwrap().1.position, end);
    }
    assert_eq!(log.newest_run().0, 6..7);
}

#[test]
fn only_entries_from_the_position_on_fill_half_of_the_log() {
    let log = MessageLog::default();
    let payload = Bytes::from(vec![0; 1 << 20]);
    for position in 1..=40 {
        let Delivered::Message(plain) = message(position) else { unreachable!() };
        let large = Delivered::Message(Delivery { payload: payload.clone(), ..plain });
        log.add_all([(large, None, None)]);
    }

    assert!(log.is_half_full_from(9));
    assert!(!log.is_half_full_from(10));
}
