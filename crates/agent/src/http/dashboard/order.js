// The total order as a space-time diagram: a line for each member, a column for each message.

import { chip, digits, h, keyed, labelWidth, list, s, set, setText, shorten, span } from "./draw.js";

const COLUMN = 82;
/** Where in its column a message is sent and first delivered. */
const SENT = 32;
const DELIVERED = 54;
const [TOP, BOTTOM] = [40, 54];
/** The distance between the lines of two members, if all fit into this height. */
const LANE = 54;
const HEIGHT = 640;
/** At higher rates, messages appear without an animation. */
const FLOOD = 6;
/** After this many messages, the strip starts again. */
const STRIP = 1000;
/** In large groups, arrows within this many milliseconds are drawn together. */
const BATCH_MS = 50;
/** The most rows of the table. */
const ROWS = 10;
/** Longer texts are shortened. The chat has all of them. */
const TEXT_MAX = 200;

/** A column: the message at its sender, with an arrow to each member that delivered it. */
function column(group, message) {
  return h("div", { class: "message", "--hue": group.hue(message.sender) },
    s("svg", { class: "arrows" }, s("path", {}), s("path", { class: "heads" })),
    s("svg", {}, s("circle", {}), s("text", { class: "time" }, message.time), s("text", { class: "position", x: DELIVERED + 6 }, digits(message.position))));
}

/** Counts the messages directly before this one that have its Lamport time. None of their senders knew of the others. */
function concurrentBefore(messages, at) {
  const { time, place } = messages[at];
  let count = 0;
  while (messages[at - count - 1]?.time === time && messages[at - count - 1].place === place - BigInt(count + 1)) count += 1;
  return count;
}

/** All arrows form one path and all heads another, which is fast for many members. */
function drawColumn(node, message, { index, lane, height }, concurrent) {
  const y = (name) => Math.round(TOP + index.get(name) * lane);
  const [arrows, marks] = node.children;
  const [sent, time, position] = marks.children;
  // An unknown sender is drawn outside.
  const from = index.has(message.sender) ? y(message.sender) : 0;
  // Concurrent messages start in the column of the first one, and only their deliveries form a sequence.
  const start = SENT - concurrent * COLUMN;
  arrows.style.transformOrigin = `${start}px ${from}px`;
  set(sent, { cx: start, cy: from, r: Math.min(7, lane / 2.5) });
  set(time, { x: start - 10, y: from - 5 });
  set(position, { y: height - 14 });
  // The first delivery has the steepest arrow.
  const ends = [...message.held.keys()].filter((name) => index.has(name)).map((name, at) => [DELIVERED + Math.min(at, 6) * 3, y(name)]);
  set(arrows.firstChild, { d: ends.map(([x, to]) => `M${start} ${from}L${x} ${to}`).join("") });
  set(arrows.lastChild, { d: ends.map(([x, to]) => `M${x} ${to}h0`).join("") });
  arrows.lastChild.style.strokeWidth = Math.min(8, lane / 2);
}

/**
 * Finds the messages that certainly happened before the one at `chosen`, and those after it. Sending sets a clock to
 * one more than the largest time seen, so a message with every smaller time came before. If only one message has a time,
 * it is that one. Messages with the same time may be concurrent. So may those before and after a jump of the time: a
 * late member skips times that it has not seen.
 */
function relation(messages, chosen, at) {
  const [early, late] = at < chosen ? [at, chosen] : [chosen, at];
  const { place, time, sender } = messages[early];
  // Checks that no adjacent message has the same Lamport time.
  const differs = (beside, step) => beside?.place === place + step && beside.time !== time;
  const isAlone = (place === 1n || differs(messages[early - 1], -1n)) && differs(messages[early + 1], 1n);
  const hasJump = BigInt(messages[late].time) - BigInt(time) > messages[late].place - place;
  if (sender !== messages[late].sender && (!isAlone || hasJump)) return "";
  return at < chosen ? "before" : "after";
}

