// @ts-check
// The tour's view of gossip: plays the way of one message slowly, hop by hop, and then keeps it on the screen.

import { animates, h, s, setText } from "./draw.js";

/** @import { SpreadNode, View } from "./picture.d.ts" */

const HOP_MS = 1600;
const COLUMN = 180;
const ROW = 150;
const DISC = 33;

const x = (/** @type {SpreadNode} */ node) => (node.column + 0.5) * COLUMN;
const y = (/** @type {SpreadNode} */ node) => (node.row + 0.5) * ROW;

/**
 * @param {SpreadNode} from
 * @param {SpreadNode} to
 */
function arrow(from, to) {
  const angle = (Math.atan2(y(to) - y(from), x(to) - x(from)) * 180) / Math.PI;
  const tip = Math.hypot(y(to) - y(from), x(to) - x(from)) - DISC - 5;

  return s("g", { class: "hop", "data-hops": to.hops, transform: `translate(${x(from)} ${y(from)}) rotate(${angle})` },
    s("path", { d: `M${DISC} 0H${tip}`, pathLength: 1 }), s("path", { d: `M${tip - 11} -8l11 8l-11 8` }));
}

/** @param {SpreadNode} node */
function disc(node) {
  return s("g", { class: "hearer", "data-hops": node.hops, transform: `translate(${x(node)} ${y(node)})` },
    s("circle", { r: DISC }), s("text", { y: -1 }, node.name), s("text", { y: 16 }, node.hops ? `hop ${node.hops}` : "origin"));
}

/** @param {SpreadNode[]} nodes */
function drawing(nodes) {
  const pairs = nodes.flatMap((from) => nodes.filter((to) => from.neighbors.includes(to.name)).map((to) => ({ from, to })));
  const links = pairs.filter(({ from, to }) => from.name < to.name).map(({ from, to }) => s("line", { x1: x(from), y1: y(from), x2: x(to), y2: y(to) }));
  const arrows = pairs.filter(({ from, to }) => to.from === from.name).map(({ from, to }) => arrow(from, to));

  const viewBox = `0 0 ${Math.max(...nodes.map(x)) + COLUMN / 2} ${Math.max(...nodes.map(y)) + ROW / 2}`;
  const label = "The machines, their links, and the way of the message; the chapter lists its hops";
  return s("svg", { viewBox, role: "img", "aria-label": label }, s("g", { class: "links" }, ...links), ...arrows, ...nodes.map(disc));
}

/** @type {View["open"]} */
function open(root, group) {
  const { text = "", nodes = [] } = group.story()?.spread ?? {};
  const last = Math.max(...nodes.map(({ hops }) => hops));
  const picture = drawing(nodes);
  const caption = h("p", {});
  let timer = 0;

  /** @param {number} hop */
  function play(hop) {
    for (const part of picture.querySelectorAll("[data-hops]")) part.classList.toggle("reached", Number(part.dataset.hops) <= hop);
    const count = nodes.filter(({ hops }) => hops <= hop).length;
    setText(caption, hop ? `After hop ${hop}, ${count} of ${nodes.length} machines have it.` : "Only its origin has it.");

    clearTimeout(timer);
    if (hop < last && picture.isConnected) timer = setTimeout(play, HOP_MS, hop + 1);
  }

  root.append(h("section", { class: "card spread" },
    h("div", { class: "head" }, h("h1", {}, `“${text}”`), h("span", { class: "note" }, "slow motion; dotted: a link; arrow: the copy that came first")),
    picture, h("div", { class: "next" }, caption, h("button", { type: "button", class: "back", onclick: () => play(0) }, "Play again"))));
  play(animates() ? 0 : last);
  return () => {};
}

/** @type {View} */
export default { title: "Gossip", open };
