// The frame of the page: selects the view and schedules drawing.

import { h, keyed, set, setText } from "./draw.js";
import { Group } from "./group.js";
import overview from "./overview.js";
import machines from "./machines.js";
import locks from "./locks.js";
import jobs from "./jobs.js";
import messages from "./messages.js";
import ring from "./ring.js";
import order from "./order.js";
import gossip from "./gossip.js";
import chat from "./chat.js";
import events from "./events.js";
import spread from "./spread.js";
import { storyCard } from "./story.js";
import { outbox } from "./outbox.js";
import { begin } from "./source.js";

const VIEWS = { overview, machines, locks, jobs, messages, events, ring, order, gossip, chat };
/** A tour leaves out the pages for operators. */
const TOUR_VIEWS = ["ring", "order", "gossip", "chat"];
/** A peer of `roundelay multicast` has only ordered messages. */
const CLASSIC_VIEWS = ["chat", "order"];
const group = new Group();
const main = document.getElementById("main");
const nav = document.querySelector("nav");
const health = document.getElementById("health");
const doubt = document.getElementById("doubt");
const story = storyCard(group, redraw);
main.before(story);
let draw = () => {};
/** Everything that the open view was made for. */
let opened = [];
let isScheduled = false;
/** The list of machines from which the chips have their labels. */
let labeled = null;

function drawPage() {
  const { level, text } = group.facts.summary();
  document.body.classList.toggle("silent", group.facts.isSilent);
  set(health, { class: level, title: text });
  setText(health, text);
  // The first update says which views there are.
  document.body.classList.toggle("loading", group.self === null && !group.facts.isSilent);
  story.update();
  open();
  draw();
  const [, shown] = opened;
  const parts = [...main.querySelectorAll("[data-part]")].map((card) => card.dataset.part);
  setText(doubt, shown.facts.doubt(parts, shown.ownState()?.quorum === false));
  if (labeled !== group.facts.parts.machines) {
    labeled = group.facts.parts.machines;
    for (const chip of main.querySelectorAll(".chip")) setText(chip, group.label(chip.dataset.name));
  }
}

/** Draws before the next frame, once for any number of changes. */
function redraw() {
  if (isScheduled) return;
  isScheduled = true;
  requestAnimationFrame(() => {
    isScheduled = false;
    drawPage();
  });
}

/** Opens the view that the address selects, unless it is open. */
function open() {
  const names = group.facts.isClassic ? CLASSIC_VIEWS : group.story() ? TOUR_VIEWS : Object.keys(VIEWS);
  const name = names.find((name) => location.hash === `#${name}`) ?? names[0];
  const failed = outbox.drafts().filter(({ failure }) => failure).length;
  keyed(nav, names, String, (one) => h("a", { href: `#${one}` }), (link, one) => {
    set(link, { "aria-current": one === name ? "page" : null });
    setText(link, VIEWS[one].title + (one === "chat" && failed ? ` (${failed} not confirmed)` : ""));
  });

  const shown = story.shownGroup(name);
  const view = name === "gossip" && shown.story()?.spread ? spread : VIEWS[name];
  const wanted = [view, shown, group.self];
  if (wanted.every((part, at) => part === opened[at])) return;

  opened = wanted;
  document.title = `${view.title} · Roundelay`;
  main.replaceChildren();
  main.className = name;
  draw = view.open(main, shown, redraw);
}

addEventListener("hashchange", drawPage);
// This address selects no view but moves to the content of the current one.
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});

const root = document.documentElement;
const theme = document.getElementById("theme");
try {
  root.dataset.theme = localStorage.getItem("theme") ?? "";
} catch (error) {
  // Such a browser also refuses the locks with which windows share the feeds.
  setText(health, "This page needs site data. Allow cookies for this address, and reload it.");
  throw error;
}
theme.addEventListener("click", () => {
  const dark = getComputedStyle(root).getPropertyValue("color-scheme") === "dark"
    || (!root.dataset.theme && matchMedia("(prefers-color-scheme: dark)").matches);
  root.dataset.theme = dark ? "light" : "dark";
  localStorage.setItem("theme", root.dataset.theme);
});

outbox.open(redraw);
begin(group, () => {
  outbox.serve(group.self);
  redraw();
});
drawPage();
