// @ts-check
// The chat: the totally ordered messages with their positions and Lamport times, and below them those that still wait.

import { composer } from "./composer.js";
import { chip, digits, h, keyed, list, set, setText } from "./draw.js";
import { outbox } from "./outbox.js";
import { participants, peopleList, unheard } from "./presence.js";
import { noConnection } from "./source.js";

/** @import { Group } from "./group.js" */
/** @import { Draft } from "./outbox.js" */
/** @import { Message, Notice, View } from "./picture.d.ts" */
/** @typedef {{ key: string, make(): HTMLElement, update?(item: HTMLElement): void }} Row */

const MESSAGES_MAX = 300;
const NAMES_MAX = 5;
/** A long run of one sender repeats its heading at every multiple of this position. */
const RUN_MAX = 10n;
/** The list follows new messages while the reader is within this many pixels of its end. */
const END_MARGIN = 2;
/** The queue of the agent has at least this many characters of each text. */
const PREFIX_CHARS = 50;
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
 * @param {Group} group
 * @param {Message | undefined} above
 * @param {Message} below
 */
function gapRow(group, above, below) {
  const position = `#${digits(below.position)}`;
  const isLoss = group.presence.losses.has(above?.position ?? "0");
  return remarkRow(isLoss ? `The group has recovered from an outage, and continues at ${position}` : `Some positions before ${position} are not shown`);
}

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
    if (message.place !== (above?.place ?? 0n) + 1n) between.push(gapRow(group, above, message));

    const isSameRun = above?.sender === message.sender && above.arrived_ms === message.arrived_ms;
    const continues = isSameRun && !between.length && message.place % RUN_MAX !== 0n;
    rows.push(...between, messageRow(group, message, continues));
  }
  return [...rows, ...notices.map((notice) => noticeRow(group, notice))];
}

/**
 * A page that has never reached its agent does not know the name of the sender.
 * @param {Group} group
 * @param {Draft} draft
 */
const draftBubble = (group, { node, text }) => bubble(group, { sender: node ?? group.self ?? "you", text });

/**
 * The first click of a double click removes its row, so the second one would hit the button of another message.
 * @param {string} label
 * @param {() => void} act
 */
const action = (label, act) => h("button", { type: "button", onclick: (/** @type {MouseEvent} */ event) => event.detail > 1 || act() }, label);

/**
 * A message that the agent has given back to its writer.
 * @param {Group} group
 * @param {Draft} draft
 * @returns {Row}
 */
function failedRow(group, draft) {
  function make() {
    const item = draftBubble(group, draft);
    const outcome = draft.failure?.may_have_arrived ? "It may have arrived" : "Not sent";

    item.classList.replace("pending", "failed");
    setText(item.querySelector(".place"), "!");
    item.append(h("span", { class: "choice" }, h("span", { class: "note" }, `${outcome}: ${draft.failure?.reason}.`),
      action("Send again", () => outbox.sendAgain(draft)), action("Discard", () => outbox.discard(draft))));
    return item;
  }
  return { key: `failed ${draft.id}`, make };
}

/**
 * The messages in the queue of the agent, and the drafts that it does not list.
 * @param {Group} group
 * @param {Draft[]} drafts
 * @param {boolean} isStalled
 * @returns {Row[]}
 */