/** The diagram. It follows the last message unless the user has scrolled or selected one. */
function diagram(group, redraw) {
  const lanes = s("svg", { class: "lanes", "aria-hidden": "true" });
  const strip = h("div", { class: "strip" });
  const sight = h("div", { class: "sight" }, strip);
  const picture = h("div", { class: "order", role: "img" }, lanes, sight);
  // As wide as all messages, but only the visible ones are drawn.
  const track = h("div", {}, picture);
  const frame = h("div", { class: "frame", tabindex: 0, role: "group", "aria-label": "Messages; use the arrow keys to select one" }, track);
  let isBack = false;
  let forgotten = 0;
  /** The index of the first message on the strip. */
  let base = 0;

  frame.choose = (position) => {
    if (frame.chosen === position) return;
    frame.chosen = position;
    redraw();
  };
  new ResizeObserver(redraw).observe(frame);
  frame.addEventListener("pointerleave", () => frame.choose(null));
  frame.addEventListener("blur", () => frame.choose(null));
  frame.addEventListener("scroll", () => {
    const wasBack = isBack;
    isBack = frame.scrollLeft + frame.clientWidth < frame.scrollWidth - COLUMN;
    if (isBack || wasBack) redraw();
  });
  frame.addEventListener("keydown", (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity }[event.key];
    if (!step) return;
    event.preventDefault();
    const last = group.messages.length - 1;
    const at = group.messages.findIndex((message) => message.position === frame.chosen);
    const to = at < 0 ? last : Math.max(Math.min(at + step, last), 0);
    frame.choose(group.messages[to]?.position ?? null);
    // Centers the selected message if possible.
    frame.scrollLeft = (to + 1) * COLUMN - frame.clientWidth / 2;
  });

  function drawLanes({ names, index, lane }, left) {
    keyed(lanes, names, (name) => name, (name) =>
      s("g", { "--hue": group.hue(name) }, s("line", { x2: "100%" }), s("text", { class: "name" }), s("text", { class: "clock", y: 13 })),
    (node, name) => {
      set(node, { transform: `translate(0 ${Math.round(TOP + index.get(name) * lane)})` });
      set(node.firstChild, { x1: left });
      setText(node.children[1], group.label(name));
      set(node.children[1], { y: lane < 30 ? 4 : -1 });
      const clock = group.members.get(name)?.state?.order?.clock;
      setText(node.lastChild, clock === undefined || lane < 30 ? "" : `clock ${clock}`);
      set(node, { class: group.isOnline(name) ? null : "absent" });
    });
  }

  /** Draws the diagram and returns the visible messages. */
  frame.update = () => {
    const names = group.names();
    const lane = Math.min(LANE, HEIGHT / Math.max(names.length, 1));
    const height = Math.round(TOP + (names.length - 1) * lane + BOTTOM);
    // Lamport times appear below the names if there is room.
    const left = Math.max(labelWidth(group, names), lane < 30 ? 0 : 86);
    const width = Math.max(frame.clientWidth, 260);
    Object.assign(picture.style, { width: `${width}px`, height: `${height}px` });
    sight.style.left = `${left}px`;
    const layout = { names, index: new Map(names.map((name, at) => [name, at])), lane, height };
    drawLanes(layout, left);

    const { messages } = group;
    const chosen = frame.chosen ?? null;
    track.style.width = `${Math.max(left + messages.length * COLUMN + 12, width)}px`;
    const follows = !isBack && chosen === null;
    if (follows) frame.scrollLeft = frame.scrollWidth;
    // Keeps the visible part in place when old messages are dropped.
    else if (group.forgotten !== forgotten) frame.scrollLeft -= (group.forgotten - forgotten) * COLUMN;
    forgotten = group.forgotten;
    // Includes the message that is scrolling out.
    const first = Math.max(Math.floor(frame.scrollLeft / COLUMN) - 1, 0);
    const shown = messages.slice(first, first + Math.ceil((width - left) / COLUMN) + 2);

    // The strip moves as a whole, and only new messages are drawn. It starts again from time to time to stay small.
    const number = forgotten + first;
    const begins = number < base || number > base + STRIP;
    if (begins) base = number;
    const recent = messages.at(-FLOOD)?.held.values().next().value ?? -Infinity;
    const slides = follows && !begins && group.now() - recent > 1000;
    const place = (at) => (number + at - base) * COLUMN;
    strip.style.transform = `translateX(${first * COLUMN - frame.scrollLeft - place(0)}px)`;
    set(picture, { class: `order${lane < 30 ? " fine" : ""}${slides ? " slides" : ""}${chosen === null ? "" : " chosen"}`, "aria-label": `Diagram of ${shown.length} messages; the table below lists them` });
    const rows = names.join(" ");
    const selected = chosen === null ? -1 : messages.findIndex((message) => message.position === chosen);
    let at = 0;
    keyed(strip, shown, (message) => message.position, (message) => {
      const node = column(group, message);
      node.addEventListener("pointerenter", () => frame.choose(message.position));
      return node;
    }, (node, message) => {
      node.style.transform = `translateX(${place(at)}px)`;
      const role = selected < 0 ? "" : first + at === selected ? "this" : relation(messages, selected, first + at);
      const concurrent = concurrentBefore(messages, first + at);
      at += 1;
      set(node, { class: `message ${role}` });
      const held = message.held.size;
      if (node.held === held && node.rows === rows && node.concurrent === concurrent) return;
      // Each change redraws the whole column, so large groups batch their changes.
      const now = performance.now();
      const waits = lane < 30 && held < names.length && node.rows === rows && now - node.since < BATCH_MS;
      if (waits) return redraw();
      drawColumn(node, message, layout, concurrent);
      Object.assign(node, { held, rows, concurrent, since: now });
    });
    return shown;
  };
  return frame;
}

