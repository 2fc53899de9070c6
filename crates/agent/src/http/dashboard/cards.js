// @ts-check
// The building blocks of the pages for operators.

import { chip, digits, h, keyed, set, setText } from "./draw.js";

/** @import { Group } from "./group.js" */
/** @import { Level, Parts } from "./picture.d.ts" */
/** @typedef {Node | string} Child */

/** @type {[number, number, string][]} Each unit with its length, and how often it has to fit. */
const UNITS = [[86_400_000, 3, "days"], [3_600_000, 2, "h"], [60_000, 2, "min"]];
/** Longer fencing tokens are shortened. Consecutive ones differ in their last digits. */
const FENCE_DIGITS = 6;

/**
 * Formats a duration, rounded down to one unit, as the commands do.
 * @param {number} ms
 */
export function lasting(ms) {
  const [length, , unit] = UNITS.find(([length, count]) => ms >= count * length) ?? [1000, 0, "s"];
  return `${Math.floor(Math.max(ms, 0) / length)} ${unit}`;
}

/** @param {string} fence */
export const shortFence = (fence) => (fence.length > FENCE_DIGITS ? `…${fence.slice(-4)}` : fence);

/**
 * A short fencing token, which shows all of its digits on a click.
 * @param {string} fence
 * @returns {HTMLElement}
 */
export function fenceButton(fence) {
  const short = shortFence(fence);
  if (short === fence) return h("span", { class: "number" }, fence);

  const onclick = () => setText(button, button.textContent === short ? fence : short);
  const button = h("button", { type: "button", class: "number fence", title: fence, "aria-label": `Fencing token ${fence}`, onclick }, short);
  return button;
}

/**
 * A word with a dot in the color of its level.
 * @param {Level} level
 * @param {string} word
 * @returns {HTMLElement}
 */
export const badge = (level, word) => h("span", { class: `badge ${level}` }, word);

/**
 * The names of machines in their colors, and the number of those beyond the limit.
 * @param {Group} group
 * @param {string[]} names
 * @param {number} limit
 * @returns {HTMLElement}
 */
export function chips(group, names, limit) {
  const more = names.length > limit ? [h("span", { class: "note" }, `and ${digits(names.length - limit)} more`)] : [];
  return h("span", { class: "chips" }, ...names.slice(0, limit).map((name) => chip(group, name)), ...more);
}

/**
 * A past point in time, whose age `updateTimes` writes.
 * @param {number} time
 * @returns {HTMLElement}
 */
export const moment = (time) => h("time", { "data-ms": time });

/**
 * A coming point in time. `updateTimes` writes how long it is away, or "now".
 * @param {number} time
 * @returns {HTMLElement}
 */
export const countdown = (time) => h("time", { "data-ms": time, "data-countdown": "" });

/**
 * @param {HTMLElement} root
 * @param {Group} group
 */
export function updateTimes(root, { facts }) {
  for (const element of root.querySelectorAll("time")) {
    const { ms } = element.dataset;
    if (!ms) continue;

    const ahead = Number(ms) - facts.time;
    if ("countdown" in element.dataset) setText(element, ahead < 0 ? "now" : `in ${lasting(ahead + 999)}`);
    else setText(element, ahead > -1000 ? "just now" : `${lasting(-ahead)} ago`);
    set(element, { title: facts.clock(Number(ms)) });
  }
}

/**
 * A card that shows a part of the picture. Its function `update` dims it while that part is in doubt.
 * @param {Group} group
 * @param {{ part: keyof Parts, kind?: string, head: Child[] }} options
 * @param {Child[]} content
 * @returns {HTMLElement & { update(): void }}
 */
export function card(group, { part, kind = "", head }, ...content) {
  const unknown = h("p", { class: "none" }, "Not known at the moment.");
  const facts = h("div", { class: "facts" }, ...content);
  const section = h("section", { class: `card ${kind}`, "data-part": part }, h("div", { class: "head" }, ...head), facts, unknown);

  section.update = () => {
    section.classList.toggle("old", group.facts.isInDoubt(part));
    set(unknown, { hidden: group.facts.parts[part] ? "" : null });
    set(facts, { hidden: group.facts.parts[part] ? null : "" });
    updateTimes(facts, group);
  };
  return section;
}

/**
 * Makes an element for each item, and keeps it for as long as `key` returns the same.
 * @template T
 * @param {Element} parent
 * @param {T[]} items
 * @param {(item: T) => Element} make
 * @param {(item: T) => unknown} [key]
 */
export function show(parent, items, make, key = (item) => item) {
  keyed(parent, items, (/** @type {T} */ item) => JSON.stringify(key(item)), make, undefined);
}

/**
 * A table that turns into a list on a narrow screen.
 * @template T
 * @param {string[]} titles
 * @param {(item: T) => Child[]} cells
 * @param {(item: T) => unknown} [key] the data whose change needs a new row; by default, all
 * @returns {HTMLElement & { update(items: T[], ifEmpty: string): void }}
 */
export function table(titles, cells, key) {
  const body = h("tbody", {});
  const grid = h("table", { class: "grid" }, h("thead", {}, h("tr", {}, ...titles.map((title) => h("th", { scope: "col" }, title)))), body);
  const none = h("p", { class: "none" });
  const frame = h("div", {}, grid, none);
  const row = (/** @type {T} */ item) => h("tr", {}, ...cells(item).map((cell, at) => h("td", { "data-title": titles[at] }, ...(cell ? [cell] : []))));

  frame.update = (/** @type {T[]} */ items, /** @type {string} */ ifEmpty) => {
    show(body, items, row, key);
    set(grid, { hidden: items.length ? null : "" });
    setText(none, items.length ? "" : ifEmpty);
  };
  return frame;
}

/**
 * A field that filters a list by a part of a text.
 * @param {string} label
 * @param {() => void} redraw
 * @returns {HTMLInputElement & { accepts(...texts: string[]): boolean }}
 */
export function searchField(label, redraw) {
  const input = h("input", { type: "search", class: "search", placeholder: label, "aria-label": label, oninput: redraw });

  input.accepts = (/** @type {string[]} */ ...texts) => {
    const wanted = input.value.trim().toLowerCase();
    return texts.some((text) => text.toLowerCase().includes(wanted));
  };
  return input;
}
