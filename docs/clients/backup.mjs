// Saves a backup under the lock "nightly", and stops if the lock is lost. Usage: node backup.mjs [PARTS]

import { randomInt } from "node:crypto";
import { uptime } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import protoLoader from "@grpc/proto-loader";

const CHECK_INTERVAL_MS = 50;
const RETRY_MS = 200;
const CALL_TIMEOUT_MS = 10_000;

class LockLost extends Error {}

function connect(address) {
  // Fencing tokens have 63 bits, which a Number cannot hold.
  const proto = protoLoader.loadSync(fileURLToPath(new URL("client.proto", import.meta.url)), { longs: String });
  const { Agent } = grpc.loadPackageDefinition(proto).roundelay.client.v1;
  return new Agent(address, grpc.credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
    "grpc.initial_reconnect_backoff_ms": RETRY_MS,
    "grpc.max_reconnect_backoff_ms": RETRY_MS,
  });
}

function ask(agent, method, request, waitForReady = false) {
  const options = { deadline: Date.now() + CALL_TIMEOUT_MS };
  return promisify(agent[method]).call(agent, request, new grpc.Metadata({ waitForReady }), options);
}

/** Whether a call has failed only because the agent is stopping, away or starting. */
function isTransient({ code, metadata }) {
  return code === grpc.status.UNAVAILABLE || metadata.get("roundelay-outcome").length === 0;
}

/** Returns a function that reads the agent's clock in seconds. Unlike timers, it counts while the machine sleeps. */
async function clockOf(agent) {
  await ask(agent, "status", {}); // Connects first, because the duration of the next call shortens every deadline.
  const asked = uptime();
  const { clockNs } = await ask(agent, "status", {});
  return () => Number(clockNs) / 1e9 + uptime() - asked;
}

/** Follows one lock, across restarts of its agent. */
class Lease {
  #loss = new AbortController();
  signal = this.#loss.signal;
  /** The id with which the lock can be resumed. Without one, the lock ends with its call. */
  #hold = "";
  #hasBegun = false;
  #agent;
  #name;
  #now;
  #call;
  #granted;
  #deadlineNs;
  /** Releases the lock. It is valid only during its call. */
  #ticket;

  constructor(agent, name, now) {
    this.#agent = agent;
    this.#name = name;
    this.#now = now;
  }

  /** Waits for the lock, and returns its fencing token. */
  acquire() {
    return new Promise((resolve, reject) => {
      this.signal.addEventListener("abort", () => reject(this.signal.reason));
      this.#follow(resolve).catch((error) => this.#lose(error.details ?? error.message));
    });
  }

  /** An agent that hangs or is away cannot report the loss. */
  checkClock() {
    if (!this.#hasTime()) this.#lose("the agent did not renew it in time");
  }

  /** Releases the lock, so the work has to end first. Waits for an agent that is away, until the lock is lost. */
  async release() {
    while (!this.signal.aborted) {
      const ticket = this.#ticket;
      if (ticket && (await ask(this.#agent, "unlock", { ticket }).catch(() => false))) break;

      await sleep(RETRY_MS);
      this.checkClock();
    }

    this.#lose("it was released");
    this.#call?.cancel();
  }

  async #follow(onGrant) {
    const request = { lock: this.#name, hold: true, requestId: randomInt(1, 2 ** 48) };

    for (let attempt = 0; !this.signal.aborted; attempt++) {
      await this.#read({ ...request, attempt, resume: this.#hold }, onGrant);
      this.#ticket = undefined;

      if (!this.#hasBegun) {
        // The agent undoes the earlier attempt, which it finds by the id of the request.
        this.#hold = "";
        this.#granted = undefined;
      } else if (!this.#hold) {
        this.#lose("the agent has stopped");
      }
      await sleep(RETRY_MS);
    }
  }

  /** Reads one call. It has no timeout, because its end would release the lock. */
  #read(request, onGrant) {
    this.#call = this.#agent.lock(request);

    this.#call.on("data", ({ held, granted, renewed, lost }) => {
      if (lost) return this.#lose(lost.reason);
      if (held) this.#hold = held.hold ?? "";

      // The first grant counts, because that of a resumed call may have a lease of 0.
      this.#granted ??= granted;
      this.#ticket = granted?.ticket ?? this.#ticket;
      this.#deadlineNs = (granted ?? renewed)?.deadlineNs ?? this.#deadlineNs;

      if (this.#granted && this.#hasTime()) {
        this.#hasBegun = true;
        onGrant(BigInt(this.#granted.fence));
      }
    });

    return new Promise((resolve, reject) => {
      this.#call.on("error", (error) => isTransient(error) || reject(error));
      this.#call.on("end", resolve);
    });
  }

  #hasTime() {
    return this.#now() < Number(this.#deadlineNs) / 1e9 - Number(this.#granted.leaseMs) / 1e3 / 5;
  }

  #lose(reason) {
    const details = `the lock ${this.#name}: ${reason}`;
    this.#loss.abort(this.#hasBegun ? new LockLost(`lost ${details}`) : new Error(`cannot acquire ${details}`));
  }
}

/**
 * Runs `work(fence, signal)` under a lock. If the lock is lost, the signal is aborted and this throws `LockLost`.
 * The work has to end within a fifth of the lease then, and must not block the event loop.
 */
async function withLock(agent, name, work) {
  const lease = new Lease(agent, name, await clockOf(agent));
  let watchdog;

  try {
    const fence = await lease.acquire();
    lease.signal.throwIfAborted();

    watchdog = setInterval(() => lease.checkClock(), CHECK_INTERVAL_MS);
    return await work(fence, lease.signal).finally(() => {
      lease.checkClock();
      lease.signal.throwIfAborted();
    });
  } finally {
    clearInterval(watchdog);
    await lease.release();
  }
}

async function backUp(parts, fence, signal) {
  for (let part = 1; part <= parts; part++) {
    await sleep(100, undefined, { signal });
    console.log(`saved part ${part} with fencing token ${fence}`);
  }
}

const agent = connect(process.env.ROUNDELAY_AGENT ?? "127.0.0.1:7464");
try {
  await withLock(agent, "nightly", (fence, signal) => backUp(Number(process.argv[2] ?? 100), fence, signal));
  await ask(agent, "publish", { topic: "backups", payload: Buffer.from("done") }, true);
  agent.close();
} catch (error) {
  console.error(error.message);
  process.exit(error instanceof LockLost ? 76 : 1);
}
