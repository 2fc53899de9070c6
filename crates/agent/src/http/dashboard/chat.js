// @ts-check
// The chat: the totally ordered messages with their positions and Lamport times, and below them those that still wait.

import { composer } from "./composer.js";
import { chip, digits, h, keyed, list, set, setText } from "./draw.js";
import { peopleList } from "./presence.js";

/** @import { Group } from "./group.js" */
/** @import { Message, Notice, View } from "./picture.d.ts" */
/** @typedef {{ key: string, make(): HTMLElement, update?(item: HTMLElement): void }} Row */
/** @typedef {{ key: string, text: string, after: bigint, position?: bigint }} Draft a text that this page is sending */

const MESSAGES_MAX = 300;
const NAMES_MAX = 5;
/** A long run of one sender repeats its heading at every multiple of this position. */
const RUN_MAX = 10n;
/** The list follows new messages while the reader is within this many pixels of its end. */
const END_MARGIN = 2;
const MINUTES = new Intl.DateTimeFormat([], { timeStyle: "short" });

/** @param {number | null} [time] */
const timeOfDay = (time) => (time ? h("time", { class: "note", title: new Date(time).toDateString() }, MINUTES.format(time)) : "");

/**
 * @param {Group} group
 * @param {string[]} names
 */
function firstNames(group, names) {
  const more = names.length > NAMES_MAX ? [`${digits(names.length - NAMES_MAX)} more`] : [];
  return list([...names.slice(0, NAMES_MAX).map((name) => group.label(name)), ...more]);
}

/**
 * @param {Group} group
 * @param {{ sender: string, text: string, position?: string, time?: string, arrived_ms?: number | null }} message
 * @returns {HTMLElement}
 */
function bubble(group, { sender, text, position, time, arrived_ms: arrived }) {
  const kinds = ["said", sender === group.self ? "own" : "", position ? "" : "pending"];

  return h("li", { class: kinds.join(" "), "--hue": group.hue(sender) },
    h("span", { class: "place", title: `Position in the order, the same at every ${group.facts.member}` }, position ? `#${digits(position)}` : "…"),
    h("span", { class: "sender" }, chip(group, sender), timeOfDay(arrived)),
    h("p", { dir: "auto" }, text),
    h("span", { class: "stamp note" },
      h("span", { class: "lamport", title: "The clock of the sender when it sent this. A smaller time comes first." }, time ? `Lamport ${digits(time)}` : ""),
      h("span", { class: "receipt" })));
}

/**
 * @param {Group} group
 * @param {Message} message
 * @param {boolean} continues whether it needs no heading, because the row above has the same sender and minute
 * @returns {Row}
 */
function messageRow(group, message, continues) {
  /** @param {HTMLElement} item */
  function update(item) {
    item.classList.toggle("continues", continues);
    if (item.classList.contains("everywhere")) return;

    const isStable = message.place <= BigInt(group.ownState()?.order?.stable ?? 0);
    const missing = isStable ? [] : group.ring.filter((name) => !message.held.has(name));
    // The line about a removal comes with the list of machines, and must precede the ticks that follow from it.
    const isEverywhere = group.ring.length > 0 && missing.length === 0 && group.facts.parts.machines?.view === group.view;

    const receipt = item.querySelector(".receipt");
    setText(receipt, isEverywhere ? "✓✓" : "✓");
    set(receipt, { title: isEverywhere ? `All ${group.facts.member}s that are still in the group have it` : `Not confirmed by ${firstNames(group, missing) || "the others"}` });
    item.classList.toggle("everywhere", isEverywhere);
  }
  return { key: `${message.position} ${message.time} ${message.text}`, make: () => bubble(group, message), update };
}

/**
 * @param {Group} group
 * @param {Notice} notice
 * @returns {Row}
 */
const noticeRow = (group, { number, names, verb, time }) =>
  ({ key: `notice ${number}`, make: () => h("li", { class: "notice" }, `${firstNames(group, names)} ${verb} `, timeOfDay(time)) });

/**
 * @param {string} text
 * @returns {Row}
 */
const remarkRow = (text) => ({ key: text, make: () => h("li", { class: "notice" }, text) });

/**
 * The last delivered messages, with the notices between them.
 * @param {Group} group
 */
function deliveredRows(group) {
  /** @type {Message[]} */
  const messages = group.messages.slice(-MESSAGES_MAX);
  const first = messages[0]?.place ?? 1n;
  const notices = group.presence.notices.filter(({ after }) => after >= first - 1n).sort((a, b) => Number(a.after - b.after));

  /** @type {Row[]} */
  const rows = [];
  for (const [at, message] of messages.entries()) {
    const above = messages[at - 1];
    const due = notices.splice(0, notices.findLastIndex(({ after }) => after < message.place) + 1);
    const between = due.map((notice) => noticeRow(group, notice));
    if (message.place !== (above?.place ?? 0n) + 1n) between.push(remarkRow(`Some positions before #${digits(message.position)} are not shown`));

    const isSameRun = above?.sender === message.sender && above.arrived_ms === message.arrived_ms;
    const continues = isSameRun && !between.length && message.place % RUN_MAX !== 0n;
    rows.push(...between, messageRow(group, message, continues));
  }
  return [...rows, ...notices.map((notice) => noticeRow(group, notice))];
}

