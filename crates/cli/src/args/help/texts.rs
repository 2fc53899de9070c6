//! The examples and notes of the two commands that have the most.

/// For `roundelay lock`.
pub(super) const LOCK: &str = "\
Examples:
  roundelay lock nightly -- ./backup.sh            wait for the lock, then run
  roundelay lock nightly --try -- ./backup.sh      exit with 75 if it is taken
  roundelay lock db --schedule @daily -- ./db.sh   run once a day in the group
  roundelay lock catalog --shared -- ./search.sh   run along with other readers
  roundelay lock gpu --permits 4 -- ./train.sh     run at most four at once
  id=$(roundelay lock deploy --ttl 30m --detach)   hold it without a command
  roundelay lock deploy --renew \"$id\"              for another 30 minutes
  roundelay unlock deploy \"$id\"                    release it, on any machine

The lock is released when COMMAND and all processes that it started have exited. COMMAND keeps the lock while other \
machines fail, and while its own agent restarts within a few seconds. It needs an agent on its own machine.

COMMAND finds the name of the lock in $ROUNDELAY_LOCK and a fencing token in $ROUNDELAY_FENCE. The fencing token grows \
with every grant, so storage can reject writes from a previous holder. Its `roundelay` commands use the same agent, and \
cannot change a value once the lock is lost.

Signals: SIGINT, SIGTERM and SIGHUP go to the process group of COMMAND. When COMMAND has exited, processes that it left \
running receive SIGTERM, unless they have had it. Send the signal again after a second to kill them. Ctrl-C counts only if COMMAND exits within a \
second or dies of it, because other programs handle it themselves.

Lost lock: COMMAND and all processes that it started receive SIGTERM, and SIGKILL before anybody else can acquire the lock. \
--grace sets the time between the two. The manual lists its defaults and limits in docs/lock-rules.md.

If `roundelay lock` is killed, COMMAND is stopped as when the agent leaves. It is killed at once if `roundelay lock` got SIGTERM \
before, if the process lock-keeper is killed, or if the deadline has passed while the machine was suspended. If both processes are \
killed, the agent stops COMMAND, or else keeps the lock until it ends.

If COMMAND is suspended with Ctrl-Z, it keeps the lock. If it is still waiting for the lock, others go first.

Other users: roundelay cannot stop a command that switches to another user. Use `sudo roundelay lock nightly -- \
./backup.sh`, not `roundelay lock nightly -- sudo ./backup.sh`.

Shared locks: a caller without --shared waits for the readers that hold the lock, and later readers wait for that caller.

Permits: $ROUNDELAY_SLOT is the number of the permit, starting at 0. Compare a fencing token only with those of the same \
permit.

Jobs: `roundelay cron` runs a whole crontab. For a single job, start the same line with --schedule and --repeat on every machine. One machine runs COMMAND, and the others skip it. \
If it fails, the next one runs it, after --retry-delay. Give each job under one lock its own --job. Put > and && inside sh -c '…', or they also take effect where the job is skipped. In a \
crontab, use --timeout 24h instead of --repeat, and the full path of roundelay.

With --schedule, a run counts for the latest scheduled time, and a machine waits for the lock until the next one. With \
--every, the job is due a little before the period has passed; see docs/jobs.md. Exit code 0 means that all members have \
recorded the success, or that the job was not due or is paused. $ROUNDELAY_SCHEDULED is the scheduled time, such as \
2027-01-04T02:00:00+01:00, and $ROUNDELAY_ATTEMPT counts its runs from 1.

Time to live: a moment after the grant, all members store the lock, and the agent keeps renewing it. COMMAND is stopped if \
nobody has renewed the lock for almost --ttl. A --ttl above the default, and --detach, fail if a member runs with --in-memory.

Detached locks: --detach prints only the id on stdout. With --output json, it and --renew print an object there instead:
  {\"event\":\"detached\",\"lock\":\"deploy\",\"hold\":\"…\",\"fence\":4,\"slot\":null,…}
Nothing stops your work when such a lock expires, so renew it in time, and stop if --renew exits with 76.

Restarts: a waiting command survives a restart of its agent; see docs/scripts.md. When the members of the group have just \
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

Exit codes: that of COMMAND; 75 lock not available, or no attempt of the job is left; 76 lock lost; 124 time limit; \
2 invalid usage; 3 no agent, or the agent cannot reach a majority. If a signal ended COMMAND, the exit code is 128 plus the \
number of the signal. After SIGINT, roundelay ends by SIGINT as well.";

/// For `roundelay agent`.
pub(super) const AGENT: &str = "\
Examples:
  roundelay agent
      create a group on this machine
  roundelay agent --group-key group.key --join machines.txt
      run this on every machine; the file has one `name host port` per line
  roundelay agent --group-key group.key --listen 10.0.0.5 --join 10.0.0.4
      join a group through any of its agents

The agent runs until Ctrl-C, SIGTERM or `roundelay leave`. Other commands on this machine use it without a key, and \
http://127.0.0.1:7464/ shows the group in a browser.

On a network, the agents share a key from `roundelay key generate`. An agent without another machine in --join waits there until `roundelay init` \
creates a group, or its former group finds it. With a \
file, the group starts when all of its machines are running. A DNS name that resolves to all agents can replace the file:
  roundelay agent --group-key group.key --listen 0.0.0.0 \\
      --join dns:web.internal --expect 500

Seven agents of a new group are members, and the others observe. An observer replaces a member that dies or leaves. \
Commands work in the same way on both. `roundelay resize` changes the number of members.

Restarts: an agent keeps its data in a directory, which it names at its start, and returns to its group by itself. \
If an agent dies, the group removes it and continues. It joins again when \
it restarts under the same name. SIGTERM spares the commands that hold locks through the agent: they go on if it is back \
within a few seconds. It stops only those whose locks cannot outlive it, unless --drain lets it wait for them. `roundelay leave` \
stops all of them, unless it has --drain.

Settings: every flag but --dev can also be set in roundelay.toml or as an environment variable, such as ROUNDELAY_DATA_DIR for \
--data-dir. `roundelay config show --help` explains that, and SIGHUP.

Networks: an agent that the others cannot dial can still be a member if it can dial all of them.

Monitoring: /livez answers whether the process works, /readyz whether the agent is in its group and \
reaches a majority, and /metrics has measurements for Prometheus.";
