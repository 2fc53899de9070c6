"""Cursors between the messages of a batch, and the journal of values."""

import random
from pathlib import Path

from roundelay._streams.cursor import FORMAT, Cursor, Mark, _Encoded
from roundelay._streams.journal import Journal

INSTANCE = (7).to_bytes(16)
#: A field that the client does not know.
UNKNOWN = b"\x78\x05"


def encoded(passed: set[int]) -> bytes:
    bounds = [number for number in range(40) if (number in passed) != (number - 1 in passed)]
    return FORMAT + _Encoded(streams=[{"instance": INSTANCE, "bounds": bounds}]).SerializeToString() + UNKNOWN


def test_ranges_behave_like_a_set() -> None:
    choices = random.Random(1)
    passed = set()
    cursor = Cursor(encoded(passed))

    for _ in range(2000):
        start = choices.randrange(1, 30)
        mark = Mark(INSTANCE, start, start + choices.randrange(4), 0, b"")
        if choices.randrange(2):
            cursor.advance([mark])
            passed |= set(range(mark.start, mark.end))
        else:
            cursor.rewind([mark], cursor)
            passed -= set(range(mark.start, mark.end))
        assert cursor.encode() == encoded(passed)


def test_journal_counts_only_intact_records_of_its_cursor(tmp_path: Path) -> None:
    path = tmp_path / "app.values"
    journal = Journal(path, encoded(set()))
    assert journal.append([Mark(INSTANCE, 1, 2, 11, b"a" * 16)])
    after_first = journal.replay()
    assert journal.append([Mark(b"", 1, 1, 12, b"b" * 16)])
    assert len({encoded(set()), after_first, journal.replay()}) == 3

    assert Journal(path, encoded({9})).replay() == encoded({9})

    torn = path.read_bytes()[:-9]
    for content in (torn, torn + bytes(200)):
        path.write_bytes(content)
        assert journal.replay() == after_first