/**
 * The messages in the queue of the agent, and the drafts that it does not list yet.
 * @param {Group} group
 * @param {Draft[]} drafts
 * @returns {Row[]}
 */
function waitingRows(group, drafts) {
  const state = group.ownState();
  /** @type {Message[]} */
  const recent = group.messages.slice(-MESSAGES_MAX);
  // The update of another member can bring a message that still waits here.
  const queue = (state?.order?.queue ?? []).filter((one) => !recent.some(({ sender, time }) => sender === one.sender && time === one.time));

  // A draft is known only by its text until the agent has answered. The agent shortens long texts.
  /** @type {{ text: string, place?: bigint }[]} */
  const copies = [...recent, ...queue].filter(({ sender }) => sender === group.self);
  const unlisted = drafts.filter(({ text, after }) => {
    const at = copies.findIndex((copy) => (copy.place === undefined || copy.place > after) && copy.text.slice(0, 50) === text.slice(0, 50));
    if (at >= 0) copies.splice(at, 1);
    return at < 0;
  });

  const awaited = [state?.order?.waits_for, state?.waiting_for, state?.quorum ? [] : state?.missing].find((names) => names?.length);
  const status = awaited ? `waits for ${firstNames(group, awaited)}` : "waits for its turn";
  const update = (/** @type {HTMLElement} */ item) => setText(item.querySelector(".receipt"), status);
  return [
    ...queue.map((one) => ({ key: `waiting ${one.sender} ${one.time}`, make: () => bubble(group, one), update })),
    ...unlisted.map(({ key, text }) => ({ key, make: () => bubble(group, { sender: group.self, text }), update })),
  ];
}

/**
 * The header says for whom a peer waits. Its terminal knows whether `/start without` is possible, and names its condition.
 * @param {Group} group
 */
function remedy(group) {
  const waitsForStart = group.facts.isClassic && !group.facts.isSilent && group.ownState()?.waiting_for.length;
  return waitsForStart ? "To start without the absent peers, see the terminal of this peer." : "";
}

/** @type {View["open"]} */
function open(root, group, redraw) {
  /** @type {Set<Draft>} */
  const drafts = new Set();
  const lastPlace = () => group.messages.at(-1)?.place ?? 0n;
  let sent = 0;
  /** The last position that the reader has seen, and whether the list stays at its end. */
  let read = 0n;
  let follows = true;
  let top = 0;

  function follow() {
    follows = true;
    top = 0;
    redraw();
  }

  /** @param {string} text */
  function onSend(text) {
    /** @type {Draft} */
    const draft = { key: `draft ${sent++}`, text, after: lastPlace() };
    drafts.add(draft);
    follow();

    return (/** @type {string | null} */ position) => {
      draft.position = BigInt(position ?? 0);
      redraw();
    };
  }

  const lines = h("ol", { class: "talk", role: "log", "aria-label": "Messages", tabindex: 0, onscroll: redraw });
  const unread = h("button", { type: "button", class: "unread", onclick: follow });
  const stall = h("p", { class: "stall", role: "status" });
  const legend = `A message with … waits for its turn. With ✓ it has its position, and with ✓✓ all ${group.facts.member}s that are still in the group have it.`;
  const form = composer("send", `Message to all ${group.facts.member}s`, "Send", onSend, legend);
  const people = peopleList(group);
  const rule = `Sorted by Lamport time: a message waits until the clock of every ${group.facts.member} has reached its time.`;
  root.append(h("section", { class: "card conversation" },
    h("div", { class: "head" }, h("h1", {}, "Chat"), h("span", { class: "note" }, rule)), people, lines, h("footer", {}, unread, stall, form)));
  // On touch screens, the keyboard would cover half of the page.
  if (!matchMedia("(pointer: coarse)").matches) form.querySelector("input")?.focus({ preventScroll: true });

  return () => {
    // Only the reader scrolls up. A smaller window also moves the end out of sight.
    const isAtEnd = lines.scrollHeight - lines.scrollTop - lines.clientHeight < END_MARGIN;
    follows = isAtEnd || (follows && lines.scrollTop >= top);
    for (const draft of drafts) if (draft.position !== undefined && draft.position <= lastPlace()) drafts.delete(draft);

    const rows = [...deliveredRows(group), ...waitingRows(group, [...drafts])];
    keyed(lines, rows.length ? rows : [remarkRow("No messages yet. Write the first one.")], (/** @type {Row} */ row) => row.key,
      (/** @type {Row} */ row) => row.make(), (/** @type {HTMLElement} */ item, /** @type {Row} */ row) => row.update?.(item));
    setText(stall, remedy(group));
    people.update();

    if (follows) {
      read = lastPlace();
      lines.scrollTop = lines.scrollHeight;
    }
    top = lines.scrollTop;

    const count = group.messages.length - 1 - group.messages.findLastIndex(({ place }) => place <= read);
    setText(unread, `${digits(count)} new ${count === 1 ? "message" : "messages"} ↓`);
    set(unread, { hidden: count ? null : "" });
  };
}

/** @type {View} */
export default { title: "Chat", open };
