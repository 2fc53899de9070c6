// @ts-check
// Runs the simulator in this page, as WebAssembly.

/**
 * @typedef {object} Simulator
 * @property {WebAssembly.Memory} memory
 * @property {(length: number) => number} reserve
 * @property {() => number} answer
 * @property {() => number} address
 */

/** @type {Promise<WebAssembly.Module> | undefined} */
let compiled;

async function compile() {
  const response = await fetch("simulator.wasm");
  if (!response.ok) throw new Error("simulator.wasm is missing; copy the whole folder of `make lecture` to the server");

  // Not every web server knows the content type that streaming requires.
  return WebAssembly.compile(await response.arrayBuffer());
}

/**
 * Returns the answer to a request. A panic throws a `WebAssembly.RuntimeError`.
 * @param {string} request
 * @returns {Promise<string>}
 */
export async function exchange(request) {
  compiled ??= compile();
  // A panic leaves an instance unusable, and memory never shrinks. So each request gets its own.
  const instance = await WebAssembly.instantiate(await compiled);
  const simulator = /** @type {Simulator} */ (/** @type {unknown} */ (instance.exports));

  const bytes = new TextEncoder().encode(request);
  const start = simulator.reserve(bytes.length);
  new Uint8Array(simulator.memory.buffer, start, bytes.length).set(bytes);

  const length = simulator.answer();
  return new TextDecoder().decode(new Uint8Array(simulator.memory.buffer, simulator.address(), length));
}

/**
 * A folder begins with the first lesson.
 * @returns {Promise<Record<string, string>>}
 */
export async function firstRun() {
  return {};
}
