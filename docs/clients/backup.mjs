// Saves a backup under the lock "nightly", and stops if the lock is lost. Usage: node backup.mjs [PARTS]

import { uptime } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import protoLoader from "@grpc/proto-loader";

const CHECK_INTERVAL_MS = 50;
const CALL_TIMEOUT_MS = 10_000;

class LockLost extends Error {}

function connect(address) {
  // Fencing tokens have 63 bits, which a Number cannot hold.
  const proto = protoLoader.loadSync(fileURLToPath(new URL("client.proto", import.meta.url)), { longs: String });
  const { Agent } = grpc.loadPackageDefinition(proto).roundelay.client.v1;
  return new Agent(address, grpc.credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
}

function ask(agent, method, request) {
  return promisify(agent[method]).call(agent, request, { deadline: Date.now() + CALL_TIMEOUT_MS });
}

/** Returns a function that reads the agent's clock in seconds. Unlike timers, it counts while the machine sleeps. */
async function clockOf(agent) {
  await ask(agent, "status", {}); // Connects first, because the duration of the next call shortens every deadline.
  const asked = uptime();
  const { clockNs } = await ask(agent, "status", {});
  return () => Number(clockNs) / 1e9 + uptime() - asked;
}

/**
 * Runs `work(fence, signal)` under a lock. If the lock is lost, the signal is aborted and this throws `LockLost`.
 * The work has to end within a fifth of the lease then, and must not block the event loop.
 */
async function withLock(agent, name, work) {
  const now = await clockOf(agent);
  const call = agent.lock({ lock: name });
  const loss = new AbortController();
  const lose = (reason) => loss.abort(new LockLost(`lost the lock ${name}: ${reason}`));
  let granted, deadlineNs, watchdog;
  const hasTime = () => now() < Number(deadlineNs) / 1e9 - Number(granted.leaseMs) / 1e3 / 5;
  // An agent that hangs cannot report the loss.
  const checkClock = () => hasTime() || lose("the agent did not renew it in time");
  try {
    await new Promise((resolve, reject) => {
      const fail = (reason) => {
        reject(new Error(`cannot acquire the lock ${name}: ${reason}`)); // Has no effect after the grant.
        lose(reason);
      };
      call.on("error", (error) => fail(error.details));
      call.on("end", () => fail("the agent has stopped"));
      call.on("data", (event) => {
        granted ??= event.granted;
        deadlineNs = (event.granted ?? event.renewed)?.deadlineNs ?? deadlineNs;
        if (event.lost) fail(event.lost.reason);
        else if (granted && hasTime()) resolve();
      });
    });
    loss.signal.throwIfAborted();
    watchdog = setInterval(checkClock, CHECK_INTERVAL_MS);
    return await work(BigInt(granted.fence), loss.signal).finally(() => {
      checkClock();
      loss.signal.throwIfAborted();
    });
  } finally {
    clearInterval(watchdog);
    call.cancel(); // Releases the lock, so the work has to end first.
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
  await ask(agent, "publish", { topic: "backups", payload: Buffer.from("done") });
  agent.close();
} catch (error) {
  console.error(error.message);
  process.exit(error instanceof LockLost ? 76 : 1);
}
