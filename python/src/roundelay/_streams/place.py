"""The file in which a named subscription keeps its position. The commands use the same files."""

import base64
import fcntl
import json
import os
import time
import weakref
from contextlib import closing
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, TypeAlias

from .._errors import Error, Refused
from .history import Fingerprint, Group, OrderPosition
from .journal import Journal, private, sync_directory
from .progress import Progress, RumorPosition

#: The longest name of a subscription, in bytes.
NAME_BYTES_MAX = 64
#: Seconds after a save during which finished values need not wait for the disk.
UNSYNCED_MAX = 1.0


#: The point at which a subscription continues.
Position: TypeAlias = RumorPosition | OrderPosition
#: A position as the file has it: a cursor with all values, or a position in the total order.
Stored: TypeAlias = bytes | OrderPosition


@dataclass(frozen=True)
class Naming:
    """The options of a named subscription."""

    name: str
    state_dir: Path

    def path_at(self, agent: str) -> Path:
        # Each agent has a directory of its own, because machines may share a home directory.
        return self.state_dir / "subscriptions" / file_name(agent) / f"{file_name(self.name)}.json"


@dataclass(frozen=True)
class Contact:
    """Says how a reader has reached its agent."""

    address: str
    #: The first group in the history of the agent's group, or 0 if that is unknown.
    origin: int
    #: A group does not remember the observers that are away.
    is_observer: bool

    def has_other_group(self, other: "Contact") -> bool:
        return self.origin != 0 and other.origin != 0 and self.origin != other.origin


@dataclass(frozen=True)
class Candidate:
    """The progress of the same name and subject at another agent."""

    #: The name of that agent, as that of its directory.
    agent: str
    path: Path
    #: Places of version 0.1 lack this.
    contact: Contact | None

    def is_in_use(self) -> bool:
        try:
            with self.path.with_suffix(".lock").open("rb") as lock:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False


def naming(name: str | None, state_dir: str | os.PathLike[str] | None) -> Naming | None:
    if name is None:
        return None
    if not isinstance(name, str):
        raise TypeError(f"a name must be str, not {type(name).__name__}")

    has_controls = any(letter < " " or "\x7f" <= letter <= "\x9f" for letter in name)
    if has_controls or not 1 <= len(name.encode()) <= NAME_BYTES_MAX:
        raise ValueError(f"a name must have 1 to {NAME_BYTES_MAX} bytes and no control characters")

    directory = Path(state_dir or _default_dir())
    # A directory of that name may already have places.
    if str(directory).startswith("~") and not Path(directory.parts[0]).exists():
        raise Refused(f"{directory} begins with a ~ that no shell has expanded; write the full path")
    return Naming(name, directory.absolute())


