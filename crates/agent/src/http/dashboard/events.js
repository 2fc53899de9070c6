// Recent events of the group, and charts of the agent's work.

import { card as factsCard, show } from "./cards.js";
import { digits, h, s, set, setText } from "./draw.js";

/** The interval between requests for metrics, and the time span of the charts, in milliseconds. */
const PAUSE = 2000;
const WINDOW = 300_000;
const [WIDTH, HEIGHT] = [300, 74];

/** For each chart: title, unit, and the metrics to add up. Counters are shown per second. */
const CHARTS = [
  ["Locks granted", "per second", /^roundelay_lock_wait_seconds_count /, true],
  ["Requests waiting for a lock", "at this agent", /^roundelay_lock_waiters /, false],
  ["Messages delivered", "per second", /^roundelay_order_delivered_messages_total /, true],
  ["Messages not delivered yet", "at this agent", /^roundelay_order_queue_messages /, false],
  ["Published messages forwarded", "per second", /^roundelay_sent_messages_total\{kind="rumors"\} /, true],
  ["All messages sent to other members", "per second", /^roundelay_sent_messages_total\{/, true],
];

/** Reads the values of the charts from Prometheus text. */
function read(text) {
  const lines = text.split("\n");
  const sum = (metric) => lines.filter((line) => metric.test(line)).reduce((all, line) => all + Number(line.split(" ").pop()), 0);
  return { at: performance.now(), sums: CHARTS.map(([, , metric]) => sum(metric)) };
}

/** The points of a chart. Counters are turned into rates. */
function points(samples, chart) {
  if (!CHARTS[chart][3]) return samples.map(({ at, sums }) => [at, sums[chart]]);
  // Counters of a restarted agent begin at 0.
  return samples.slice(1).map(({ at, sums }, before) =>
    [at, Math.max(sums[chart] - samples[before].sums[chart], 0) / ((at - samples[before].at) / 1000)]);
}

function drawChart(figure, samples, chart) {
  const [caption, picture] = figure.children;
  const all = points(samples, chart);
  const now = samples.at(-1)?.at ?? 0;
  const most = Math.max(1, ...all.map(([, value]) => value));
  const last = all.at(-1)?.[1] ?? 0;
  const shown = last < 10 && last % 1 ? last.toFixed(1) : digits(Math.round(last));
  setText(caption.lastChild, shown);
  const place = ([at, value]) => `${(WIDTH - ((now - at) / WINDOW) * WIDTH).toFixed(1)} ${(HEIGHT - 2 - (value / most) * (HEIGHT - 8)).toFixed(1)}`;
  set(picture.firstChild, { d: all.length ? `M${all.map(place).join("L")}` : "" });
  set(picture, { "aria-label": `${CHARTS[chart][0]}: ${shown} ${CHARTS[chart][1]}; maximum of the last five minutes: ${digits(Math.round(most))}` });
}

/** The newest events that the agent has recorded. */
export function eventList(group, limit) {
  const list = h("ul", { class: "lines news" });
  const item = (one) => (one ? h("li", { class: one.level }, h("time", {}, group.facts.clock(one.time_ms)), h("span", { class: "text" }, one.text))
    : h("li", { class: "none" }, "No events"));
  list.update = () => {
    const events = group.facts.parts.events?.slice(0, limit) ?? [];
    show(list, events.length ? events : [null], item);
  };
  return list;
}

function open(root, group) {
  const news = eventList(group, Infinity);
  const frame = factsCard(group, { part: "events", kind: "narrow", head: [h("h1", {}, "Events")] }, news);
  const charts = h("div", { class: "charts" }, ...CHARTS.map(([title, unit]) =>
    h("figure", {}, h("figcaption", {}, title, h("span", { class: "note" }, unit), h("b")), s("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img" }, s("path")))));
  const card = h("section", { class: "card half" }, h("div", { class: "head" }, h("h2", {}, "This agent"), h("span", { class: "note" }, "last five minutes")), charts);
  root.append(frame, card);
  const samples = [];

  async function poll() {
    if (!card.isConnected) return;
    const answer = document.hidden ? null : await fetch("/metrics?findings=off").catch(() => null);
    const text = answer?.ok ? await answer.text().catch(() => "") : "";
    // A fixed pause, because two answers at the same moment would have no rate.
    setTimeout(poll, PAUSE);
    if (!text) return;
    samples.push(read(text));
    while (samples[0].at < samples.at(-1).at - WINDOW) samples.shift();
    CHARTS.forEach((_, chart) => drawChart(charts.children[chart], samples, chart));
  }
  poll();

  return () => {
    news.update();
    frame.update();
  };
}

export default { title: "Events", open };
