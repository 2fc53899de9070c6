// @ts-check
// Draws a scene: the members, the links between them, and the messages on those.

import { dropAction } from "./actions.js";
import { classes, seconds, svg } from "./dom.js";
import { Circle, overlaps } from "./geometry.js";

/** @import { Flight, Obstacle, Scene } from "./types.d.ts" */
/** @import { Box, Point } from "./geometry.js" */

const LINE_HEIGHT = 24;
/** The average width of a letter on a message. */
const LETTER = 10.5;
/** The same for the label of an obstacle, in the larger font of a phone. */
const OBSTACLE_LETTER = 15;
const LABEL_MAX = 14;
/** The distances from its path that a message tries, until it covers nothing. */
const LANES = Array.from({ length: 30 }, (_, lane) => 19 + 5 * lane);

/**
 * @param {Scene} scene
 * @param {number} selected The member that the reader's actions concern.
 */
export function picture(scene, selected) {
  const { film, topic } = scene;
  const circle = new Circle(film.members.length, topic === "lock");
  const description = film.members.map((name, member) => [name, ...notes(scene, member)].join(", ")).join("; ");

  return svg("svg", { viewBox: circle.frame, role: "group", "aria-label": description },
    ...links(scene, circle),
    ...obstacles(scene, circle),
    ...film.members.map((_, member) => drawMember(scene, circle, member, member === selected)),
    ...flights(scene, circle));
}

/** @param {Point & { degrees?: number }} place */
function moved({ x, y, degrees = 0 }) {
  return `translate(${x.toFixed(1)} ${y.toFixed(1)}) rotate(${degrees.toFixed(1)})`;
}

/**
 * @param {Scene} scene
 * @returns {[number, number][]}
 */
function pairs({ film, topic }) {
  if (topic === "gossip") return film.links;
  return film.members.flatMap((_, to) => Array.from({ length: to }, (_, from) => /** @type {[number, number]} */ ([from, to])));
}

/**
 * @param {Scene} scene
 * @param {Circle} circle
 */
function links(scene, circle) {
  if (!circle.isRing) {
    return pairs(scene).map(([from, to]) => {
      const [start, end] = [circle.place(from), circle.place(to)];
      return svg("line", { class: classes("link", isPruned(scene, from, to) && "pruned"), x1: start.x, y1: start.y, x2: end.x, y2: end.y });
    });
  }

  const arrows = scene.film.members.map((_, member) => {
    const place = circle.along(member, (member + 1) % circle.count, 0.5);
    return scene.film.circulates && svg("path", { class: "link", d: "M-7 -10 L7 0 L-7 10", transform: moved(place) });
  });
  return [svg("circle", { class: "link", r: circle.radius }), ...arrows];
}

/**
 * Whether two members have stopped sending rumors over their link. A film knows this only if it shows those messages.
 * @param {Scene} scene
 * @param {number} a
 * @param {number} b
 */
function isPruned({ film, topic, time }, a, b) {
  const last = film.flights.findLast(({ from, to, kind, label, ends }) =>
    ends <= time && [a, b].includes(from) && [a, b].includes(to) && (label === "stop" || kind === "rumor"));
  return topic === "gossip" && last?.kind === "control";
}

/**
 * @param {Scene} scene
 * @param {Circle} circle
 */
function obstacles(scene, circle) {
  const isolated = scene.states.map((_, member) => member).filter((member) => isIsolated(scene, member));

  const others = pairs(scene).filter((pair) => !pair.some((member) => isolated.includes(member))).map(([a, b]) => {
    const found = scene.obstacles.filter(({ from, to }) => (from === a && to === b) || (from === b && to === a));
    const walls = found.filter(({ label }) => label === null);
    if (walls.length > 0) return wall(circle, walls);
    if (found.length === 0) return null;

    const { x, y } = obstacleBox(circle, found[0]);
    return svg("text", { class: "obstacle", x, y }, found[0].label);
  });
  return [...isolated.map((member) => enclosure(circle, member)), ...others];
}

/**
 * The label of an obstacle stands to the left of its link, because the messages that it affects keep to the right.
 * @param {Circle} circle
 * @param {Obstacle} obstacle
 * @returns {Box}
 */
function obstacleBox(circle, { from, to, label }) {
  const width = (label ?? "").length * OBSTACLE_LETTER;
  const steepness = Math.abs(Math.sin((circle.along(from, to, 0.5).degrees * Math.PI) / 180));
  return { ...circle.along(from, to, 0.5, -42 - (steepness * width) / 2), width, height: LINE_HEIGHT, margin: 5 };
}

