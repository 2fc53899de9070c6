// @ts-check
// Connects the parts of the page: opens the run that the address names, draws it, and handles the controls.

import { actionButtons, button } from "./actions.js";
import { html, part, replace, setText } from "./dom.js";
import { firstRun } from "./engine.js";
import { address, currentLink, namesRun, parse } from "./link.js";
import { drawMenu, ruleChoice, TITLES } from "./menu.js";
import { panel } from "./panels.js";
import { picture } from "./picture.js";
import { Player } from "./player.js";
import { sceneAt } from "./scene.js";
import { loadCatalog, loadShow } from "./show.js";

/** @import { Catalog, Link, Show } from "./types.d.ts" */

const slider = /** @type {HTMLInputElement} */ (part("slider"));
const editor = /** @type {HTMLTextAreaElement} */ (part("script"));

/** @type {Catalog} */
let catalog;
/** @type {Player | undefined} */
let player;
/** The member that the reader has chosen for actions. Until then, they concern the first one. */
let selected = -1;
/** Counts the requests for a run, so that a late answer does not replace a newer one. */
let requests = 0;
let addressTimer = 0;

/**
 * Shows the run of a link. If that fails, the previous run stays.
 * @param {Link} link
 * @param {(player: Player) => void} begin Moves to the first moment.
 */
async function load(link, begin = (player) => goToLink(player, link)) {
  const request = ++requests;
  clearTimeout(addressTimer);

  const show = await loadShow(link, catalog).catch((error) => (request === requests ? report(error) : null));
  if (!show || request !== requests) return false;

  player?.close();
  player = new Player(show, draw, onRest);
  selected = Math.min(selected, show.steps[0].film.members.length - 1);

  part("problem").hidden = true;
  document.title = `${show.lesson?.title ?? TITLES[show.topic]} · Roundelay`;
  editor.value = show.script.trimEnd();
  drawMenu(catalog, show, open);
  begin(player);
  return true;
}

/**
 * Shows the run of a link, as a new entry of the browser's history.
 * @param {Link} link
 * @param {(player: Player) => void} [begin]
 */
async function open(link, begin) {
  if (await load(link, begin)) history.pushState(null, "", address(link));
}

/**
 * @param {Player} player
 * @param {Link} link
 */
function goToLink(player, link) {
  if (player.show.isFree) player.seek(Number(link.at) || 0);
  else player.jump((parseInt(link.step ?? "") || 1) - 1);
}

/** @param {unknown} error */
function report(error) {
  const reason = error instanceof Error ? error.message : String(error);
  const isPanic = error instanceof WebAssembly.RuntimeError;

  part("problem").hidden = false;
  setText(part("problem"), `This run cannot be shown: ${isPanic ? "the simulated code has failed an assertion" : reason}.`);
  if (!player) setText(part("caption"), "");
  if (!player && catalog) drawMenu(catalog, null, open);
  return null;
}

function draw() {
  if (!player) return;
  const { show, step, time } = player;
  const scene = sceneAt(step.film, show.topic, time);

  replace(part("picture"), picture(scene, selected));
  replace(part("panel"), ...panel(scene));
  document.body.classList.toggle("harm", scene.harm !== null);
  drawRule(show, step.film.without);
  // No lesson depends on the tie rule, and gossip needs no majority.
  part("tie").hidden = !show.isFree || scene.topic === "gossip";

  setText(part("caption"), step.text);
  setText(part("place"), show.isFree ? `${(time / 1000).toFixed(2)} s` : `${player.index + 1} of ${show.steps.length}`);
  setText(part("play"), player.isPlaying ? "Pause" : "Play");
  setText(part("next"), player.isAtEnd && !show.isFree ? (neighbor(1) ? "Next lesson" : "Free play") : "Next");
  part("next").ariaDisabled = String(player.isAtEnd && show.isFree);
  Object.assign(slider, { min: step.film.begin, max: step.film.end, value: time });
}

/**
 * @param {Show} show
 * @param {import("./types.d.ts").Rule | null} missing
 */
function drawRule(show, missing) {
  const rule = missing ?? show.lesson?.rule;

  part("rule").hidden = !rule;
  part("rule").className = missing ? "missing" : "kept";
  replace(part("rule"), html("b", {}, missing ? "This rule is switched off" : "This rule is in force"), rule?.statement);
}

function onRest() {
  if (!player) return;
  const { show, step, time, index } = player;

  show.link = show.isFree ? { ...show.link, at: String(time) } : { ...show.link, step: String(index + 1) };
  setText(part("transcript"), step.film.transcript);
  drawActions(player);

  // Browsers limit how often a page may change its address.
  clearTimeout(addressTimer);
  addressTimer = setTimeout(() => history.replaceState(null, "", address(show.link)), 150);
}

