// @ts-check
// The participants of the chat, and their comings and goings while the page is open.

import { show } from "./cards.js";
import { chip, digits, h, setText } from "./draw.js";
import { roleOf } from "./machines.js";

/** @import { Group } from "./group.js" */
/** @import { Machine, MemberState, Message, Notice } from "./picture.d.ts" */

const NOTICES_MAX = 100;
const LISTED_MAX = 50;
const ROLES = { member: "", observer: "observer", "not in the group": "waiting" };
/** The list of machines can be this much behind the messages. */
const LIST_DELAY_MS = 2000;

/**
 * A machine that does not respond still takes part, because messages wait for it.
 * @param {Machine} [machine]
 */
const isPresent = (machine) => machine !== undefined && machine.role !== "not in the group" && machine.state !== "offline" && machine.state !== "has left";

/**
 * A member that becomes an observer stays in the chat.
 * @param {Machine} [before]
 * @param {Machine} [now]
 */
function isRemoved(before, now) {
  const isObserving = now?.role === "observer" && now.state === "online";
  return before?.role === "member" && before.state !== "has left" && now?.role !== "member" && !isObserving;
}

export class Presence {
  /** @type {Notice[]} */
  notices = [];
  /** @type {Map<string, Machine> | null} */
  #reported = null;
  /** @type {Set<string>} The machines that were reported as offline or removed, and have not come back. */
  #missed = new Set();
  /** @type {Map<string, bigint>} The last position that was delivered while each member still took part. */
  #reached = new Map();
  #count = 0;

  /**
   * Follows the state of the agent. A removal releases the waiting messages before the list of machines reports it.
   * @param {string} self
   * @param {MemberState} state
   */
  notePositions(self, { members, missing = [], order }) {
    // The order of an observer stands still.
    if (!order || !members.includes(self)) {
      this.#reached.clear();
      return;
    }

    for (const name of members) {
      if (!missing.includes(name) || order.waits_for.includes(name)) this.#reached.set(name, BigInt(order.position));
    }
  }

  /**
   * Compares a new list of machines with the previous one, by the rules of `roundelay chat`.
   * @param {Map<string, Machine>} machines
   * @param {Message[]} messages
   * @param {number} time
   */
  update(machines, messages, time) {
    const before = this.#reported ??= machines;
    // An agent without a group cannot tell who has left it.
    if (![...machines.values()].some(isPresent)) return;
    this.#reported = machines;

    const came = [...machines.keys()].filter((name) => isPresent(machines.get(name)) && !isPresent(before.get(name)));
    const back = came.filter((name) => this.#missed.has(name));
    const gone = [...before.keys()].filter((name) => isPresent(before.get(name)) && !isPresent(machines.get(name)));
    const left = gone.filter((name) => (machines.get(name)?.state ?? "has left") === "has left");
    const offline = gone.filter((name) => machines.get(name)?.state === "offline");
    const removed = [...before.keys()].filter((name) => isRemoved(before.get(name), machines.get(name)) && !left.includes(name));
    this.#missed = new Set([...this.#missed, ...offline, ...removed].filter((name) => machines.has(name) && !came.includes(name)));

    const last = messages.at(-1)?.place ?? 0n;
    const isRecent = (/** @type {number | null} */ seen) => seen !== null && seen > performance.now() - LIST_DELAY_MS;
    const greeting = messages.find(({ sender, held }) => came.includes(sender) && [...held.values()].every(isRecent));
    const arrival = greeting ? greeting.place - 1n : last;
    const departure = (/** @type {string[]} */ names) => names
      .map((name) => (before.get(name)?.role === "member" ? this.#reached.get(name) : null) ?? last)
      .reduce((earliest, place) => (place < earliest ? place : earliest), last);
    const changes = [
      { names: came.filter((name) => !back.includes(name)), verb: "joined", after: arrival },
      { names: back, verb: `${back.length > 1 ? "are" : "is"} back`, after: arrival },
      { names: left, verb: "left", after: last },
      { names: offline, verb: "went offline", after: departure(offline) },
      { names: removed, verb: `${removed.length > 1 ? "were" : "was"} removed from the group`, after: departure(removed) },
    ];

    const notices = changes.filter(({ names }) => names.length).map((change) => ({ ...change, time, number: this.#count++ }));
    this.notices = [...this.notices, ...notices].slice(-NOTICES_MAX);
  }
}

/**
 * The list of participants, each with its Lamport clock or the reason for its silence.
 * @param {Group} group
 * @returns {HTMLElement & { update(): void }}
 */
export function peopleList(group) {
  const title = h("h2", {});
  const items = h("ul", { "aria-label": "Participants", tabindex: 0 });
  const rest = h("p", { class: "note" });
  const frame = h("aside", { class: "people" }, title, items, rest);
  const item = (/** @type {Machine} */ { name, level }) =>
    h("li", {}, h("span", { class: `badge ${level}` }), chip(group, name), h("span", { class: "note" }, name === group.self ? "you" : ""), h("span", { class: "note" }));

  frame.update = () => {
    const all = group.facts.parts.machines?.list ?? [];
    const listed = all.slice(0, LISTED_MAX);
    setText(title, `${digits(all.filter(({ state }) => state === "online").length)} of ${digits(all.length)} online`);
    setText(rest, all.length > LISTED_MAX ? `and ${digits(all.length - LISTED_MAX)} more` : "");
    show(items, listed, item);

    const order = group.ownState()?.order;
    const clocks = new Map(order?.clocks);
    for (const [at, { name, state, role }] of listed.entries()) {
      const activity = clocks.has(name) ? `clock ${digits(clocks.get(name))}` : ROLES[role];
      const note = items.children[at].lastChild;
      const absence = state === "not responding" && role === "not in the group" ? roleOf(listed[at]) : state;
      setText(note, state === "online" ? activity : absence);
      note.classList.toggle("awaited", Boolean(order?.waits_for.includes(name)));
    }
  };
  return frame;
}
