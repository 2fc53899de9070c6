"""Connects machines through TUN devices, with delay and loss. It needs no `netem` in the kernel.

Usage: forwarder.py DELAY_SECONDS LOSS ADDRESS...

The device `portN` belongs to the Nth address. The caller moves it into the namespace of that machine.
"""

import collections
import contextlib
import fcntl
import os
import random
import select
import socket
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
DESTINATION = slice(16, 20)  # In the header of an IPv4 packet.


def open_port(number: int) -> int:
    port = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(port, TUNSETIFF, struct.pack("16sH22x", b"port%d" % number, IFF_TUN | IFF_NO_PI))
    return port


def forward(ports: dict[bytes, int], delay: float, loss: float) -> None:
    underway: collections.deque[tuple[float, int, bytes]] = collections.deque()
    while True:
        wait = max(0.0, underway[0][0] - time.monotonic()) if underway else None
        for port in select.select(list(ports.values()), [], [], wait)[0]:
            with contextlib.suppress(BlockingIOError):
                while packet := os.read(port, 2048):
                    target = ports.get(packet[DESTINATION])
                    if target is not None and random.random() >= loss:
                        underway.append((time.monotonic() + delay, target, packet))

        while underway and underway[0][0] <= time.monotonic():
            _, target, packet = underway.popleft()
            # The write fails while the device is down.
            with contextlib.suppress(OSError):
                os.write(target, packet)


def main() -> None:
    delay, loss, *addresses = sys.argv[1:]
    ports = {socket.inet_aton(it): open_port(number) for number, it in enumerate(addresses, 1)}
    print("ready", flush=True)
    forward(ports, float(delay), float(loss))


main()
