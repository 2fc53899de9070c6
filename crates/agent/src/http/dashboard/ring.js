// The lock: its token, holder, waiting members and history.

import { card, show } from "./cards.js";
import { animates, chip, h, keyed, s, set, setText, shorten, span } from "./draw.js";
import { timeline } from "./history.js";
import { noLocks } from "./locks.js";
import { bend, drawMembers } from "./members.js";

/** The duration and size of a token's animation. */
const TRIP = 450;
const COIN = 11;

/** The outline of the part of the ring that a tour has cut off. Its members are next to each other. */
function wallPath(isolated, { names, place, radius }) {
  if (!isolated?.length || !isolated.every((name) => names.includes(name))) return "";
  const margin = Math.PI / names.length;
  const [from, to] = [place(isolated[0]).angle - margin, place(isolated.at(-1)).angle + margin];
  const [inner, outer] = [0.6 * radius, 1.3 * radius];
  const point = (angle, far) => `${far * Math.cos(angle)} ${far * Math.sin(angle)}`;
  return `M${point(from, outer)}L${point(from, inner)}A${inner} ${inner} 0 0 1 ${point(to, inner)}L${point(to, outer)}`;
}

/** The members on a circle, and the token of one lock. */
export function ringPicture(group, chosen) {
  const waits = s("g", { class: "waits" });
  const token = s("circle", { class: "token", r: 0 });
  const [discs, turns, halos] = [s("g"), s("g"), s("g")];
  const orbit = s("circle", { class: "orbit" });
  const wall = s("path", { class: "wall" });
  const centre = s("g", { class: "centre", "aria-hidden": "true" },
    s("text", { y: -34, class: "small" }), s("text", { y: 8, class: "large" }), s("text", { y: 36, class: "small" }));
  const picture = s("svg", { class: "ring", role: "img" }, orbit, waits, wall, token, halos, discs, turns, centre);
  let trip = null;
  let flying = false;
  /** The member that has the token, and where the token is drawn. */
  let at = null;
  let spot = null;

  function fly(time) {
    const part = Math.max(Math.min((time - trip.since) / TRIP, 1), 0);
    const eased = part < 0.5 ? 2 * part ** 2 : 1 - 2 * (1 - part) ** 2;
    // A quadratic Bézier curve to the member that requested the token.
    const [a, b, c] = [(1 - eased) ** 2, eased ** 2, 2 * eased * (1 - eased)];
    const { from, to, by, halo } = trip;
    spot = { x: a * from.x + b * to.x + c * by.x, y: a * from.y + b * to.y + c * by.y };
    // The token surrounds a member like a halo and travels as a coin.
    const near = trip.isRedirected && eased < 0.5 ? 0 : Math.abs(2 * eased - 1) ** 7;
    set(token, { cx: spot.x, cy: spot.y, r: COIN + (halo - COIN) * near });
    flying = part < 1 && picture.isConnected;
    if (flying) requestAnimationFrame(fly);
  }

  picture.update = () => {
    const lock = chosenLock(group, chosen());
    const { names, place, disc, radius } = drawMembers(picture, discs, group, lock);
    set(orbit, { r: radius });
    set(wall, { d: wallPath(group.story()?.isolated, { names, place, radius }) });
    // A curve would lead through the wall.
    const via = (from, to) => (wall.getAttribute("d") ? { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 } : bend(from, to));

    const holders = [...new Set(lock?.holders.map(({ name }) => name))];
    // While a token travels, it is drawn at its last place.
    const owner = [...holders, lock?.at, lock?.state === "wanted" ? at : null].find((name) => names.includes(name));
    const queue = (lock?.waiters ?? []).map(({ name }) => name).filter((name) => names.includes(name));
    keyed(turns, queue, (name) => name, () => s("g", { class: "turn" }, s("circle", { r: 11 }), s("text", { y: 4.5 })), (turn, name) => {
      const { x, y } = place(name);
      // Outside of a large disc, or inside of a small one.
      const inwards = 1 - (disc + 13) / radius;
      const [left, top] = disc > 20 ? [x + disc - 5, y - disc + 5] : [x * inwards, y * inwards];
      turn.style.transform = `translate(${left}px, ${top}px)`;
      setText(turn.lastChild, String(queue.indexOf(name) + 1));
    });
    const waiting = queue.filter((name) => owner && name !== owner);
    keyed(waits, waiting, (name) => name, () => s("path", {}), (path, name) => {
      const [from, to] = [place(name), place(owner)];
      const by = via(from, to);
      set(path, { d: `M${from.x} ${from.y}Q${by.x} ${by.y} ${to.x} ${to.y}`, "--hue": group.hue(name) });
    });

    set(token, { class: owner ? (holders.length ? "token held" : "token") : "token off" });
    const halo = disc + Math.max(disc / 4, 4);
    keyed(halos, holders.filter((name) => name !== owner && names.includes(name)), (name) => name, () => s("circle", { class: "token held" }),
      (circle, name) => set(circle, { cx: place(name).x, cy: place(name).y, r: halo }));
    if (owner && owner !== at) {
      const to = place(owner);
      // A token that is still moving continues from its current place.
      const from = spot ?? to;
      trip = { from, to, by: via(from, to), halo, isRedirected: flying, since: animates() ? performance.now() : -TRIP };
      at = owner;
      if (!flying) requestAnimationFrame(fly);
      flying = true;
    } else if (owner && !flying) {
      // The size of the ring may have changed.
      spot = place(owner);
      set(token, { cx: spot.x, cy: spot.y, r: halo });
    }

    const [above, middle, below] = centre.children;
    set(centre, { class: names.length > 1 ? "centre" : "centre off" });
    setText(above, lock ? shorten(lock.name) : "");
    const only = holders.length === 1 ? holders[0] : null;
    setText(middle, only ? group.label(only) : holders.length ? `${holders.length} holders` : lock?.state === "wanted" ? "…" : (lock?.state ?? "—"));
    const size = middle.textContent.length > 8 ? "large long" : "large";
    set(middle, { "--hue": only ? group.hue(only) : null, class: only ? `${size} of` : size });
    setText(below, lock?.mode || (only ? `fencing token ${lock.holders[0].fence}` : lock?.at ? `token at ${group.label(lock.at)}` : ""));
    set(picture, { "aria-label": describe(group, lock) });
  };
  return picture;
}

