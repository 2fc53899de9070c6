// Prints the messages on a topic. It continues after a restart of its agent or of itself, because it keeps its cursor in
// a file. Usage: node follow.mjs TOPIC FILE

import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import grpc from "@grpc/grpc-js";
import protoLoader from "@grpc/proto-loader";

const RETRY_MS = 200;

/** @param {string} address */
function connect(address) {
  const proto = protoLoader.loadSync(fileURLToPath(new URL("client.proto", import.meta.url)), { defaults: true });
  const { Agent } = grpc.loadPackageDefinition(proto).roundelay.client.v1;
  return new Agent(address, grpc.credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
    "grpc.max_receive_message_length": -1,
    "grpc.max_reconnect_backoff_ms": RETRY_MS,
  });
}

/**
 * Whether a call has failed only because the agent is stopping, away or starting.
 * @param {grpc.ServiceError} error
 */
function isTransient({ code, metadata }) {
  const isAnswer = code === grpc.status.UNIMPLEMENTED || metadata?.get("roundelay-outcome").length !== 0;
  return code === grpc.status.UNAVAILABLE || !isAnswer;
}

/**
 * Waits until a line has left this process. `console.log` only queues it while a pipe is full, and hides errors.
 * @param {NodeJS.WriteStream} stream
 * @param {string} line
 */
function print(stream, line) {
  return new Promise((resolve, reject) => {
    stream.write(`${line}\n`, (error) => (error ? reject(error) : resolve(undefined)));
  });
}

/**
 * Handles the events of one call. After a crash between a message and its cursor, that message comes again.
 * @param {string} topic
 * @param {string} file
 */
async function listen(topic, file) {
  const start = existsSync(file) ? { cursor: readFileSync(file) } : {};

  for await (const event of agent.listen({ topic, ...start })) {
    isWaiting = false;
    for (const gap of event.gaps) await print(process.stderr, `up to ${gap.count} messages are no longer stored`);
    for (const rumor of event.rumors) await print(process.stdout, JSON.stringify(rumor.payload.toString()));

    writeFileSync(`${file}.new`, event.cursor, { flush: true });
    renameSync(`${file}.new`, file);
  }
}

const [topic, file] = process.argv.slice(2);
const agent = connect(process.env.ROUNDELAY_AGENT ?? "127.0.0.1:7464");
let isWaiting = false;

// `print` gets the same error.
process.stdout.on("error", () => {});

try {
  if (!file) throw new Error("usage: node follow.mjs TOPIC FILE");

  for (;;) {
    await listen(topic, file).catch((error) => {
      if (!isTransient(error)) throw error;
    });

    if (!isWaiting) console.error("waiting for the agent");
    isWaiting = true;
    await sleep(RETRY_MS);
  }
} catch (error) {
  console.error(error.message);
  process.exit(1);
}