function waitingRows(group, drafts, isStalled) {
  const state = group.ownState();
  /** @type {Message[]} */
  const recent = group.messages.slice(-MESSAGES_MAX);
  // The update of another member can bring a message that still waits here.
  const queue = (state?.order?.queue ?? []).filter((one) => !recent.some(({ sender, time }) => sender === one.sender && time === one.time));

  // The agent has one draft at a time. Its queue has no ids, so the beginning of the text decides which row shows that draft.
  const sent = drafts.findLast(({ since }) => since);
  const listed = queue.find(({ sender, text }) => sender === group.self && text.slice(0, PREFIX_CHARS) === sent?.text.slice(0, PREFIX_CHARS));
  const unlisted = drafts.filter((draft) => !listed || draft !== sent);

  const awaited = [state?.order?.waits_for, state?.waiting_for, unheard(state)].find((names) => names?.length);
  const turn = awaited ? `waits for ${firstNames(group, awaited)}` : "waits for its turn";
  const status = group.facts.isSilent ? "waits for the connection" : turn;
  const update = (/** @type {HTMLElement} */ item) => setText(item.querySelector(".receipt"), status);

  /** @param {Draft} draft */
  function draftRow(draft) {
    // The agent cannot take a message back.
    const mayDiscard = isStalled && !draft.since;
    const make = () => {
      const item = draftBubble(group, draft);
      if (mayDiscard) item.querySelector(".stamp")?.append(action("Discard", () => outbox.discard(draft)));
      return item;
    };
    return { key: `draft ${draft.id} ${mayDiscard}`, make, update };
  }

  const whole = queue.map((one) => (one === listed && sent ? { ...one, text: sent.text } : one));
  return [
    ...whole.map((one) => ({ key: `waiting ${one.sender} ${one.time} ${one.text.length}`, make: () => bubble(group, one), update })),
    ...unlisted.map(draftRow),
  ];
}

/**
 * Says why no message gets through, and what to do. The chat has no button for `force`, because only a person can know
 * that its condition holds.
 * @param {Group} group
 */
function remedy(group) {
  const { isClassic, isSilent, refusal } = group.facts;
  const state = group.ownState();
  const kept = "Your messages stay in this browser, and are sent when it is back.";
  if (isSilent) return refusal ? "" : `${noConnection(group.self ? group.label(group.self) : undefined)} ${kept}`;
  if (!state || state.quorum) return "";

  const lacked = unheard(state);
  const names = firstNames(group, lacked);
  const awaited = lacked.length ? `a majority, which lacks ${names}` : "a working group";
  if (!isClassic) return `Messages wait for ${awaited}. roundelay doctor says what to do.`;

  if (state.waiting_for.length) return "To start without the absent peers, see the terminal of this peer.";
  if (state.view === null) return "This peer is not in the group. If most peers were restarted, the chat of one that kept running says what to do.";
  if (!lacked.length) return "";

  const command = `type /force ${lacked.join(",")} in the terminal of ${group.label(group.self)}`;
  const running = participants(group).filter((one) => one.is_member && one.standing === "outside").map(({ name }) => name);
  const cause = running.length ? `${firstNames(group, running)} ${running.length > 1 ? "run" : "runs"} outside of the group, which has no majority` : `Messages wait for ${names}`;
  const subject = lacked.length > 1 ? `${names} have` : `${names} has`;
  return `${cause}. Only if ${subject} ended for good or restarted without a data directory, ${command}.`;
}

/** @type {View["open"]} */
function open(root, group, redraw) {
  const lastPlace = () => group.messages.at(-1)?.place ?? 0n;
  /** The last position that the reader has seen, and whether the list stays at its end. */
  let read = 0n;
  let follows = true;
  let top = 0;

  function follow() {
    follows = true;
    top = 0;
    redraw();
  }

  /** @param {string[]} texts */
  function accept(texts) {
    follow();
    return outbox.add(texts);
  }

  const lines = h("ol", { class: "talk", role: "log", "aria-label": "Messages", tabindex: 0, onscroll: redraw });
  const unread = h("button", { type: "button", class: "unread", onclick: follow });
  const stall = h("p", { class: "stall", role: "status" });
  const legend = `A message with … waits for its turn. With ✓ it has its position, and with ✓✓ all ${group.facts.member}s that are still in the group have it.`;
  const form = composer("send", `Message to all ${group.facts.member}s`, "Send", accept, legend);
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

    const advice = remedy(group);
    const drafts = outbox.drafts();
    const failed = drafts.filter(({ failure }) => failure);
    const waiting = drafts.filter(({ failure, position }) => !failure && !group.positions.has(position));
    const rows = [...deliveredRows(group), ...failed.map((draft) => failedRow(group, draft)), ...waitingRows(group, waiting, Boolean(advice))];
    keyed(lines, rows.length ? rows : [remarkRow("No messages yet. Write the first one.")], (/** @type {Row} */ row) => row.key,
      (/** @type {Row} */ row) => row.make(), (/** @type {HTMLElement} */ item, /** @type {Row} */ row) => row.update?.(item));
    setText(stall, advice);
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