/**
 * Whether a member is cut off from all others. In a large group, one wall shows that better than one on each link.
 * @param {Scene} scene
 * @param {number} member
 */
function isIsolated({ states, obstacles }, member) {
  /** @type {(from: number, to: number) => boolean} */
  const isCut = (from, to) => obstacles.some((one) => one.label === null && one.from === from && one.to === to);
  return states.length > 3 && states.every((_, other) => other === member || (isCut(member, other) && isCut(other, member)));
}

/**
 * Draws a half circle of bricks between a member and the others.
 * @param {Circle} circle
 * @param {number} member
 */
function enclosure(circle, member) {
  const rows = [circle.gap - 6, circle.gap + 6].map((r, row) =>
    svg("path", { d: `M${-r} 0 A${r} ${r} 0 0 0 ${r} 0`, "stroke-dashoffset": row * 9 }));
  return svg("g", { class: "wall", transform: moved({ ...circle.place(member), degrees: (360 * member) / circle.count }) }, ...rows);
}

/**
 * A wall that stops only one direction stands on the lane of that direction.
 * @param {Circle} circle
 * @param {Obstacle[]} cuts
 */
function wall(circle, cuts) {
  const [{ from, to }] = cuts;
  const rows = circle.count <= 5 ? 3 : 2;
  const first = cuts.some((cut) => cut.from === to) ? -rows : 0;

  const bricks = [];
  for (let row = first; row < rows; row++) {
    bricks.push(svg("rect", { x: -11, y: row * 18, width: 11, height: 18 }), svg("rect", { x: 0, y: row * 18 + 6, width: 11, height: 18 }));
  }
  return svg("g", { class: "wall", transform: moved(circle.along(from, to, 0.5)) }, ...bricks);
}

/**
 * @param {Scene} scene
 * @param {Circle} circle
 * @param {number} member
 * @param {boolean} isSelected
 */
function drawMember(scene, circle, member, isSelected) {
  const state = scene.states[member];
  const isLock = scene.topic === "lock";
  const holds = state.holds.length > 0;
  const hasHeard = scene.topic === "gossip" && (scene.rumors.at(-1)?.counts[member] ?? 0) > 0;

  const kind = classes(
    "member", state.process, isSelected && "selected", scene.harm?.members.includes(member) && "harmed",
    ((isLock && holds) || hasHeard) && "filled", isLock && state.waits && !holds && "waits");
  const coin = circle.place(member, -circle.size - 24);

  return svg("g", { class: kind, member, transform: moved(circle.place(member)) },
    isLock && lease(scene, member, circle.size + 8),
    svg("circle", { class: "body", r: circle.size }),
    svg("text", { class: "name" }, scene.film.members[member]),
    isLock && state.has_token && token(coin, !holds && (leaseLeft(scene, member) === 0 || embargoLeft(scene, member) > 0)),
    labels(circle, member, notes(scene, member)));
}

/** @param {Point} place */
function token(place, isUnusable = false) {
  return svg("g", { class: classes("token", isUnusable && "unusable"), transform: moved({ x: place.x, y: place.y }) }, svg("circle", { r: 16 }), svg("circle", { class: "rim", r: 10 }));
}

/**
 * @param {Scene} scene
 * @param {number} member
 */
function leaseLeft({ film, states, time }, member) {
  const { lease_until, process, holds } = states[member];
  if (film.lease === null || lease_until === null || (process === "stopped" && holds.length === 0)) return null;
  return Math.min(Math.max(lease_until - time, 0), film.lease);
}

/**
 * @param {Scene} scene
 * @param {number} member
 * @param {number} radius
 */
function lease(scene, member, radius) {
  const left = leaseLeft(scene, member);
  if (!left) return null;
  return svg("circle", { class: "lease", r: radius, pathLength: scene.film.lease, "stroke-dasharray": `${left} ${scene.film.lease}`, transform: "rotate(-90)" });
}

/**
 * Describes a member in a few short lines.
 * @param {Scene} scene
 * @param {number} member
 */
