"""The values that a named subscription has finished since it has saved its cursor.

A save waits for the disk, which is too slow for each of thousands of values. The journal does not wait, so
it survives the death of the process, but not always that of the machine. Its loss only repeats values.
"""

import os
import struct
import zlib
from collections.abc import Iterable
from itertools import takewhile
from pathlib import Path

from .cursor import Cursor, Mark

_MARK = struct.Struct("<16sQQQ16s")
#: A mark and its checksum. The checksum also covers the cursor, which a command may have replaced since.
_RECORD = struct.Struct(f"<{_MARK.size}sI")


class Journal:
    """The journal that continues one saved cursor."""

    def __init__(self, path: Path, cursor: bytes) -> None:
        self._path = path
        self._cursor = cursor
        self._seed = zlib.crc32(cursor)

    def append(self, marks: Iterable[Mark]) -> bool:
        """Adds the marks of values. Returns False if that has failed."""
        packed = (_MARK.pack(*mark) for mark in marks)
        records = b"".join(_RECORD.pack(mark, zlib.crc32(mark, self._seed)) for mark in packed)

        try:
            with open(self._path, "ab", 0, opener=private) as file:
                return file.write(records) == len(records)
        except OSError as error:
            # An error without a number, such as TimeoutError, comes from a signal handler.
            if error.errno is None:
                raise
            return False

    def replay(self) -> bytes:
        """Returns the cursor after the records, up to the first one that is damaged."""
        content = self._path.read_bytes()
        records = _RECORD.iter_unpack(content[: len(content) - len(content) % _RECORD.size])
        intact = list(takewhile(lambda record: zlib.crc32(record[0], self._seed) == record[1], records))
        if not intact:
            return self._cursor

        cursor = Cursor(self._cursor)
        cursor.advance(Mark(*_MARK.unpack(mark)) for mark, _ in intact)
        return cursor.encode()


def private(path: str, flags: int) -> int:
    """Opens a file that only this user can read."""
    return os.open(path, flags, 0o600)
