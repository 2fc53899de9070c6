"""Cursors between the messages of a batch, and the journal of values."""

import random
from pathlib import Path

from roundelay._streams.cursor import FORMAT, Cursor, RumorId, _Encoded, hash_of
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
        end = start + choices.randrange(4)
        is_passed = choices.random() < 0.5

        cursor.set_passed([RumorId(INSTANCE, start, end)], is_passed)
        passed = (set.union if is_passed else set.difference)(passed, range(start, end))
        assert cursor.short() == encoded(passed)


def test_journal_counts_only_complete_lines_of_its_place(tmp_path: Path) -> None:
    def replay(place: bytes) -> tuple[bytes, dict[int, int]]:
        cursor = Cursor(Journal(path, place).replay(FORMAT))
        return cursor.short(), cursor.take_versions()

    path = tmp_path / "app.journal"
    journal = Journal(path, b"place")
    assert journal.append({"a": 1 << 100}, encoded({1}))
    assert journal.append({"a": None, "b": 2})
    assert replay(b"place") == (encoded({1}), {hash_of("b"): 2})
    assert replay(b"another place") == (FORMAT, {})

    torn = path.read_bytes()[:-9]
    for content in (torn, torn + bytes(200)):
        path.write_bytes(content)
        assert replay(b"place") == (encoded({1}), {hash_of("a"): 1 << 100})