function notes(scene, member) {
  const state = scene.states[member];
  const hasGroup = scene.topic !== "gossip";
  const condition = { running: hasGroup && state.is_outside && "in no group", paused: "frozen", stopped: "crashed" }[state.process];

  const lines = [condition];
  if (scene.topic === "lock") lines.push(...lockNotes(scene, member));
  if (scene.topic === "order" && state.process !== "stopped") lines.push(`clock ${state.clock}`);
  if (scene.topic === "gossip" && (scene.rumors.at(-1)?.counts[member] ?? 0) > 1) lines.push("heard twice");
  return lines.filter((line) => typeof line === "string");
}

/**
 * @param {Scene} scene
 * @param {number} member
 */
function lockNotes(scene, member) {
  const state = scene.states[member];
  const left = leaseLeft(scene, member);
  const embargo = embargoLeft(scene, member);

  const locks = state.holds.join(", ");
  const holding = locks && (locks === "default" ? "holds the lock" : `holds ${locks}`);
  const isOwnMajority = scene.film.lease !== null && state.lease_until === null && !state.is_outside;

  return [
    holding ? holding : state.waits && "wants the lock",
    embargo > 0 ? `usable in ${seconds(embargo)}` : left !== null && (left > 0 ? `lease ${seconds(left)}` : "no lease"),
    isOwnMajority && state.process === "running" && embargo <= 0 && "needs no lease",
  ];
}

/**
 * Returns how long a member has to wait with a new token.
 * @param {Scene} scene
 * @param {number} member
 */
function embargoLeft({ film, states, time }, member) {
  const { has_token, waits, holds, embargo_until } = states[member];
  return film.lease !== null && has_token && waits && holds.length === 0 ? embargo_until - time : 0;
}

/**
 * Places lines of text outside the circle.
 * @param {Circle} circle
 * @param {number} member
 * @param {string[]} lines
 */
function labels(circle, member, lines) {
  const outward = circle.place(member, 1);
  const gap = circle.size + 14;
  const height = (lines.length - 1) * LINE_HEIGHT;

  const isBeside = circle.count > 3 && Math.abs(outward.x) > 0.75;
  const x = isBeside ? Math.sign(outward.x) * gap : outward.x * 30;
  const y = isBeside ? -height / 2 : outward.y < 0 ? -gap - 10 - height : gap + 10;
  const anchor = !isBeside ? "middle" : outward.x > 0 ? "start" : "end";

  const texts = lines.map((line, index) => svg("text", { x, y: y + index * LINE_HEIGHT, "text-anchor": anchor }, line));
  return svg("g", { class: "notes" }, ...texts);
}

/**
 * @param {Scene} scene
 * @param {Circle} circle
 */
function flights(scene, circle) {
  const hasCopies = scene.film.obstacles.some(({ label }) => label === "makes copies") && scene.film.without?.name !== "number-passes";

  const members = scene.states.map((_, member) => ({ ...circle.place(member), width: 0, height: 0, margin: circle.size + 2 }));
  const taken = scene.obstacles.filter(({ label }) => label !== null).map((obstacle) => obstacleBox(circle, obstacle));

  return scene.flights.map((flight) => {
    const progress = progressOf(scene, circle, flight);
    const { width } = envelopeOf(flight);
    const places = (flight.kind === "token" ? [0, 36, 72, 108] : LANES).map((aside) => circle.along(flight.from, flight.to, progress, aside));

    // A tip may touch the member that it points to, and a token stays on the ring.
    const isFree = (/** @type {typeof places[0]} */ place) => {
      const [body, tip] = boxesOf(place, width);
      if (flight.kind === "token") return !taken.some((box) => overlaps(box, body));
      return !members.some((box) => overlaps(box, body)) && !taken.some((box) => overlaps(box, body) || overlaps(box, tip));
    };
    const place = places.find(isFree) ?? places[0];
    taken.push(...boxesOf(place, width));
    return drawFlight(scene, flight, place, hasCopies);
  });
}

/**
 * The texts on a message, and its width.
 * @param {Flight} flight
 */
function envelopeOf({ kind, label, time }) {
  const text = label.length > LABEL_MAX ? `${label.slice(0, LABEL_MAX - 1)}…` : label;
  const stamp = time === null ? "" : String(time);
  const stampWidth = stamp ? stamp.length * LETTER + 16 : 0;
  return { text, stamp, stampWidth, width: kind === "token" ? 32 : text.length * LETTER + 18 + stampWidth };
}

/**
 * The distance from the middle of a message to its tip, which stands where the direction leaves the outline.
 * @param {number} width
 * @param {number} degrees
 */
