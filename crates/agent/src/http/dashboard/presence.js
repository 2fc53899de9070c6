// @ts-check
// The participants of the chat, and their comings and goings while the page is open.

import { show } from "./cards.js";
import { chip, digits, h, setText } from "./draw.js";

/** @import { Group } from "./group.js" */
/** @import { Machine, Message, Notice } from "./picture.d.ts" */

const NOTICES_MAX = 100;
const LISTED_MAX = 50;
const ROLES = { member: "", observer: "observer", "not in the group": "waiting" };
/** The list of machines can be this much behind the messages. */
const LIST_DELAY_MS = 2000;

/** A machine that does not respond still takes part, because messages wait for it. */
const isPresent = (/** @type {Machine} */ { role, state }) => role !== "not in the group" && state !== "offline" && state !== "has left";

export class Presence {
  /** @type {Notice[]} */
  notices = [];
  /** @type {Set<string> | null} */
  #present = null;
  #count = 0;

  /**
   * Compares a new list of machines with the previous one.
   * @param {Map<string, Machine>} machines
   * @param {Message[]} messages
   * @param {number} time
   */
  update(machines, messages, time) {
    const present = new Set([...machines.values()].filter(isPresent).map(({ name }) => name));
    const before = this.#present ?? present;
    // An agent without a group cannot tell who has left it.
    if (before.size && !present.size) return;
    this.#present = present;

    const joined = [...present].filter((name) => !before.has(name));
    const gone = [...before].filter((name) => !present.has(name));
    const hasLeft = (/** @type {string} */ name) => (machines.get(name)?.state ?? "has left") === "has left";

    const last = messages.at(-1)?.place ?? 0n;
    const isRecent = (/** @type {number | null} */ seen) => seen !== null && seen > performance.now() - LIST_DELAY_MS;
    const greeting = messages.find(({ sender, held }) => joined.includes(sender) && [...held.values()].every(isRecent));
    const changes = [
      { names: joined, verb: "joined", after: greeting ? greeting.place - 1n : last },
      { names: gone.filter(hasLeft), verb: "left", after: last },
      { names: gone.filter((name) => !hasLeft(name)), verb: "went offline", after: last },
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
      setText(note, state === "online" ? activity : state);
      note.classList.toggle("awaited", Boolean(order?.waits_for.includes(name)));
    }
  };
  return frame;
}
