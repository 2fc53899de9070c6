// Gossip: the origin, spread and coverage of messages.

import { animates, chip, h, keyed, s, set, setText } from "./draw.js";
import { composer } from "./composer.js";
import { drawMembers } from "./members.js";
import { treesCard } from "./trees.js";

/** How long a message is drawn on a link. In reality, it takes less than a thousandth of that. */
const HOP = 350;
/** The most messages that are animated at a time. */
const SPARKS_MAX = 300;
/** Canvas pixels per unit of the drawing. */
const PIXEL_RATIO = Math.min(devicePixelRatio, 2);

/** Messages that travel between the members, drawn below them. */
function sparkCanvas() {
  const canvas = h("canvas", { "aria-hidden": "true" });
  const context = canvas.getContext("2d");
  let sparks = [];

  function fly(now) {
    const [left, top, width, height] = canvas.sight;
    context.setTransform(PIXEL_RATIO, 0, 0, PIXEL_RATIO, -left * PIXEL_RATIO, -top * PIXEL_RATIO);
    context.clearRect(left, top, width, height);
    sparks = sparks.filter((spark) => now < spark.since + 2 * HOP);
    for (const { since, from, to, disc, color } of sparks) {
      const part = (now - since) / HOP;
      if (part < 0) continue;
      // A delivery is drawn as a ring that grows and fades.
      const [way, wave] = [Math.min(part, 1), Math.max(part - 1, 0)];
      context.globalAlpha = 1 - wave;
      context.fillStyle = color;
      context.beginPath();
      context.arc(from.x + (to.x - from.x) * way, from.y + (to.y - from.y) * way, wave ? disc * (1 + 0.7 * wave) : Math.max(disc / 5, 3), 0, 2 * Math.PI);
      context.fill();
    }
    if (sparks.length && canvas.isConnected) requestAnimationFrame(fly);
  }

  canvas.see = (viewBox) => {
    if (canvas.sight?.join(" ") === viewBox) return;
    canvas.sight = viewBox.split(" ").map(Number);
    [canvas.width, canvas.height] = canvas.sight.slice(2).map((length) => length * PIXEL_RATIO);
  };
  canvas.add = (spark) => {
    if (!animates() || sparks.length >= SPARKS_MAX) return;
    if (!sparks.length) requestAnimationFrame(fly);
    sparks.push(spark);
  };
  return canvas;
}

/** The coverage of recent messages after each hop. */
function coverage(group) {
  const rumors = group.rumors.filter((rumor) => rumor.heard.size > 1);
  const longest = Math.max(1, ...rumors.flatMap((rumor) => [...rumor.heard.values()]));
  const heard = (hops) => rumors.reduce((all, rumor) => all + [...rumor.heard.values()].filter((one) => one <= hops).length / Math.max(group.ring.length, rumor.heard.size), 0);
  return Array.from({ length: longest + 1 }, (_, hops) => (rumors.length ? heard(hops) / rumors.length : 0));
}

