// @ts-check
// What the members know, side by side: their turns with the lock, their rumors, or their histories.

import { classes, html } from "./dom.js";

/** @import { Message, Scene, State } from "./types.d.ts" */

/** A list shows its last entries. */
const ENTRIES_MAX = 5;

/** @param {Scene} scene */
export function panel(scene) {
  return { lock: turns, gossip: rumors, order: histories, group: members }[scene.topic](scene);
}

/**
 * @param {Scene} scene
 * @param {number} member
 */
function name(scene, member, kind = "filled") {
  return html("b", { class: classes("chip", kind, scene.harm?.members.includes(member) && "harmed"), member }, scene.film.members[member]);
}

/** @param {Scene} scene */
function members(scene) {
  const rows = scene.states.map((state, member) => {
    const text = state.process === "stopped" ? "crashed" : state.is_outside ? "in no group" : "in the group";
    return html("li", {}, name(scene, member), ` ${text}`);
  });
  return [html("h2", {}, "Members"), html("ul", { class: "members" }, ...rows)];
}

/** @param {Scene} scene */
function turns(scene) {
  const rows = scene.states.map((_, member) => {
    const track = html("span", { class: "track", member },
      ...bars(scene, member, "waiting", (state) => state.waits && state.holds.length === 0),
      ...bars(scene, member, "holding", (state) => state.holds.length > 0),
      ...bars(scene, member, "having", (state) => state.has_token));
    return html("li", {}, name(scene, member), track);
  });

  const keys = [["holding", "holds the lock"], ["waiting", "wants it"], ["having", "has the token"]];
  const legend = keys.map(([kind, text]) => html("li", {}, html("i", { class: kind }), text));
  return [html("h2", {}, "The lock over time"), html("ul", { class: "turns" }, ...rows), html("ul", { class: "legend" }, ...legend)];
}

/**
 * Returns one bar for each period so far in which a member met a condition.
 * @param {Scene} scene
 * @param {number} member
 * @param {string} kind
 * @param {(state: State) => boolean} condition
 */
function bars({ film, time, harm }, member, kind, condition) {
  /** @type {{ since: number, until?: number }[]} */
  const periods = [];
  for (const { at, state } of film.frames.filter((frame) => frame.member === member && frame.at <= time)) {
    const last = periods.at(-1);
    const isOpen = last !== undefined && last.until === undefined;
    if (isOpen && !condition(state)) last.until = at;
    if (!isOpen && condition(state)) periods.push({ since: at });
  }

  // The room after the end shows a period that has only just begun.
  const place = (/** @type {number} */ at) => (94 * Math.max(at - film.begin, 0)) / (film.end - film.begin || 1);

  return periods.filter(({ until }) => (until ?? time) >= film.begin).map(({ since, until }) => {
    const isWrong = kind === "holding" && until === undefined && harm?.members.includes(member);
    const bar = html("i", { class: classes(kind, isWrong && "harmed") });
    bar.style.left = `${place(since)}%`;
    bar.style.width = `${place(until ?? time) - place(since) + (until === undefined ? (harm ? 6 : 1) : 0)}%`;
    return bar;
  });
}

/** @param {Scene} scene */
function rumors(scene) {
  const rows = scene.rumors.slice(-ENTRIES_MAX).reverse().map(({ text, counts }) => {
    const chips = counts.map((count, member) => name(scene, member, count > 0 ? "filled" : "hollow"));
    const reach = `${counts.filter((count) => count > 0).length} of ${counts.length}`;
    return html("li", {}, html("p", {}, `“${text}”`, html("span", {}, reach)), html("div", {}, ...chips));
  });

  const empty = rows.length === 0 && html("p", { class: "note" }, "There is no rumor yet.");
  return [html("h2", {}, "Who has heard it"), empty, html("ul", { class: "rumors" }, ...rows)];
}

/** @param {Scene} scene */
function histories(scene) {
  // All columns show the same positions, so that differences stand side by side.
  const last = Math.max(0, ...[...scene.histories, ...scene.forgotten].flat().map(({ position }) => position));
  const first = Math.max(1, Math.min(last - ENTRIES_MAX + 1, scene.harm?.position ?? last));
  const positions = Array.from({ length: Math.max(Math.min(last - first + 1, ENTRIES_MAX), 1) }, (_, index) => first + index);

  const delivered = positions.map((position) => {
    const cells = scene.states.map((_, member) => cell(scene, member, position));
    return html("tr", { class: scene.harm?.position === position && "differs" }, html("th", { scope: "row" }, String(position)), ...cells);
  });

  const queues = scene.states.map(({ queue, queue_waits_for }) => html("td", {},
    ...queue.slice(0, 3).map((one) => message(one, false)),
    queue.length > 3 && html("p", { class: "note" }, `and ${queue.length - 3} more`),
    queue.length > 0 && queue_waits_for && html("p", { class: "note" }, `waits for ${queue_waits_for}`)));

  const heading = (/** @type {string} */ text) => html("tr", {}, html("th", { class: "heading", colspan: scene.states.length + 1 }, text));
  const names = scene.states.map((_, member) => html("th", { scope: "col" }, name(scene, member)));

  return [html("table", { class: classes("histories", names.length > 4 && "crowded") },
    html("tr", {}, html("td", { class: "corner" }), ...names),
    heading("Delivered, in this order"), ...delivered,
    heading("Held back"), html("tr", { class: "queues" }, html("td", {}), ...queues))];
}

/**
 * Shows what a member has delivered at a position. A restart does not undo a delivery, so an earlier one stays visible.
 * @param {Scene} scene
 * @param {number} member
 * @param {number} position
 */
function cell({ histories, forgotten, harm }, member, position) {
  const [current, earlier] = [histories, forgotten].map((all) => all[member].find((one) => one.position === position)?.message);
  const isWrong = harm?.position === position && harm.members.includes(member);
  const isRepeated = current?.sender === earlier?.sender && current?.text === earlier?.text;

  return html("td", {},
    earlier && !isRepeated && html("div", { class: "forgotten" }, message(earlier, isWrong), html("p", { class: "note" }, "before its restart")),
    current && message(current, isWrong));
}

/**
 * @param {Message} message
 * @param {boolean} isWrong
 */
function message({ sender, text, time }, isWrong) {
  const attributes = { class: classes("message", isWrong && "harmed"), member: sender, title: `${text}, with the Lamport time ${time}` };
  return html("p", attributes, html("span", {}, text), html("b", {}, String(time)));
}
