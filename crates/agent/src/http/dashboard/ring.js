// The lock: its token, holder, waiting members and history.

import { card, fenceButton, shortFence } from "./cards.js";
import { animates, chip, h, keyed, labelWidth, s, set, setText, shorten, span } from "./draw.js";
import { noLocks } from "./locks.js";
import { bend, drawMembers } from "./members.js";

/** The duration and size of a token's animation. */
const TRIP = 450;
const COIN = 11;
/** The time span of the history. */
const WINDOW = 30_000;
/** In larger groups, only members that held or requested the lock have a line. */
const LINES_MAX = 12;
const LINE = 30;

/** The members on a circle, and the token of one lock. */
export function ringPicture(group, chosen) {
  const waits = s("g", { class: "waits" });
  const token = s("circle", { class: "token", r: 0 });
  const [discs, turns, halos] = [s("g"), s("g"), s("g")];
  const orbit = s("circle", { class: "orbit" });
  const centre = s("g", { class: "centre", "aria-hidden": "true" },
    s("text", { y: -34, class: "small" }), s("text", { y: 8, class: "large" }), s("text", { y: 36, class: "small" }));
  const picture = s("svg", { class: "ring", role: "img" }, orbit, waits, token, halos, discs, turns, centre);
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
      const by = bend(from, to);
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
      trip = { from, to, by: bend(from, to), halo, isRedirected: flying, since: animates() ? performance.now() : -TRIP };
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
    setText(middle, only ? shorten(only) : holders.length ? `${holders.length} holders` : lock?.state === "wanted" ? "…" : (lock?.state ?? "—"));
    const size = middle.textContent.length > 8 ? "large long" : "large";
    set(middle, { "--hue": only ? group.hue(only) : 0, class: only ? `${size} of` : size });
    setText(below, lock?.mode || (only ? `fence ${shortFence(lock.holders[0].fence)}` : lock?.at ? `token at ${lock.at}` : ""));
    set(picture, { "aria-label": describe(group, lock) });
  };
  return picture;
}

const chosenLock = (group, name) => group.locks().find((lock) => lock.name === name) ?? group.mainLock();

/** Describes the lock in words. */
export const describe = (group, lock) => (lock ? `${lock.sentence}.` : noLocks(group));

/** The history of the lock: a line for each member. */
function timeline(group, chosen) {
  const lanes = s("g", { class: "lanes" });
  const bars = s("g");
  // Hides grants before the visible time span.
  const sight = s("svg", {}, bars);
  const picture = s("svg", { class: "score", preserveAspectRatio: "none", role: "img",
    "aria-label": "Holders of the lock in the last 30 seconds; the table of grants lists them" }, lanes, sight);
  const origin = group.now();
  let left = 0;
  let drawn = 0;

  function move(frame) {
    if (!picture.isConnected) return;
    if (!group.facts.isSilent && (animates() || frame - drawn > 1000)) {
      drawn = frame;
      const now = group.now();
      const width = picture.clientWidth || 600;
      const scale = (width - left) / WINDOW;
      bars.style.transform = `translateX(${width - left - (now - origin) * scale}px)`;
      for (const bar of bars.children) {
        const { since, until, fence } = bar.grant;
        const [box, text] = bar.children;
        const long = Math.max(((until ?? now) - since) * scale, 2);
        set(box, { x: (since - origin) * scale, width: long });
        setText(text, shortFence(fence));
        set(text, { x: (since - origin) * scale + long / 2, class: long > 9 * text.textContent.length ? "" : "off" });
      }
    }
    requestAnimationFrame(move);
  }

  picture.update = () => {
    const now = group.now();
    const lock = chosenLock(group, chosen());
    const shown = group.grants.filter((grant) => grant.lock === lock?.name && (grant.until ?? now) > now - WINDOW);
    const queue = lock?.waiters.map(({ name }) => name) ?? [];
    const all = [...new Set([...group.names(), ...shown.map((grant) => grant.node)])];
    const names = all.length <= LINES_MAX ? all
      : all.filter((name) => queue.includes(name) || shown.some((grant) => grant.node === name));
    left = labelWidth(names);
    const y = (name) => names.indexOf(name) * LINE + LINE / 2;
    set(picture, { height: names.length * LINE });
    set(sight, { x: left });
    keyed(lanes, names, (name) => name, (name) => s("g", { "--hue": group.hue(name) },
      s("line", { x2: "100%" }), s("text", { x: 0, y: 4 }, shorten(name))), (lane, name) => {
      lane.style.transform = `translateY(${y(name)}px)`;
      set(lane.firstChild, { x1: left });
    });
    // A new bar needs a position even if nothing else moves.
    if (bars.children.length !== shown.length) drawn = -Infinity;
    keyed(bars, shown, (grant) => `${grant.node} ${grant.fence}`, (grant) => {
      const bar = s("g", { "--hue": group.hue(grant.node) }, s("rect", { y: -10, height: 20, rx: 5 }), s("text", { y: 4 }, grant.fence));
      bar.grant = grant;
      return bar;
    }, (bar, grant) => {
      bar.style.transform = `translateY(${y(grant.node)}px)`;
    });
  };
  requestAnimationFrame(move);
  return picture;
}

function open(root, group, redraw) {
  let chosen = null;
  const lockNow = () => chosen;
  const picture = ringPicture(group, lockNow);
  const history = timeline(group, lockNow);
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
      h("thead", {}, h("tr", {}, h("th", {}, "Fence"), h("th", {}, "Machine"), h("th", { class: "right" }, "Held"))), grants)),
    card(group, { part: "locks", kind: "wide", head: [h("h2", {}, "The last 30 seconds")] }, history,
      h("p", { class: "note lead" }, "Each bar is a grant of the lock with its fencing token. Storage that the lock protects should reject writes with a smaller token than the largest it has seen.")),
  ];
  root.append(cards[0], h("div", { class: "side" }, cards[1], cards[2]), cards[3]);
  return () => {
    picture.update();
    history.update();
    const locks = group.locks();
    const lock = chosenLock(group, chosen);
    const name = lock?.name;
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
    const last = group.grants.filter((grant) => grant.lock === name).slice(-8).reverse();
    keyed(grants, last, (grant) => `${grant.node} ${grant.fence}`, (grant) =>
      h("tr", {}, h("td", {}, fenceButton(grant.fence)), h("td", {}, chip(group, grant.node)), h("td", { class: "right number" })),
    (row, grant) => setText(row.lastChild, grant.until === null ? "now" : span(grant.until - grant.since)));
    for (const one of cards) one.update();
  };
}

export default { title: "Ring", open };