class Place:
    """The place of a subscription, which only this object uses until it is closed."""

    def __init__(self, path: Path, name: str, subject: str) -> None:
        directory = path.parent
        self.path = path
        self.contact: Contact | None = None
        self._name = name
        self._subject = subject
        self._journal_path = self.path.with_suffix(".journal")
        self._journal: Journal | None = None
        self._saved_at = 0.0
        #: Whether the file needs no journal.
        self.is_complete = True

        try:
            directory.mkdir(parents=True, exist_ok=True)
            sync_directory(directory.parent)
            self._lock = open(self.path.with_suffix(".lock"), "wb", 0, opener=private)  # noqa: SIM115
        except OSError as error:
            raise self._unusable(error) from None

        _places.add(self)
        try:
            #: The position at the start. It is None for a new subscription.
            self.saved = self._claim()
            self.progress = Progress(self.saved) if isinstance(self.saved, bytes) else Progress()
        except BaseException:
            self.close()
            raise

    def save(self, position: Position, is_last: bool) -> None:
        """Saves a position durably. The last one leaves no journal."""
        if isinstance(position, OrderPosition):
            self._replace(position)
            return

        self.progress.finish(position)
        short = position.batch.cursor_after(position.finished)
        has_room = self._journal is not None and self._journal.has_room()
        if is_last or not has_room or not self._append(short):
            self._replace(self.progress.ledger.complete(short))
        self._saved_at = time.monotonic()

    def note(self, old: Position | None, new: Position) -> bool:
        """Records a step over values without waiting for the disk. Returns False if the step needs `save`.

        The record survives the death of the process. Its loss in a power failure only repeats values.
        """
        if not (isinstance(old, RumorPosition) and isinstance(new, RumorPosition)):
            return False
        if old.others != new.others or time.monotonic() - self._saved_at > UNSYNCED_MAX:
            return False

        self.progress.finish(new)
        return self._append()

    def begin(self, topic: str) -> None:
        """Records that the application gets a value. If that fails, the next save does it."""
        self.progress.begin(topic)
        if self.progress.unwritten:
            self._append()

    def candidates(self) -> list[Candidate]:
        """Returns the places of this name and subject at other agents. A damaged one may be among them."""
        try:
            agents = sorted(self.path.parent.parent.iterdir())
        except OSError:
            return []

        found = []
        for agent in agents:
            path = agent / self.path.name
            try:
                record = json.loads(path.read_bytes())
                if record["subject"] == self._subject:
                    found.append(Candidate(agent.name, path, _contact_in(record)))
            except (FileNotFoundError, NotADirectoryError, PermissionError):
                # The files of other users are private.
                continue
            except (OSError, ValueError, LookupError, TypeError, AttributeError):
                found.append(Candidate(agent.name, path, None))
        return found

    def take_over(self, candidate: Candidate) -> None:
        """Moves the progress here. The former file stays under another name, in case its agent returns."""
        with closing(Place(candidate.path, self._name, self._subject)) as former:
            if former.has_handlers():
                raise Refused(f"handlers of {self._name} are still running; try again when they have ended")
            if former.saved is None:
                raise Error(f"cannot move {former.path}")

            former._replace(former.saved)
            self._replace(former.saved)
            try:
                former.path.replace(former.path.with_suffix(".moved"))
                sync_directory(former.path.parent)
                self.path.with_suffix(".moved").unlink(missing_ok=True)
            except OSError as error:
                raise Error(f"cannot move {former.path}: {error.strerror}") from None

            self.saved = former.saved
            self.progress = former.progress

    def check_not_moved(self) -> None:
        """Refuses to start over if a reader at another agent has taken the progress."""
        moved = self.path.with_suffix(".moved")
        if moved.exists():
            raise Refused(
                f"a reader at another agent has taken over the subscription {self._name}; to continue here "
                f"from where it was then, rename {moved} to {self.path}, or remove that file to start over"
            )

    def has_handlers(self) -> bool:
        """Whether a command of this name was killed, and has left handlers that still run."""
        try:
            with self.path.with_suffix(".handlers").open("rb") as handlers:
                fcntl.flock(handlers, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        except FileNotFoundError:
            pass
        except OSError as error:
            raise self._unusable(error) from None
        return False

    def close(self) -> None:
        # A child that was just forked may still share the file, so closing it would not be enough.
        with self._lock:
            fcntl.flock(self._lock, fcntl.LOCK_UN)

    def _append(self, short: bytes | None = None) -> bool:
        self.is_complete = False
        if self._journal is None or not self._journal.append(self.progress.unwritten.copy(), short):
            return False

        self.progress.unwritten = {}
        return True

    def _replace(self, position: Stored) -> None:
        """Replaces the file. After a crash, it has either the old or the new content."""
        contact = {"contact": asdict(self.contact)} if self.contact else {}
        content = json.dumps({"subject": self._subject, "position": _encode(position)} | contact).encode()
        temporary = self.path.with_suffix(".new")

        try:
            with open(temporary, "wb", opener=private) as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
            temporary.replace(self.path)
            sync_directory(self.path.parent)
            self._journal_path.unlink(missing_ok=True)
        except OSError as error:
            raise Error(f"cannot write {self.path}: {error.strerror}") from None

        self._journal = Journal(self._journal_path, content)
        self.progress.unwritten = {}
        self.is_complete = True

    def _claim(self) -> Stored | None:
        """Locks the place, and reads it."""
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            content = self.path.read_bytes()
        except BlockingIOError:
            raise Refused(
                f"another stream or process uses the subscription {self._name}; stop it, or choose "
                "another name"
            ) from None
        except FileNotFoundError:
            return None
        except OSError as error:
            raise self._unusable(error) from None

        try:
            record = json.loads(content)
            subject = record["subject"]
            self.contact = _contact_in(record)
            position = _decode(record["position"])
            if isinstance(position, bytes):
                position = Journal(self._journal_path, content).replay(position)
        except OSError as error:
            raise self._unusable(error) from None
        except (ValueError, LookupError, TypeError, AttributeError):
            raise Refused(
                f"{self.path} is damaged; restore it, or remove it if the subscription may start anew"
            ) from None

        # A cursor skips the messages on other topics, so it must not be used for them.
        if subject != self._subject:
            raise Refused(
                f"the name {self._name} belongs to `roundelay {subject}`; choose another name, or remove "
                f"{self.path} if that subscription is no longer needed"
            )
        return position

    def _unusable(self, error: OSError) -> Refused:
        return Refused(
            f"cannot use {self.path}: {error.strerror}; check its permissions, or choose another state_dir"
        )


def _default_dir() -> Path:
    """Returns the state directory of a systemd service, or that of the user."""
    if chosen := os.environ.get("ROUNDELAY_STATE_DIR"):
        return Path(chosen)
    if of_service := _first_absolute("STATE_DIRECTORY"):
        return of_service

    try:
        return (_first_absolute("XDG_STATE_HOME") or Path.home() / ".local/state") / "roundelay"
    except RuntimeError:
        raise Refused("a name needs a directory, and this user has no home; pass state_dir") from None


def _first_absolute(variable: str) -> Path | None:
    paths = map(Path, os.environ.get(variable, "").split(os.pathsep))
    return next((path for path in paths if path.is_absolute()), None)


def file_name(name: str) -> str:
    """Escapes the characters that have a meaning in a path."""
    name = name.replace("%", "%25").replace("/", "%2F")
    return f"%2E{name[1:]}" if name.startswith(".") else name


def _encode(position: Stored) -> dict[str, object]:
    if isinstance(position, bytes):
        return {"cursor": base64.b64encode(position).decode()}

    group = {name: value for name, value in asdict(position.group).items() if value is not None}
    landmark = {"landmark": asdict(position.fingerprint)} if position.fingerprint else {}
    return {"order": {"group": group, "next": position.next} | landmark}


def _decode(stored: dict[str, Any]) -> Stored:
    if "cursor" in stored:
        return base64.b64decode(stored["cursor"], validate=True)

    order = stored["order"]
    origin = _number(order["group"].get("origin") or 0)
    group = Group(_number(order["group"]["id"]), _number(order["group"]["epoch"]), origin or None)

    fingerprint = None
    if mark := order.get("landmark"):
        fingerprint = Fingerprint(_number(mark["position"]), _number(mark["checksum"]))
    return OrderPosition(group, _number(order["next"]), fingerprint)


def _contact_in(record: dict[str, Any]) -> Contact | None:
    if not (contact := record.get("contact")):
        return None
    return Contact(str(contact["address"]), _number(contact["origin"]), bool(contact.get("is_observer")))


def _number(value: object) -> int:
    if type(value) is not int or not 0 <= value < 1 << 64:
        raise ValueError(value)
    return value


def _close_inherited() -> None:
    """A forked child would keep the names in use after its parent has died."""
    for place in _places:
        place._lock.close()


_places: weakref.WeakSet[Place] = weakref.WeakSet()
os.register_at_fork(after_in_child=_close_inherited)
