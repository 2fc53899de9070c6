// @ts-check
// The participants of the chat, and their comings and goings while the page is open.

import { show } from "./cards.js";
import { chip, digits, h, setText } from "./draw.js";
import { roleOf } from "./machines.js";

/** @import { Group } from "./group.js" */
/** @import { Machine, MemberState, Message, Notice } from "./picture.d.ts" */

const NOTICES_MAX = 100;
const LISTED_MAX = 50;
/** The list of machines can be this much behind the messages. */
const LIST_DELAY_MS = 2000;

/**
 * A machine that does not respond still takes part, because messages wait for it.
 * @param {Machine} [machine]
 */
const isPresent = (machine) => machine?.standing === "online" || machine?.standing === "silent";

/**
 * A member that becomes an observer stays in the chat.
 * @param {Machine} [before]
 * @param {Machine} [now]
 */
const isRemoved = (before, now) => before?.is_member && before.standing !== "left" && !now?.is_member && now?.standing !== "online";

/**
 * The members that an agent without a majority lacks, whether or not they run.
 * @param {MemberState | null} [state]
 */
export const unheard = (state) => (state && !state.quorum ? state.members.filter((name) => state.missing.includes(name)) : []);

/**
 * A member that was restarted without its data is connected, but does not know the group.
 * @param {Machine} machine
 * @param {string[]} lacked
 * @returns {Machine}
 */
const asParticipant = (machine, lacked) =>
  (machine.standing === "online" && lacked.includes(machine.name) ? { ...machine, standing: "outside", level: "wait" } : machine);

/** @param {Group} group */
export function participants(group) {
  const machines = group.facts.parts.machines?.list ?? [];
  const lacked = unheard(group.ownState());
  return lacked.length ? machines.map((machine) => asParticipant(machine, lacked)) : machines;
}

export class Presence {
  /** @type {Notice[]} */
  notices = [];
  /** @type {Set<string>} The positions after which the group has announced a loss. */
  losses = new Set();
  /** @type {string[]} */
  #unheard = [];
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
  notePositions(self, state) {
    const { members, missing = [], order } = state;
    this.#unheard = unheard(state);

    // The order of an observer stands still.
    if (!order || !members.includes(self)) {
      this.#reached.clear();
      return;
    }

    for (const name of members) {
      if (!missing.includes(name) || order.waits_for.includes(name)) this.#reached.set(name, BigInt(order.position));
    }
  }

  /** @param {{ event: string, after: string }[]} happened */
  noteLosses(happened) {
    for (const { event, after } of happened) if (event === "loss") this.losses.add(after);
  }

  /**
   * Compares a new list of machines with the previous one, by the rules of `roundelay chat`.
   * @param {Map<string, Machine>} listed
   * @param {Message[]} messages
   * @param {number} time
   */
  update(listed, messages, time) {
    const machines = new Map([...listed].map(([name, machine]) => [name, asParticipant(machine, this.#unheard)]));
    const before = this.#reported ??= machines;
    // An agent without a group cannot tell who has left it.
    if (![...machines.values()].some(isPresent)) return;
    this.#reported = machines;

    const came = [...machines.keys()].filter((name) => isPresent(machines.get(name)) && !isPresent(before.get(name)));
    const back = came.filter((name) => this.#missed.has(name));
    const gone = [...before.keys()].filter((name) => isPresent(before.get(name)) && !isPresent(machines.get(name)));
    const left = gone.filter((name) => (machines.get(name)?.standing ?? "left") === "left");
    const offline = gone.filter((name) => machines.get(name)?.standing === "offline");
    const removed = [...before.keys()].filter((name) => isRemoved(before.get(name), machines.get(name)) && !left.includes(name));
    this.#missed = new Set([...this.#missed, ...offline, ...removed].filter((name) => machines.has(name) && !came.includes(name)));

    const last = messages.at(-1)?.place ?? 0n;
    const isRecent = (/** @type {number | null} */ seen) => seen !== null && seen > performance.now() - LIST_DELAY_MS;
    const greeting = messages.find(({ sender, held }) => came.includes(sender) && [...held.values()].every(isRecent));
    const arrival = greeting ? greeting.place - 1n : last;
    const departure = (/** @type {string[]} */ names) => names
      .map((name) => (before.get(name)?.is_member ? this.#reached.get(name) : null) ?? last)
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
 * @param {Machine} machine
 * @param {string} [clock]
 */
function activity(machine, clock) {
  if (machine.standing === "outside") return machine.is_member ? "not in the group" : roleOf(machine);
  if (machine.standing !== "online") return machine.state;
  if (clock !== undefined) return `clock ${digits(clock)}`;
  return machine.is_member ? "" : machine.role;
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
    const all = participants(group);
    const listed = all.slice(0, LISTED_MAX);
    // Before the group starts, every machine that runs is outside of it.
    const isStarting = Boolean(group.ownState()?.waiting_for.length);
    const online = all.filter(({ standing }) => standing === "online" || (isStarting && standing === "outside"));
    setText(title, online.length ? `${digits(online.length)} of ${digits(all.length)} online` : "Participants");
    setText(rest, all.length > LISTED_MAX ? `and ${digits(all.length - LISTED_MAX)} more` : "");
    show(items, listed, item);

    const order = group.ownState()?.order;
    const clocks = new Map(order?.clocks);
    for (const [at, machine] of listed.entries()) {
      const note = items.children[at].lastChild;
      setText(note, activity(machine, clocks.get(machine.name)));
      note.classList.toggle("awaited", Boolean(order?.waits_for.includes(machine.name)));
    }
  };
  return frame;
}