function tipDistance(width, degrees) {
  const angle = (degrees * Math.PI) / 180;
  return Math.min(width / 2 / Math.abs(Math.cos(angle)), 17 / Math.abs(Math.sin(angle))) + 5;
}

/**
 * The room that a message and its tip take.
 * @param {Point & { degrees: number }} place
 * @param {number} width
 * @returns {[Box, Box]}
 */
function boxesOf({ x, y, degrees }, width) {
  const angle = (degrees * Math.PI) / 180;
  const distance = tipDistance(width, degrees) + 7;
  const tip = { x: x + distance * Math.cos(angle), y: y + distance * Math.sin(angle), width: 0, height: 0, margin: 12 };
  return [{ x, y, width, height: 30, margin: 2 }, tip];
}

/**
 * Returns how far a message has come on its path, from 0 to 1.
 * @param {Scene} scene
 * @param {Circle} circle
 * @param {Flight} flight
 */
function progressOf(scene, circle, { from, to, kind, sent, due, loss }) {
  const share = (/** @type {number} */ distance) => circle.share(from, to, distance);
  const reach = kind === "token" ? 34 : 58;
  const start = Math.min(share(circle.size + reach), 0.4);

  const flown = Math.min(scene.time, loss?.since ?? Infinity) - sent;
  const unhindered = start + (1 - 2 * start) * Math.min(flown / (due - sent || 1), 1);
  if (!loss || loss.is_dropped || scene.time < loss.since) return unhindered;

  // The message flies on to the wall. If it is already past that point, it stops where it is.
  const wall = isIsolated(scene, from) ? share(circle.gap) : isIsolated(scene, to) ? 1 - share(circle.gap) : 0.5;
  const end = wall - share(reach - 10);
  const begin = flown > 0 ? unhindered : Math.min(start, end - 0.05);
  return begin + Math.max(end - begin, 0) * Math.min((scene.time - loss.since) / (loss.at - loss.since), 1);
}

/**
 * Returns the attributes that make a message a button, if it can be dropped.
 * @param {Scene} scene
 * @param {Flight} flight
 */
function dropButton(scene, flight) {
  const action = dropAction(scene, flight);
  if (!action) return {};

  const { members } = scene.film;
  const what = flight.kind === "token" ? "the token" : `“${flight.label}”`;
  const label = `Drop ${what} from ${members[flight.from]} to ${members[flight.to]}`;
  return { id: flight.name.replaceAll(" ", "_"), role: "button", tabindex: 0, "aria-label": label, "data-drop": action };
}

/**
 * @param {Scene} scene
 * @param {Flight} flight
 * @param {Point & { degrees: number }} place
 * @param {boolean} hasCopies Whether the number of a pass matters.
 */
function drawFlight(scene, flight, { x, y, degrees }, hasCopies) {
  const isLost = flight.loss !== null && scene.time >= flight.loss.at;
  const { text, stamp, stampWidth, width } = envelopeOf(flight);

  const inward = -50 / (Math.hypot(x, y) || 1);
  const number = hasCopies && svg("text", { class: "number", x: x * inward, y: y * inward * 0.7 }, text);

  const shapes = flight.kind === "token" ? [token({ x: 0, y: 0 }), number] : [
    svg("rect", { class: "envelope", x: -width / 2, y: -15, width, height: 30, rx: 8 }),
    svg("text", { x: -stampWidth / 2 }, text),
    stampWidth && svg("rect", { class: "stamp", x: width / 2 - stampWidth, y: -15, width: stampWidth, height: 30, rx: 8 }),
    stampWidth && svg("text", { class: "time", x: (width - stampWidth) / 2 }, stamp),
  ];

  const reach = tipDistance(width, degrees);
  const tip = svg("path", { class: "tip", d: `M${reach - 3} 0 h20 m-8 -7 l8 7 l-8 7`, transform: `rotate(${degrees})` });
  const cross = svg("path", { class: "cross", d: `M${reach - 4} -9 l18 18 m0 -18 l-18 18`, transform: `rotate(${degrees})` });

  // A finger needs a larger target, but that must not cover a message in the next lane.
  const target = svg("rect", { class: "target", x: -width / 2 - 10, y: -21, width: width + 20, height: 42, rx: 12 });

  return svg("g", { class: classes("flight", flight.kind, isLost && "lost"), member: flight.from, transform: moved({ x, y }), ...dropButton(scene, flight) },
    target, ...shapes.map((shape) => shape || null), isLost ? cross : tip);
}
