// The members on a circle, for the lock and gossip views.

import { keyed, s, set, setText } from "./draw.js";

const RADIUS = 165;
const DISC = 31;
/** Longer names do not fit into a disc. */
const INSIDE_NAME_MAX = 5;
/** With more members, names are written around the circle. */
const UPRIGHT_MAX = 16;
const UPRIGHT_LONG_MAX = 8;
/** The average width of a letter of a name. */
const LETTER = 7.4;

/** The part of the radius reserved for the text in the middle. Links lead around it. */
const MIDDLE = 0.66;

/** The control point of a quadratic curve between two members. */
export function bend(from, to) {
  const half = { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 };
  const far = Math.hypot(half.x, half.y);
  if (far >= RADIUS * MIDDLE) return half;
  // Opposite members have no nearer side.
  const [x, y] = far > 1 ? [half.x / far, half.y / far] : [-from.y / RADIUS, from.x / RADIUS];
  return { x: 2 * MIDDLE * RADIUS * x - half.x, y: 2 * MIDDLE * RADIUS * y - half.y };
}

/** Draws the members and returns their places. */
export function drawMembers(picture, discs, group, lock) {
  const names = group.names(lock);
  const count = names.length;
  const index = new Map(names.map((name, at) => [name, at]));
  const longest = Math.max(...names.map((name) => group.label(name).length));
  const isLong = longest > INSIDE_NAME_MAX;
  const around = count > (isLong ? UPRIGHT_LONG_MAX : UPRIGHT_MAX);
  const disc = DISC * Math.min(1, 14 / Math.max(count, 1));
  const place = (name) => {
    const angle = ((index.get(name) ?? 0) / Math.max(count, 1)) * 2 * Math.PI - Math.PI / 2;
    const radius = count > 1 ? RADIUS : 0;
    return { x: radius * Math.cos(angle), y: radius * Math.sin(angle), angle };
  };

  function label(text, name, angle) {
    setText(text, group.label(name));
    if (around) {
      // Names are never upside down: they run outwards on the right and inwards on the left.
      const left = Math.cos(angle) < -0.001;
      const turned = (angle * 180) / Math.PI + (left ? 180 : 0);
      set(text, { class: left ? "around end" : "around", x: (disc + 11) * (left ? -1 : 1), y: 4, transform: `rotate(${turned.toFixed(1)})` });
    } else if (isLong) {
      set(text, { class: "outside", x: 0, y: Math.sin(angle) < -0.5 ? -disc - 14 : disc + 24, transform: null });
    } else set(text, { class: null, x: 0, y: 5.5, transform: null });
  }

  const { killed = [], isolated = [] } = group.story() ?? {};
  const fault = (name) => (killed.includes(name) ? "killed" : isolated.includes(name) ? "cut off" : "");
  const edge = Math.round(RADIUS + disc + 14 + LETTER * longest);
  const viewBox = around ? `${-edge} ${-edge} ${2 * edge} ${2 * edge}` : isLong || group.story() ? "-240 -226 480 448" : "-232 -212 464 408";
  set(picture, { viewBox });
  // Usually nothing has changed.
  const drawn = names.map((name) => `${name} ${group.label(name)} ${group.isOnline(name)} ${fault(name)}`).join(" ");
  if (discs.drawn === drawn) return { names, place, disc, radius: RADIUS, viewBox };
  discs.drawn = drawn;
  keyed(discs, names, (name) => name, (name) => s("g", {}, s("circle", {}), s("text", {}), s("text", { class: "fault" }), s("title", {}, name)), (node, name) => {
    const { x, y, angle } = place(name);
    node.style.transform = `translate(${x}px, ${y}px)`;
    set(node, { class: group.isOnline(name) ? "member up" : "member", "--hue": group.hue(name) });
    set(node.firstChild, { r: disc });
    label(node.children[1], name, angle);
    set(node.children[2], { y: disc + 24 });
    setText(node.children[2], around ? "" : fault(name));
  });
  return { names, place, disc, radius: RADIUS, viewBox };
}