function open(root, group) {
  // Two layers, so that animations do not redraw what stands still.
  const links = s("svg", { "aria-hidden": "true" });
  const sparks = sparkCanvas();
  const discs = s("g");
  const picture = s("svg", { class: "ring", role: "img", "aria-label": "The members and the links between them" }, discs);
  const rumors = h("ul", { class: "rumors" });
  const counts = h("dl", { class: "figures" });
  const curve = h("ol", { class: "curve", "aria-label": "Share of the group that has received the last messages, by number of hops" });
  const trees = treesCard(group);
  const shown = new Map(group.rumors.map((rumor) => [rumor.key, new Set(rumor.heard.keys())]));
  root.append(
    h("section", { class: "card picture" }, h("div", { class: "head" }, h("h1", {}, "Gossip"), h("span", { class: "note" }, "solid: links of the tree; dotted: links for repair")), h("div", { class: "stack" }, links, sparks, picture), counts, h("p", { class: "note" }, "Share of the members that received the last messages, by number of hops:"), curve),
    h("section", { class: "card narrow" }, h("h2", {}, "Published messages"),
      composer("publish", "Publish a message", "Publish"), rumors),
    trees,
  );

  /** The visible links. */
  let drawnWiring = null;
  const neighbors = (name) => group.members.get(name)?.state?.gossip?.neighbors ?? [];

  function drawLinks({ names, place }) {
    const pairs = new Map();
    for (const name of names) {
      for (const [other, tree] of neighbors(name)) {
        if (!names.includes(other)) continue;
        const key = [name, other].sort().join(" ");
        pairs.set(key, { key, ends: [name, other], tree: tree || pairs.get(key)?.tree });
      }
    }
    keyed(links, [...pairs.values()], (pair) => pair.key, () => s("line", {}), (line, { ends: [a, b], tree }) => {
      const [from, to] = [place(a), place(b)];
      set(line, { x1: from.x, y1: from.y, x2: to.x, y2: to.y, class: tree ? "tree" : null });
    });
  }

  /** Animates a message on its way to a member that has just received it. */
  function show(rumor, name, { place, disc }, color) {
    const since = performance.now() + (rumor.heard.get(name) - 1) * HOP;
    sparks.add({ since, from: place(rumor.from.get(name) ?? name), to: place(name), disc, color });
  }

  return () => {
    const circle = drawMembers(picture, discs, group);
    const { names, place, disc, viewBox } = circle;
    set(links, { viewBox, class: disc > 15 ? "links" : "links fine" });
    sparks.see(viewBox);
    const wiring = JSON.stringify(names.map((name) => [name, neighbors(name)]));
    if (wiring !== drawnWiring) drawLinks(circle);
    drawnWiring = wiring;
    for (const rumor of group.rumors) {
      const seen = shown.get(rumor.key) ?? new Set();
      shown.set(rumor.key, seen);
      if (seen.size === rumor.heard.size) continue;
      const news = [...rumor.heard.keys()].filter((name) => !seen.has(name) && names.includes(name));
      if (!news.length) continue;
      const { color } = getComputedStyle(discs.children[Math.max(names.indexOf(rumor.origin), 0)]);
      for (const name of news) {
        seen.add(name);
        show(rumor, name, circle, color);
      }
    }
    for (const key of shown.keys()) if (!group.rumors.some((rumor) => rumor.key === key)) shown.delete(key);

    set(rumors, { class: group.ring.length > 8 ? "rumors many" : "rumors" });
    keyed(rumors, group.rumors.length ? group.rumors.slice(0, 14) : [{}], (rumor) => rumor.key ?? "", (rumor) =>
      rumor.key ? h("li", {}, chip(group, rumor.origin), h("span", { class: "text" }, rumor.text), h("span", { class: "reach" }))
        : h("li", { class: "none" }, "None since you opened this page"),
    (item, rumor) => {
      if (!rumor.key) return;
      const reach = item.lastChild;
      if (reach.size === rumor.heard.size && reach.of === group.ring) return;
      [reach.size, reach.of] = [rumor.heard.size, group.ring];
      set(reach, { role: "img", "aria-label": `received by ${rumor.heard.size} of ${group.ring.length} members` });
      keyed(reach, group.ring, (name) => name, (name) => h("i", { "--hue": group.hue(name), title: name }), (mark, name) => {
        const hops = rumor.heard.get(name);
        if (mark.hops === (hops ?? null)) return;
        mark.hops = hops ?? null;
        const heard = hops !== undefined;
        set(mark, { class: heard ? "on" : null, title: heard ? `${name}: after ${hops} hops` : `${name}: not yet` });
        setText(mark, heard ? String(hops) : "");
      });
    });

    const heard = group.rumors.reduce((all, rumor) => all + rumor.heard.size, 0);
    if (curve.heard !== heard) {
      curve.heard = heard;
      trees.update();
      keyed(curve, [...coverage(group).entries()], ([hops]) => hops, ([hops]) => h("li", {}, h("i"), h("b"), h("span", {}, String(hops))), (bar, [, part]) => {
        set(bar.firstChild, { "--part": part.toFixed(3) });
        setText(bar.children[1], `${Math.round(100 * part)} %`);
      });
    }
    const own = group.members.get(group.self)?.state?.gossip;
    const figures = own ? [["stored for repair", own.retained], ["duplicates", own.duplicates], ["repaired", own.repaired], ["missing", own.missing]] : [];
    keyed(counts, figures, ([name]) => name, ([name]) => h("div", {}, h("dt", {}, name), h("dd", {})), (figure, [, value]) => setText(figure.lastChild, String(value)));
  };
}

export default { title: "Gossip", open };