/** @param {Player} player */
function drawActions({ show, step, time }) {
  const { link, lesson, isFree } = show;
  const scene = sceneAt(step.film, show.topic, time);

  const undo = () => open({ ...link, actions: link.actions.slice(0, -1), at: link.actions.at(-1)?.match(/(\d+)ms/)?.[1] });
  const resume = () => open({ lesson: lesson?.name, step: link.step, actions: [] });

  replace(part("actions"),
    ...actionButtons(scene, Math.max(selected, 0), link.actions.length, { select, act }),
    link.actions.length > 0 && button({ id: "undo" }, "Undo", undo),
    isFree && ruleChoice(catalog, show, open),
    isFree && lesson && button({ id: "resume" }, "Back to the lesson", resume));
}

/**
 * Adds a line to the script, and shows its effect.
 * @param {string} line
 */
function act(line) {
  if (!player) return;
  const { link, isFree, topic } = player.show;
  const { film } = player.step;

  const without = isFree ? link.without : film.without?.name;
  const at = parseInt(line.split(" ")[1]);
  open({ ...link, without, topic, actions: [...link.actions, line], at: String(at) }, (player) => showEffect(player, film, at));
}

/**
 * Drops the message, or selects the member, that the reader has touched.
 * @param {Event} event
 */
function touch({ target }) {
  const touched = /** @type {SVGElement | null} */ (/** @type {Element} */ (target).closest("[data-drop], .member"));
  if (touched?.dataset.drop) act(touched.dataset.drop);
  else if (touched) select(Number(touched.dataset.member));
}

/**
 * Goes to the first event that an action has changed.
 * @param {Player} player
 * @param {import("./types.d.ts").Film} before
 * @param {number} at
 */
function showEffect(player, before, at) {
  const known = new Set(before.captions.map((caption) => `${caption.at} ${caption.text}`));
  const index = player.show.steps.findIndex((step, index) => index > 0 && (step.since ?? step.at) >= at && !known.has(`${step.at} ${step.text}`));
  player.jump(index < 0 ? Infinity : index);

  // Space would otherwise press the same button again.
  part("next").focus();
}

/** @param {number} member */
function select(member) {
  selected = member;
  draw();
  onRest();
}

/**
 * Returns the next or the previous lesson.
 * @param {number} direction
 */
function neighbor(direction) {
  const index = catalog.lessons.findIndex((lesson) => lesson === player?.show.lesson);
  return catalog.lessons[index + direction]?.name;
}

function next() {
  if (!player) return;
  if (!player.isAtEnd) {
    player.advance();
  } else if (!player.show.isFree) {
    const lesson = neighbor(1);
    open(lesson ? { lesson, actions: [] } : { seed: "1", actions: [] });
  }
}

function back() {
  if (!player) return;
  player.isPlaying = false;

  const lesson = !player.show.isFree && player.index === 0 && neighbor(-1);
  if (lesson) open({ lesson, actions: [] }, (player) => player.jump(Infinity));
  else player.jump(player.index - 1);
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  const target = /** @type {HTMLElement} */ (event.target);
  const isTyping = target.matches("input:not([type=range]), textarea, select, pre");
  const pressesControl = event.key === " " && target.matches("button, summary");
  if (isTyping || pressesControl || event.altKey || event.ctrlKey || event.metaKey) return;

  const dropsMessage = ["Enter", " "].includes(event.key) && target.matches("[data-drop]");
  const handle = dropsMessage ? touch : { ArrowRight: next, " ": next, PageDown: next, ArrowLeft: back, PageUp: back }[event.key];
  if (handle) event.preventDefault();
  handle?.(event);
}

async function start() {
  const link = currentLink();
  player?.close();
  clearTimeout(addressTimer);

  catalog ??= await loadCatalog();
  const first = namesRun(link) ? link : parse(new URLSearchParams(await firstRun()));
  await load(namesRun(first) ? first : { lesson: catalog.lessons[0].name, actions: [] });
}

part("next").addEventListener("click", next);
part("back").addEventListener("click", back);
part("play").addEventListener("click", () => player?.setPlaying(!player.isPlaying));
slider.addEventListener("input", () => {
  // The slider rounds its value, and might otherwise stop just before the last event.
  const isAtEnd = Number(slider.max) - slider.valueAsNumber < 0.01;
  player?.seek(isAtEnd ? Infinity : slider.valueAsNumber);
});

// A moving picture is redrawn between press and release, so it gets no click. Assistive tools may send only a click.
part("picture").addEventListener("pointerdown", (event) => event.button === 0 && touch(event));
part("picture").addEventListener("click", (event) => event.detail === 0 && touch(event));

part("editor").addEventListener("submit", async (event) => {
  event.preventDefault();
  await open({ script: editor.value, actions: [] });
  scrollTo(0, 0);
});

addEventListener("keydown", onKey);
addEventListener("hashchange", () => start().catch(report));
start().catch(report);
