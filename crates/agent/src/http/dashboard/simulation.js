// @ts-check
// Makes the picture of a simulated group, which has no agent to send one.

import { list } from "./draw.js";

/** @import { GroupEvent, Level, Lock, Machine, Parts, Update } from "./picture.d.ts" */
/**
 * The reports of simulated members. `crates/agent/src/http/dashboard/update.rs` defines them.
 * @typedef {{ lock: string, token: boolean, fence: string | null, together: boolean, waiting: number, wanted_by: string[] }} LockState
 * @typedef {{ view: string | null, members: string[], quorum: boolean, waiting_for: string[], missing: string[],
 *   peers: [string, string][], locks: LockState[] }} State
 * @typedef {{ event: string, name?: string, state?: string, regained?: boolean, lock?: string, fence?: string,
 *   after?: string, from?: string, to?: string }} Happened
 * @typedef {{ node: string, state?: State, unseen?: string, happened?: Happened[] }} Frame
 */

const EVENTS_MAX = 60;

/** @type {Record<string, [string, Level]>} */
const STATES = { up: ["online", "good"], suspect: ["not responding", "wait"], down: ["offline", "bad"], left: ["has left", "plain"] };
/** @type {Record<string, string>} */
const LINK_VERBS = { up: "connected to", down: "lost the connection to", suspect: "got no answer from", left: "took leave of" };

export class Simulation {
  /** @type {Map<string, State>} The running members. */
  #states = new Map();
  /** @type {Set<string>} */
  #names = new Set();
  /** @type {GroupEvent[]} */
  events = [];
  /** The newest view of any member. */
  #view = "0";

