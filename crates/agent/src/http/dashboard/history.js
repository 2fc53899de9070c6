// @ts-check
// Draws the grants of one lock as the agent has recorded them: a line for each machine, and a bar for each grant.

import { shortFence } from "./cards.js";
import { animates, keyed, labelWidth, s, set, setText } from "./draw.js";

/** @import { Group } from "./group.js" */
/** @import { Grant, Lock } from "./picture.d.ts" */

const WINDOW_MS = 30_000;
/** In larger groups, only the machines that held or requested the lock have a line. */
const LINES_MAX = 12;
const LINE = 30;

/**
 * @param {Group} group
 * @returns {SVGElement & { update(lock: Lock | undefined): void }}
 */
export function timeline(group) {
  const { facts } = group;
  const lanes = s("g", { class: "lanes" });
  const unwatched = s("path", { class: "unwatched" });
  const bars = s("g", {});
  const label = "Holders of the lock in the last 30 seconds; the table of grants lists them";
  const picture = s("svg", { class: "score", role: "img", "aria-label": label }, unwatched, lanes, bars);

  /** @type {Grant[]} */
  let grants = [];
  /** @type {string[]} */
  let names = [];
  let left = 0;
  const y = (/** @type {string} */ name) => (names.indexOf(name) + 0.5) * LINE;

  function drawBars() {
    const now = facts.now();
    const width = picture.clientWidth - left;
    const x = (/** @type {number} */ time) => left + width * Math.min(Math.max(1 - (now - time) / WINDOW_MS, 0), 1);
    // The bar of a holder grows only while the agent confirms it.
    const confirmed = facts.isInDoubt("locks") ? (facts.freshness.locks?.read_ms ?? facts.time) : now;

    set(unwatched, { d: `M${left} 0H${x(facts.parts.locks?.watched_ms ?? now)}V${names.length * LINE}H${left}` });
    for (const [at, grant] of grants.entries()) {
      const [box, text] = bars.children[at].children;
      const begin = x(grant.since_ms);
      const length = Math.max(x(grant.until_ms ?? confirmed) - begin, 1);

      set(box, { x: begin, width: length });
      set(text, { x: begin + length / 2, class: length > 9 * text.textContent.length ? null : "off" });
    }
  }

  function move() {
    if (!picture.isConnected) return;
    if (animates()) drawBars();
    requestAnimationFrame(move);
  }

  /**
   * @param {Element} lane
   * @param {string} name
   */
  function drawLane(lane, name) {
    set(lane, { "--hue": group.hue(name), transform: `translate(0 ${y(name)})` });
    set(lane.firstChild, { x1: left });
    setText(lane.lastChild, group.label(name));
  }

  /**
   * @param {Element} bar
   * @param {Grant} grant
   */
  function labelBar(bar, { name, fence }) {
    set(bar, { "--hue": group.hue(name), transform: `translate(0 ${y(name)})` });
    setText(bar.lastChild, shortFence(fence));
  }

  picture.update = (/** @type {Lock | undefined} */ lock) => {
    grants = lock?.grants.filter((grant) => (grant.until_ms ?? Infinity) > facts.now() - WINDOW_MS) ?? [];
    const users = new Set([...grants, ...lock?.waiters ?? []].map(({ name }) => name));
    const all = [...new Set([...group.names(), ...grants.map(({ name }) => name)])];
    names = all.length <= LINES_MAX ? all : all.filter((name) => users.has(name));
    left = labelWidth(group, names);

    const newLane = () => s("g", {}, s("line", { x2: "100%" }), s("text", { y: 4 }));
    const newBar = () => s("g", {}, s("rect", { y: -10, height: 20, rx: 4 }), s("text", { y: 4 }));
    set(picture, { height: names.length * LINE });
    keyed(lanes, names, String, newLane, drawLane);
    keyed(bars, grants, (/** @type {Grant} */ grant) => `${grant.fence} ${grant.slot}`, newBar, labelBar);
    drawBars();
  };
  requestAnimationFrame(move);
  return picture;
}