/** Describes a message: its position and the members that have it. */
function describe(group, message) {
  const missing = group.ring.filter((name) => !message.held.has(name));
  const times = [...message.held.values()];
  const within = times.includes(null) ? "" : ` within ${span(Math.max(...times) - Math.min(...times))}`;
  const all = missing.length ? `not delivered yet at ${list(missing.map((name) => group.label(name)))}` : `delivered at all ${group.ring.length} ${group.facts.member}s${within}`;
  return `“${shorten(message.text, TEXT_MAX)}”: position ${digits(message.position)}, sent by ${group.label(message.sender)} at Lamport time ${message.time}; ${all}. Underlined messages happened before it, dotted ones after it; the others may be concurrent.`;
}

function open(root, group, redraw) {
  const frame = diagram(group, redraw);
  const detail = h("p", { class: "lead", "aria-live": "polite" });
  const held = h("ul", { class: "lines" });
  const late = h("p", {});
  const rows = h("tbody");
  root.append(
    h("section", { class: "card wide" }, h("div", { class: "head" }, h("h1", {}, "Total order"), h("span", { class: "note" }, "Lamport time beside each message, position below")),
      frame, detail),
    h("section", { class: "card half" }, h("h2", {}, `Latest messages, identical at every ${group.facts.member}`), h("table", {},
      h("thead", {}, h("tr", {}, h("th", {}, "Position"), h("th", {}, "Time"), h("th", {}, "From"), h("th", {}, "Text"))), rows)),
    h("section", { class: "card narrow" }, h("h2", {}, "Not delivered yet"), held, late,
      h("p", { class: "note" }, `A message is delivered once the clock of every ${group.facts.member} has reached its time and a majority has received it.`)),
  );

  return () => {
    const shown = frame.update();
    const chosen = shown.find((message) => message.position === frame.chosen);
    setText(detail, chosen ? describe(group, chosen)
      : shown.some((_, at) => concurrentBefore(shown, at)) ? "Messages that start one above the other are concurrent. Point at a message for details."
      : shown.length ? "Point at a message for details, or scroll back to earlier ones."
        : "No messages yet. Send one in the chat.");
    keyed(rows, shown.slice(-ROWS).reverse(), (one) => one.position, (one) =>
      h("tr", {}, h("td", { class: "number" }, digits(one.position)), h("td", { class: "number" }, one.time), h("td", {}, chip(group, one.sender)), h("td", { class: "text" }, shorten(one.text, TEXT_MAX))),
    (row, one) => set(row, { class: one === chosen ? "this" : null }));

    const order = group.members.get(group.self)?.state?.order;
    const queue = (order?.queue ?? []).slice(0, 8);
    setText(late, queue.length && order.waits_for.length ? `The first one is waiting for ${list(order.waits_for.map((name) => group.label(name)))}.` : "");
    keyed(held, queue.length ? queue : [{}], (one) => (one.sender ? `${one.sender} ${one.sequence}` : ""), (one) =>
      one.sender ? h("li", {}, h("span", { class: "number" }, one.time), chip(group, one.sender), h("span", { class: "text" }, one.text))
        : h("li", { class: "none" }, "None: every message received is delivered"));
  };
}

export default { title: "Order", open };