  /**
   * @param {Frame} frame
   * @param {number} time
   */
  take({ node, state, unseen, happened = [] }, time) {
    this.#names.add(node);
    if (unseen) this.#states.delete(node);
    if (state) this.#states.set(node, state);

    if (state?.view && BigInt(state.view) > BigInt(this.#view)) {
      this.#view = state.view;
      this.#note(time, "plain", `View ${state.view}: ${state.members.join(", ")}`);
    }
    for (const what of happened) this.#note(time, what.state === "up" || what.regained ? "good" : "bad", describe(node, what));
  }

  /**
   * The picture as the member `self` would send it.
   * @param {string} self
   * @param {number} time
   * @returns {Update}
   */
  picture(self, time) {
    const own = this.#states.get(self);
    const machines = [...this.#names].map((name) => machine(name, self, own));
    const locks = this.locks(own?.quorum ?? false);

    /** @type {Parts} */
    const parts = {
      health: { node: self, ...summarize(own, machines), findings: [], age_ms: 0, outdated: false },
      machines: { view: own?.view ?? null, summary: `${machines.length} simulated machines`, list: machines },
      locks: { list: locks, total: locks.length, notes: [] },
      jobs: { list: [], total: 0 },
      events: this.events,
    };
    const freshness = Object.fromEntries(Object.keys(parts).map((name) => [name, { read_ms: time, doubt: null }]));
    return { time_ms: time, freshness, parts };
  }

  /**
   * @param {boolean} hasMajority
   * @returns {Lock[]}
   */
  locks(hasMajority) {
    const reports = [...this.#states].flatMap(([node, { view, locks }]) => locks.map((lock) => ({ node, isCurrent: view === this.#view, ...lock })));
    const names = [...new Set(reports.map((report) => report.lock))].sort();

    return names.map((name) => lock(name, reports.filter((report) => report.lock === name), hasMajority));
  }

  /**
   * @param {number} time
   * @param {Level} level
   * @param {string} text
   */
  #note(time, level, text) {
    this.events = [{ number: (this.events[0]?.number ?? 0) + 1, time_ms: time, level, text }, ...this.events.slice(0, EVENTS_MAX - 1)];
  }
}

/**
 * @param {string} node
 * @param {Happened} what
 */
function describe(node, what) {
  switch (what.event) {
    case "peer": return `${node} ${LINK_VERBS[what.state ?? "down"]} ${what.name}`;
    case "quorum": return what.regained ? `${node} can reach a majority again` : `${node} cannot reach a majority`;
    case "lost": return `${node} lost the lock ${what.lock} (fence ${what.fence})`;
    case "regenerated": return `The token of ${what.lock} was lost with its member; ${node} created a new one`;
    case "loss": return `Messages after position ${what.after} may be lost`;
    default: return `${node} missed the messages ${what.from} to ${what.to}`;
  }
}

/**
 * @param {string} name
 * @param {string} self
 * @param {State | undefined} own
 * @returns {Machine}
 */
function machine(name, self, own) {
  const seen = name === self ? "up" : own?.peers.find(([peer]) => peer === name)?.[1];
  const [state, level] = STATES[seen ?? "down"];
  return { name, role: own?.members.includes(name) ? "member" : "not in the group", state, level, address: "" };
}

/**
 * @param {State | undefined} own
 * @param {Machine[]} machines
 * @returns {{ level: Level, summary: string }}
 */
function summarize(own, machines) {
  if (!own?.view) {
    const absent = own?.waiting_for.join(", ");
    return { level: "bad", summary: absent ? `Waiting for ${absent}` : "Not in a group at the moment" };
  }
  if (!own.quorum) return { level: "bad", summary: "No majority: locks and messages are waiting" };

  const silent = machines.filter(({ role, level }) => role === "member" && level !== "good").map(({ name }) => name);
  if (silent.length > 0) return { level: "bad", summary: `Not responding: ${silent.join(", ")}` };

  const online = own.members.length === 1 ? "The only member is online" : `All ${own.members.length} members are online`;
  const gone = own.missing.filter((name) => !own.members.includes(name));
  return gone.length > 0 ? { level: "bad", summary: `${online}; gone: ${gone.join(", ")}` } : { level: "good", summary: online };
}

/**
 * @param {string} name
 * @param {(LockState & { node: string, isCurrent: boolean })[]} reports
 * @param {boolean} hasMajority
 * @returns {Lock}
 */
function lock(name, reports, hasMajority) {
  const holders = reports.flatMap(({ node, fence }) => (fence === null ? [] : [{ name: node, fence, since_ms: null, remarks: [] }]));

  // The member with the token comes first, unless it has just had its turn. A member that was removed comes last.
  const token = reports.find((report) => report.token && report.isCurrent);
  const order = token ? [...(token.fence === null ? [token.node] : []), ...token.wanted_by] : [];
  const place = (/** @type {{ node: string, isCurrent: boolean }} */ { node, isCurrent }) =>
    (order.includes(node) ? order.indexOf(node) : order.length + Number(!isCurrent));
  const waiters = reports.filter(({ waiting }) => waiting > 0).sort((a, b) => place(a) - place(b)).map(({ node, waiting }) => ({ name: node, count: waiting }));

  const isBlocked = !hasMajority && waiters.length > 0;
  const obstacle = isBlocked ? "nobody gets it until the group has a majority again" : "";
  const state = holders.length ? "held" : isBlocked ? "blocked" : waiters.length ? "wanted" : "free";
  const names = (/** @type {{ name: string }[]} */ all) => list(all.map((one) => one.name));
  const sentence = [
    holders.length ? `${names(holders)} ${holders.length > 1 ? "have" : "has"} the lock ${name}` : `Nobody has the lock ${name}`,
    waiters.length ? `${names(waiters)} ${waiters.length > 1 ? "are" : "is"} waiting` : "",
    obstacle,
  ].filter(Boolean).join("; ");

  const waiting = waiters.reduce((sum, { count }) => sum + count, 0);
  const level = isBlocked ? "bad" : holders.length ? "good" : "plain";
  return { name, state, level, mode: "", at: token?.node ?? null, holders, waiters, waiting, obstacle, sentence };
}
