//! Details that only the man pages contain.

/// For `roundelay lock`.
pub(super) const LOCK: &str = "\
Signals: SIGINT, SIGTERM and SIGHUP go to the process group of COMMAND. When COMMAND has exited, processes that it left \
running receive SIGTERM. Send the signal again after a second to kill them. Ctrl-C counts only if COMMAND exits within a \
second or dies of it, because other programs handle it themselves.

Lost lock: COMMAND and all processes that it started receive SIGTERM, and later SIGKILL. The time between the two is 1.8 \
seconds if the agent leaves, and about a sixth of the lease if it hangs or loses its majority. A short lease shortens the \
first one. With --grace, it is always that time: SIGTERM comes early enough, and a leaving agent waits. A time that is too \
long for the lease implies a --ttl of twice the sum of both: 70s for --grace 30s. With --ttl, the limit is half of that minus a second.

If `roundelay lock` is killed, COMMAND is stopped as when the agent leaves. It is killed at once if `roundelay lock` got SIGTERM \
before, if the process lock-keeper is killed, or if the deadline has passed while the machine was suspended.

If COMMAND is suspended with Ctrl-Z, it keeps the lock. If it is still waiting for the lock, others go first.

Other users: roundelay cannot stop a command that switches to another user. Use `sudo roundelay lock nightly -- \
./backup.sh`, not `roundelay lock nightly -- sudo ./backup.sh`.

Shared locks: a caller without --shared waits for the readers that hold the lock, and later readers wait for that caller.

Permits: $ROUNDELAY_SLOT is the number of the permit, starting at 0. Compare a fencing token only with tokens of the same \
slot.

Jobs: with --schedule, a call belongs to the latest time of the schedule, and waits until the next one. With --every, COMMAND \
is due about nine tenths of the period after the last success, and a call waits for three quarters of the period. Exit code 0 \
means that all members have recorded the success, or that the job was not due or is paused. $ROUNDELAY_SCHEDULED is the time \
that the run counts for, such as 2027-01-04T02:00:00+01:00, and $ROUNDELAY_ATTEMPT counts the runs for that time from 1.

Holds: a moment after the grant, all members store the lock. COMMAND then survives a restart of its agent, and the \
failure of any other machine. It is stopped if nobody has renewed the lock for almost --ttl. A --ttl above twice the lease, \
and --detach, need a --data-dir on every member.

Detached holds: --detach prints only the id on stdout. With --output json, it and --renew print an object there instead:
  {\"event\":\"detached\",\"lock\":\"deploy\",\"hold\":\"…\",\"fence\":4,\"slot\":null,…}
Nothing stops your work when such a hold expires, so renew it in time, and stop if --renew exits with 76.

Restarts: a waiting command survives a restart of its agent of up to 30 seconds. When the members of the group have just \
changed, --try can take several seconds to answer. --timeout 0 waits at most three, and then exits with 3.

Output: stdin, stdout and stderr belong to COMMAND. With --output json, stderr also has these events, one per line:
  {\"event\":\"acquired\",\"lock\":\"nightly\",\"fence\":4,\"waited_ms\":12.3}
  {\"event\":\"resumed\",\"lock\":\"nightly\",\"fence\":4}
  {\"event\":\"released\",\"lock\":\"nightly\",\"fence\":4}
  {\"event\":\"lost\",\"lock\":\"nightly\",\"fence\":4,\"reason\":\"…\"}
  {\"event\":\"skipped\",\"lock\":\"nightly\",\"machine\":\"web2\",\"called_ms\":…}
  {\"event\":\"unfinished\",\"lock\":\"nightly\",\"machine\":\"web2\",\"called_ms\":…}
  {\"event\":\"withheld\",\"lock\":\"nightly\",\"reason\":\"paused\",\"message\":\"…\"}
  {\"event\":\"mismatch\",\"lock\":\"nightly\",\"message\":\"…\"}
  {\"event\":\"warning\",\"lock\":\"nightly\",\"message\":\"…\"}
  {\"event\":\"repeating\",\"lock\":\"nightly\",\"next_ms\":…,\"timezone\":\"UTC\"}
  {\"event\":\"dropped\",\"lock\":\"nightly\",\"scheduled_ms\":…,\"timezone\":\"UTC\"}
  {\"event\":\"leftover\",\"lock\":\"nightly\",\"process\":\"…\"}
  {\"event\":\"error\",\"message\":\"…\"}

Exit code: if a signal ended COMMAND, the exit code is 128 plus the number of the signal. After SIGINT, roundelay ends by \
SIGINT as well.";

/// For `roundelay agent`.
pub(super) const AGENT: &str = "\
Restarts: an agent with --data-dir returns to its group by itself, with or without --join. One without it should always \
have --join with the addresses of other members. If an agent dies, the group removes it and continues. It joins again when \
it restarts under the same name. SIGTERM spares the commands that hold locks through the agent: they go on if it is back \
within a few seconds. It stops only those whose locks are not holds, unless --drain lets it wait for them. `roundelay leave` \
stops all of them, unless it has --drain.

Settings: an agent without a terminal reads its settings again on SIGHUP. It applies a new log level immediately and lists \
the settings that need a restart. Keys and certificates are read again every ten seconds.

Networks: an agent that the others cannot dial can still be a member if it can dial all of them.

Monitoring: /livez answers whether the process works, /readyz whether locks and messages work, and /metrics has \
measurements for Prometheus.";
