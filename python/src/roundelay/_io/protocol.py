"""The protocol number on calls, with the rules and the words of crates/client/src/api/protocol.rs."""

from collections.abc import Mapping

#: A client works with the agents that have its number, whatever their version.
PROTOCOL = 4
#: The version of this package, as in Cargo.toml.
VERSION = "0.3.0"

#: The header in which a call or an answer has the number of its sender.
PROTOCOL_KEY = "roundelay-protocol"

UPGRADE = "restart the agent with the new program, following the upgrade steps in the changelog"

_NUMBER = str(PROTOCOL)


def mismatch_in(headers: Mapping[str, str]) -> str | None:
    """Returns cause and remedy if an answer begins with the headers of an agent with another protocol."""
    number = headers.get(PROTOCOL_KEY, "")
    # A proxy or another server states no number.
    if number == _NUMBER or not number.isdecimal():
        return None

    version = headers.get("roundelay-version", "unknown")
    is_newer = int(number) > PROTOCOL
    remedy = f"use the client of version {version}"
    return (
        f"the agent runs version {version}, whose protocol differs from that of this client "
        f"(version {VERSION}); {remedy if is_newer else f'{UPGRADE}, or {remedy}'}"
    )
