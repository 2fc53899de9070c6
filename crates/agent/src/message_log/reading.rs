//! Reads the log for clients. A client that takes blocks gets consecutive messages of one sender together.

use super::{Cursor, End, Entry, MessageLog, missed};
use roundelay::{Delivery, Name};
use roundelay_client::api::v1::{self, delivery::Kind};

/// A reader takes entries of about this size at a time. A larger message is not worth a copy into a block.
const READ_BYTES: usize = 64 << 10;

/// How much a reader takes at a time, and in which form.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Portion {
    One,
    Messages,
    Blocks,
}

impl MessageLog {
    /// Waits for the entry at this position or after it, and returns it with the next position.
    /// None if the log is closed or a new group has replaced the old one.
    pub(crate) async fn read(
        &self,
        cursor: Cursor,
        name: impl Fn(&Delivery) -> String,
    ) -> Option<(Kind, Cursor)> {
        let (mut entries, next) = self.read_batch(cursor, Portion::One, name).await?;
        Some((entries.pop()?.kind?, next))
    }

    /// Like [`MessageLog::read`], with the following entries that belong to the portion. A gap or a loss comes alone.
    pub(crate) async fn read_batch(
        &self,
        Cursor { generation, position }: Cursor,
        portion: Portion,
        name: impl Fn(&Delivery) -> String,
    ) -> Option<(Vec<v1::Delivery>, Cursor)> {
        let is_ready =
            |end: &End| end.is_closed || end.generation != generation || end.last >= position;
        if !is_ready(&self.end.borrow()) {
            drop(self.end.subscribe().wait_for(is_ready).await.expect("`self` holds the sender"));
        }

        let stored = self.stored();
        // `start_over` holds this lock, too.
        let end = *self.end.borrow();
        if end.is_closed || end.generation != generation {
            return None;
        }

        let (first, _) = stored.at(position)?.positions();
        if first > position {
            let gap = to_block(missed(position, first - 1), &[]);
            return Some((vec![gap], Cursor { generation, position: first }));
        }

        let mut entries = Vec::new();
        let mut next = position;
        let mut bytes = 0;
        for entry in stored.starting_at(position) {
            if entry.positions().0 > next || (entry.lacks_messages() && next > position) {
                break;
            }

            entries.push(entry);
            next = entry.last() + 1;
            bytes += entry.bytes();
            if portion == Portion::One || entry.lacks_messages() || bytes >= READ_BYTES {
                break;
            }
        }

        let blocks = entries.chunk_by(|a, b| portion == Portion::Blocks && a.is_continued_by(b));
        let batch = blocks.map(|block| to_block(block[0].for_reader_at(position, &name), block));
        Some((batch.collect(), Cursor { generation, position: next }))
    }
}

impl Entry {
    fn for_reader_at(&self, position: u64, name: impl Fn(&Delivery) -> String) -> Kind {
        match self {
            Self::Message(delivery, origin) => Kind::Message(v1::Message {
                position: delivery.position,
                time: delivery.time,
                sender: origin.as_ref().map_or_else(|| name(delivery), Name::to_string),
                sequence: delivery.sequence,
                payload: delivery.payload.clone(),
            }),
            Self::Api(Kind::Missed(gap)) => {
                Kind::Missed(v1::Missed { from: gap.from.max(position), ..*gap })
            }
            Self::Api(kind) => kind.clone(),
        }
    }

    /// Whether the next entry of the log can share a block with this one.
    fn is_continued_by(&self, next: &Self) -> bool {
        let is_next_of_sender = match (self, next) {
            (Self::Message(this, origin), Self::Message(next, next_origin)) => {
                (this.sender, origin, this.sequence.wrapping_add(1))
                    == (next.sender, next_origin, next.sequence)
            }
            (Self::Api(Kind::Message(this)), Self::Api(Kind::Message(next))) => {
                (&this.sender, this.sequence.wrapping_add(1)) == (&next.sender, next.sequence)
            }
            _ => false,
        };
        is_next_of_sender && next.bytes() < READ_BYTES
    }

    /// The Lamport time and the payload, if the entry is a message.
    fn content(&self) -> Option<(u64, &[u8])> {
        match self {
            Self::Message(Delivery { time, payload, .. }, _)
            | Self::Api(Kind::Message(v1::Message { time, payload, .. })) => Some((*time, payload)),
            Self::Api(_) => None,
        }
    }
}

/// Joins entries that continue each other. `first` is the first one as a reader gets it.
fn to_block(first: Kind, entries: &[&Entry]) -> v1::Delivery {
    match first {
        Kind::Message(first) if entries.len() > 1 => {
            let (times, payloads): (Vec<_>, Vec<_>) =
                entries.iter().filter_map(|entry| entry.content()).unzip();
            let sizes = payloads[..payloads.len() - 1].iter().map(|it| it.len() as u32).collect();

            let message = v1::Message { payload: payloads.concat().into(), ..first };
            v1::Delivery { kind: Some(Kind::Message(message)), sizes, times: times[1..].to_vec() }
        }
        kind => v1::Delivery { kind: Some(kind), ..<_>::default() },
    }
}
