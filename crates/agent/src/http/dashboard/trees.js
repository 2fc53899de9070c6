// The path of each message: a tree per origin.

import { chip, h, keyed, list, s, set, setText } from "./draw.js";

/** In larger groups, only the most recent origins have a tree. */
const TREES_MAX = 12;
/** The width of a drawing, and the height of a row. */
const WIDTH = 300;
const ROW = 27;
/** In larger groups, members are drawn as dots. */
const NAMED_MAX = 16;
const FINE_ROW = 9;
/** A message reaches all members within this many milliseconds, so each tree is drawn once. */
const SPREADING = 250;

/** The last message of each member, in ring order. */
function lastRumors(group) {
  const last = new Map();
  for (const rumor of group.rumors) if (!last.has(rumor.origin)) last.set(rumor.origin, rumor);
  const place = new Map(group.names().map((name, at) => [name, at]));
  return [...last.values()].slice(0, TREES_MAX).sort((a, b) => place.get(a.origin) - place.get(b.origin));
}

/** The nodes of a tree, each after its parent, with depth, row and parent. */
function layout({ origin, heard, from }) {
  // A member without a known parent is drawn below the origin.
  const above = (name) => from.get(name) ?? origin;
  const names = new Set([...heard.keys(), ...from.values()]);
  names.delete(origin);
  const children = Map.groupBy(names, above);
  const places = [];
  let rows = 0;
  const put = (name, depth) => {
    const place = { name, depth, from: from.get(name) };
    places.push(place);
    const below = (children.get(name) ?? []).map((child) => put(child, depth + 1));
    place.row = below.length ? (below[0] + below.at(-1)) / 2 : rows++;
    return place.row;
  };
  put(origin, 0);
  return { places, rows, depth: Math.max(1, ...places.map((place) => place.depth)) };
}

/** Describes the tree in words. */
function describe(places) {
  const bySender = Map.groupBy(places.filter((place) => place.from), (place) => place.from);
  return [...bySender].map(([name, all]) => `${name} sent it to ${list(all.map((place) => place.name))}`).join("; ");
}

function drawTree(picture, rumor, group) {
  const { places, rows, depth } = layout(rumor);
  const fine = places.length > NAMED_MAX;
  const [row, half] = fine ? [FINE_ROW, 4] : [ROW, Math.max(21, ...places.map(({ name }) => 3.6 * group.label(name).length + 6))];
  const width = Math.max(WIDTH, (depth + 1) * (2 * half + 12));
  const x = (place) => half + 2 + (place.depth / depth) * (width - 2 * half - 4);
  const y = (place) => (place.row + 0.5) * row;
  const byName = new Map(places.map((place) => [place.name, place]));
  const ways = places.slice(1).map((place) => {
    const [from, to] = [byName.get(place.from ?? rumor.origin), place];
    const [begin, end] = [x(from) + half, x(to) - half];
    const middle = (begin + end) / 2;
    return s("path", { class: place.from ? null : "unsaid", d: `M${begin} ${y(from)}C${middle} ${y(from)} ${middle} ${y(to)} ${end} ${y(to)}` });
  });
  const nodes = places.map((place) => {
    const node = s("g", { "--hue": group.hue(place.name), transform: `translate(${x(place)} ${y(place)})` }, s("title", {}, place.name));
    if (fine) node.append(s("circle", { r: 3 }));
    else node.append(s("rect", { x: -half, y: -10, width: 2 * half, height: 20, rx: 10 }), s("text", { y: 4 }, group.label(place.name)));
    return node;
  });
  set(picture, { viewBox: `0 0 ${width} ${rows * row}`, "aria-label": describe(places) || `${rumor.origin} has not sent it to anybody yet` });
  picture.replaceChildren(...ways, ...nodes);
}

/** The trees. They are redrawn a moment after a change. */
export function treesCard(group) {
  const trees = h("div", { class: "trees" });
  const card = h("section", { class: "card", hidden: "" },
    h("div", { class: "head" }, h("h2", {}, "How published messages spread"), h("span", { class: "note" }, "latest message of each member")), trees);
  let due = null;
  function draw() {
    due = null;
    const rumors = lastRumors(group);
    set(card, { hidden: rumors.length ? null : "" });
    keyed(trees, rumors, (rumor) => rumor.origin, (rumor) =>
      h("figure", {}, h("figcaption", {}, chip(group, rumor.origin), h("span", { class: "note" })), s("svg", { role: "img" })),
    (figure, rumor) => {
      const drawn = `${rumor.key} ${rumor.heard.size} ${rumor.from.size}`;
      if (figure.drawn === drawn) return;
      figure.drawn = drawn;
      setText(figure.querySelector(".note"), rumor.text);
      drawTree(figure.lastChild, rumor, group);
    });
  }
  card.update = () => { due ??= setTimeout(draw, SPREADING); };
  return card;
}