const chosenLock = (group, name) => group.locks().find((lock) => lock.name === name) ?? group.mainLock();

/** Describes the lock in words. */
export const describe = (group, lock) => (lock ? `${lock.sentence}.` : noLocks(group));

function open(root, group, redraw) {
  let chosen = null;
  const picture = ringPicture(group, () => chosen);
  const history = timeline(group);
  const sentence = h("p", { class: "lead" });
  const choice = h("select", { "aria-label": "Lock", onchange: () => {
    chosen = choice.value;
    redraw();
  } });
  const queue = h("ol", { class: "queue" });
  const grants = h("tbody");
  const cards = [
    card(group, { part: "locks", kind: "picture", head: [h("h1", {}, "Ring"), choice] }, picture, sentence),
    card(group, { part: "locks", head: [h("h2", {}, "Waiting")] }, queue),
    card(group, { part: "locks", head: [h("h2", {}, "Grants")] }, h("table", {},
      h("thead", {}, h("tr", {}, h("th", {}, "Fencing token"), h("th", {}, "Machine"), h("th", { class: "right" }, "Seen for"))), grants)),
    card(group, { part: "locks", kind: "wide", head: [h("h2", {}, "The last 30 seconds")] }, history,
      h("p", { class: "note lead" }, "Each bar is a grant with its fencing token. Brief grants may be missing, and so may those in a shaded time.")),
  ];
  root.append(cards[0], h("div", { class: "side" }, cards[1], cards[2]), cards[3]);
  return () => {
    picture.update();
    const locks = group.locks();
    const lock = chosenLock(group, chosen);
    const name = lock?.name;
    history.update(lock);
    keyed(choice, locks, (lock) => lock.name, (lock) => h("option", { value: lock.name }, lock.name));
    set(choice, { hidden: locks.length < 2 ? "" : null });
    if (name !== undefined && choice.value !== name) choice.value = name;
    setText(sentence, describe(group, lock));
    keyed(queue, lock?.waiters.length ? lock.waiters.map(({ name }) => name) : [null], (name) => name, (name) =>
      name === null ? h("li", { class: "none" }, "Nobody") : h("li", {}, chip(group, name), " ", h("span", { class: "note" })),
    (item, name) => {
      const here = lock?.waiters.find((waiter) => waiter.name === name)?.count ?? 0;
      if (name !== null) setText(item.lastChild, here > 1 ? `${here} requests` : "");
    });
    show(grants, lock?.grants.slice(-8).reverse() ?? [], (grant) =>
      h("tr", {}, h("td", { class: "number" }, grant.fence), h("td", {}, chip(group, grant.name)),
        h("td", { class: "right number" }, grant.until_ms === null ? "now" : span(grant.until_ms - grant.since_ms))));
    for (const one of cards) one.update();
  };
}

export default { title: "Ring", open };
