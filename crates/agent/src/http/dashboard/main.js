// The frame of the page: selects the view and schedules drawing.

import { h, set, setText } from "./draw.js";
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
import { storyCard } from "./story.js";
import { begin } from "./source.js";

const VIEWS = { overview, machines, locks, jobs, messages, events, ring, order, gossip, chat };
/** A tour leaves out the pages for operators. */
const TOUR_VIEWS = ["ring", "order", "gossip", "chat"];
const group = new Group();
const main = document.getElementById("main");
const nav = document.querySelector("nav");
const health = document.getElementById("health");
const story = storyCard(group);
main.before(story);
let draw = () => {};
let isScheduled = false;
/** The list of machines from which the chips have their labels. */
let labeled = null;

function drawPage() {
  const { level, text } = group.facts.summary();
  document.body.classList.toggle("silent", group.facts.isSilent);
  set(health, { class: level, title: text });
  setText(health, text);
  story.update();
  draw();
  if (labeled !== group.facts.parts.machines) {
    labeled = group.facts.parts.machines;
    for (const chip of main.querySelectorAll(".chip")) setText(chip, group.label(chip.title));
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

function open() {
  const names = group.story() ? TOUR_VIEWS : Object.keys(VIEWS);
  const name = names.find((name) => location.hash === `#${name}`) ?? names[0];
  for (const link of nav.children) {
    set(link, { "aria-current": link.hash === `#${name}` ? "page" : null });
  }
  document.title = `${VIEWS[name].title} · Roundelay`;
  main.replaceChildren();
  main.className = name;
  draw = VIEWS[name].open(main, group, redraw);
  // Until it is drawn, a view has controls that may not apply, and they could take the focus.
  drawPage();
}

for (const [name, view] of Object.entries(VIEWS)) {
  nav.append(h("a", { href: `#${name}`, class: TOUR_VIEWS.includes(name) ? null : "operator" }, view.title));
}
addEventListener("hashchange", open);
// This address selects no view but moves to the content of the current one.
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});

const root = document.documentElement;
const theme = document.getElementById("theme");
root.dataset.theme = localStorage.getItem("theme") ?? "";
theme.addEventListener("click", () => {
  const dark = getComputedStyle(root).getPropertyValue("color-scheme") === "dark"
    || (!root.dataset.theme && matchMedia("(prefers-color-scheme: dark)").matches);
  root.dataset.theme = dark ? "light" : "dark";
  localStorage.setItem("theme", root.dataset.theme);
});

begin({ group, redraw });
open();
