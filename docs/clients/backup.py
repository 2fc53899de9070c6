"""Saves a backup under the lock "nightly", and stops if the lock is lost. Usage: backup.py [PARTS]"""

import sys
import time

import roundelay


def back_up(parts: int, fence: int) -> None:
    for part in range(1, parts + 1):
        time.sleep(0.1)
        print(f"saved part {part} with fencing token {fence}")


try:
    with roundelay.lock("nightly") as lock:
        back_up(int(sys.argv[1]) if sys.argv[1:] else 100, lock.fence)
    roundelay.publish("backups", "done")
except roundelay.Error as error:
    print(error, file=sys.stderr)
    sys.exit(76 if isinstance(error, roundelay.LockLost) else 1)
