// The lock: its token, holder, waiting members and history.

import { animates, chip, digits, h, keyed, labelWidth, list, s, set, setText, shorten, span } from "./draw.js";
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
  const [discs, turns] = [s("g"), s("g")];
  const orbit = s("circle", { class: "orbit" });
  const centre = s("g", { class: "centre", "aria-hidden": "true" },
    s("text", { y: -34, class: "small" }), s("text", { y: 8, class: "large" }), s("text", { y: 36, class: "small" }));
  const picture = s("svg", { class: "ring", role: "img" }, orbit, waits, token, discs, turns, centre);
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
    const { names, place, disc, radius } = drawMembers(picture, discs, group);
    const lock = group.locks().find((one) => one.name === (chosen() ?? group.mainLock()));
    set(orbit, { r: radius });

    const queue = (lock?.queue ?? []).filter((name) => names.includes(name));
    keyed(turns, queue, (name) => name, () => s("g", { class: "turn" }, s("circle", { r: 11 }), s("text", { y: 4.5 })), (turn, name) => {
      const { x, y } = place(name);
      // Outside of a large disc, or inside of a small one.
      const inwards = 1 - (disc + 13) / radius;
      const [left, top] = disc > 20 ? [x + disc - 5, y - disc + 5] : [x * inwards, y * inwards];
      turn.style.transform = `translate(${left}px, ${top}px)`;
      setText(turn.lastChild, String(queue.indexOf(name) + 1));
    });
    const waiting = queue.filter((name) => lock.at && name !== lock.at);
    keyed(waits, waiting, (name) => name, () => s("path", {}), (path, name) => {
      const [from, to] = [place(name), place(lock.at)];
      const by = bend(from, to);
      set(path, { d: `M${from.x} ${from.y}Q${by.x} ${by.y} ${to.x} ${to.y}`, "--hue": group.hue(name) });
    });

    set(token, { class: lock?.at ? (lock.holder ? "token held" : "token") : "token off" });
    const halo = disc + Math.max(disc / 4, 4);
    if (lock?.at && lock.at !== at) {
      const to = place(lock.at);
      // A token that is still moving continues from its current place.
      const from = spot ?? to;
      trip = { from, to, by: bend(from, to), halo, isRedirected: flying, since: animates() ? performance.now() : -TRIP };
      at = lock.at;
      if (!flying) requestAnimationFrame(fly);
      flying = true;
    } else if (lock?.at && !flying) {
      // The size of the ring may have changed.
      spot = place(lock.at);
      set(token, { cx: spot.x, cy: spot.y, r: halo });
    }

    const [above, middle, below] = centre.children;
    set(centre, { class: names.length > 1 ? "centre" : "centre off" });
    setText(above, lock ? shorten(lock.name) : "no lock yet");
    const leased = !lock?.holder && lock?.leaseUntil;
    const passed = !lock?.holder && lock?.queue.length > 0;
    setText(middle, lock ? (lock.holder ? shorten(lock.holder) : passed ? "…" : "free") : "—");
    const size = middle.textContent.length > 9 ? "large long" : "large";
    set(middle, { "--hue": lock?.holder ? group.hue(lock.holder) : 0, class: lock?.holder ? `${size} of` : size });
    setText(below, lock?.holder ? `fence ${digits(lock.fence)}` : leased ? `until ${clock(leased)}` : passed ? "on its way" : lock?.at ? `token at ${lock.at}` : "");
    set(picture, { "aria-label": describe(lock) });
  };
  return picture;
}

const clock = (time) => new Date(time).toLocaleTimeString();

/** Describes the lock in words. */
export function describe(lock) {
  if (!lock) return "No lock has been used yet";
  if (!lock.holder && lock.leaseUntil) {
    return `A lost member may hold the lock ${lock.name} until ${clock(lock.leaseUntil)}; then ${lock.queue[0]} gets it`;
  }
  if (!lock.holder && lock.queue.length) return `The lock ${lock.name} is on its way to ${lock.queue[0]}`;
  const has = lock.holder ? `${lock.holder} has the lock ${lock.name}` : `Nobody has the lock ${lock.name}`;
  return lock.queue.length ? `${has}; ${list(lock.queue)} ${lock.queue.length > 1 ? "are" : "is"} waiting` : has;
}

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
    if (animates() || frame - drawn > 1000) {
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
        // Consecutive fences differ in their last digits.
        setText(text, long > 9 * fence.length ? fence : `…${fence.slice(-3)}`);
        set(text, { x: (since - origin) * scale + long / 2, class: long > 9 * text.textContent.length ? "" : "off" });
      }
    }
    requestAnimationFrame(move);
  }

  picture.update = () => {
    const now = group.now();
    const lock = chosen() ?? group.mainLock();
    const shown = group.grants.filter((grant) => grant.lock === lock && (grant.until ?? now) > now - WINDOW);
    const queue = group.locks().find((one) => one.name === lock)?.queue ?? [];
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
  root.append(
    h("section", { class: "card picture" }, h("div", { class: "head" }, h("h1", {}, "Ring"), choice), picture, sentence),
    h("div", { class: "side" },
      h("section", { class: "card" }, h("h2", {}, "Waiting"), queue),
      h("section", { class: "card" }, h("h2", {}, "Grants"), h("table", {},
        h("thead", {}, h("tr", {}, h("th", {}, "Fence"), h("th", {}, "Member"), h("th", { class: "right" }, "Held"))), grants))),
    h("section", { class: "card wide" }, h("h2", {}, "The last 30 seconds"), history,
      h("p", { class: "note lead" }, "Each bar is a grant of the lock with its fencing token. Storage that the lock protects should reject writes with a smaller token than the largest it has seen.")),
  );
  return () => {
    picture.update();
    history.update();
    const locks = group.locks();
    const name = chosen ?? group.mainLock();
    keyed(choice, locks, (lock) => lock.name, (lock) => h("option", { value: lock.name }, lock.name));
    set(choice, { hidden: locks.length < 2 ? "" : null });
    if (name !== undefined && choice.value !== name) choice.value = name;
    const lock = locks.find((one) => one.name === name);
    setText(sentence, `${describe(lock)}.`);
    keyed(queue, lock?.queue.length ? lock.queue : [null], (name) => name, (name) =>
      name === null ? h("li", { class: "none" }, "Nobody") : h("li", {}, chip(group, name), " ", h("span", { class: "note" })),
    (item, name) => {
      const here = lock?.waiting.get(name) ?? 0;
      if (name !== null) setText(item.lastChild, here > 1 ? `${here} requests` : "");
    });
    const last = group.grants.filter((grant) => grant.lock === name).slice(-8).reverse();
    keyed(grants, last, (grant) => `${grant.node} ${grant.fence}`, (grant) =>
      h("tr", {}, h("td", { class: "number" }, digits(grant.fence)), h("td", {}, chip(group, grant.node)), h("td", { class: "right number" })),
    (row, grant) => setText(row.lastChild, grant.until === null ? "now" : span(grant.until - grant.since)));
  };
}

export default { title: "Ring", open };
