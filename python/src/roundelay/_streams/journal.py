"""The progress of a named subscription since its place was last replaced. The commands use the same format.

A place lists all values, so replacing it after each of them would take quadratic time.
"""

import base64
import json
import os
import zlib
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from .cursor import Cursor
from .ledger import Ledger

#: A place up to this size is always replaced as a whole.
SMALL_BYTES = 8 << 10


class Journal:
    """The journal that continues a place with this content."""

    def __init__(self, path: Path, place: bytes) -> None:
        self._path = path
        #: Each line has this checksum: after a crash, a new place may have the journal of the previous one.
        self._base = zlib.crc32(place)
        self._room = len(place) if len(place) > SMALL_BYTES else 0
        self._is_torn = False
        self._has_synced_name = False

    def has_room(self) -> bool:
        return self._room > 0

    def append(self, values: Mapping[str, int | None], short: bytes | None = None) -> bool:
        """Adds a line, and waits for the disk if it has a cursor. Returns False if that has failed."""
        if self._is_torn:
            return False

        versions = {topic: None if it is None else f"{it:032x}" for topic, it in values.items()}
        cursor = {"cursor": base64.b64encode(short).decode()} if short else {}
        line = json.dumps({"base": self._base, "values": versions} | cursor).encode() + b"\n"
        self._room -= len(line)

        # No line after an incomplete one would be read, whatever has interrupted it.
        self._is_torn = True
        try:
            self._is_torn = self._write(line, is_durable=bool(short)) < len(line)
        except OSError as error:
            # An error without a number, such as TimeoutError, comes from a signal handler.
            if error.errno is None:
                raise
        return not self._is_torn

    def replay(self, cursor: bytes) -> bytes:
        """Returns the cursor of the place after all lines, up to the first one that is incomplete."""
        ledger = Ledger(cursor)
        short = Cursor(cursor).short()

        with suppress(FileNotFoundError, ValueError, LookupError, TypeError, AttributeError):
            for line in map(json.loads, self._path.read_bytes().splitlines()):
                if line["base"] != self._base:
                    break
                for topic, version in line["values"].items():
                    ledger.finish(topic, None if version is None else int(version, 16))
                if line.get("cursor"):
                    short = Cursor(base64.b64decode(line["cursor"], validate=True)).short()
        return ledger.complete(short)

    def _write(self, line: bytes, is_durable: bool) -> int:
        descriptor = private(str(self._path), os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        try:
            written = os.write(descriptor, line)
            if is_durable:
                os.fsync(descriptor)
        finally:
            os.close(descriptor)

        if is_durable and not self._has_synced_name:
            sync_directory(self._path.parent)
            self._has_synced_name = True
        return written


def sync_directory(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def private(path: str, flags: int) -> int:
    """Opens a file that only this user can read."""
    return os.open(path, flags, 0o600)
