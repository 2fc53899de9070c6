// @ts-check
// Connects the parts of the page: opens the run that the address names, draws it, and handles the controls.

import { ActionBar, button } from "./actions.js";
import { html, part, replace, setText } from "./dom.js";
import { firstRun } from "./engine.js";
import { address, currentLink, namesRun, parse } from "./link.js";
import { drawMenu, ruleChoice, TITLES } from "./menu.js";
import { actionsBy, placeAt } from "./moment.js";
import { panel } from "./panels.js";
import { picture } from "./picture.js";
import { Player } from "./player.js";
import { sceneAt } from "./scene.js";
import { joinActions, loadCatalog, loadShow, scriptOnScreen, splitActions } from "./show.js";

/** @import { Catalog, Link, Show } from "./types.d.ts" */

const slider = /** @type {HTMLInputElement} */ (part("slider"));
const editor = /** @type {HTMLTextAreaElement} */ (part("script"));

/** @type {Catalog} */
let catalog;
/** @type {Player | undefined} */
let player;
/** @type {ActionBar} */
let actionBar;
/** The member that the reader has chosen for actions. Until then, they concern the first one. */
let selected = -1;
/** Counts the requests for a run, so that a late answer does not replace a newer one. */
let requests = 0;
let addressTimer = 0;
/** The script that the page has put into the editor. The editor follows the run until the reader changes that. */
let unedited = "";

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

  // An action keeps the reader's changes in the editor. Another story replaces them.
  if (show.script !== player?.show.script) {
    editor.value = unedited;
  } else if (editor.value !== unedited) {
    editor.value = joinActions(splitActions(editor.value, player.show.link.actions).script, link.actions);
  }

  player?.close();
  player = new Player(show, draw, onRest);
  selected = Math.min(selected, show.steps[0].film.members.length - 1);

  part("problem").hidden = true;
  document.title = `${show.lesson?.title ?? TITLES[show.topic]} · Roundelay`;
  drawMenu(catalog, show, open);
  drawActions(show);
  begin(player);
  return true;
}

/**
 * Shows the run of a link, as a new entry of the browser's history.
 * @param {Link} link
 * @param {(player: Player) => void} [begin]
 */
async function open(link, begin) {
  saveAddress();
  if (await load(link, begin) && player) history.pushState(null, "", address(player.show.link));
}

/**
 * @param {Player} player
 * @param {Link} link
 */
function goToLink(player, link) {
  // The step of a lesson also selects one of its films.
  player.jump(player.show.isFree ? 0 : (parseInt(link.step ?? "") || 1) - 1);
  if (player.show.isFree || link.at !== undefined) player.seek(Number(link.at) || 0);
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

/**
 * @param {Player} player
 * @returns {Link}
 */
function linkOnScreen({ show, step, index, time }) {
  if (show.isFree) return { ...show.link, at: String(time) };
  return { ...show.link, step: String(index + 1), at: time === step.at ? undefined : String(time) };
}

function draw() {
  if (!player) return;
  const { show, step, time } = player;
  const scene = sceneAt(step.film, show.topic, time);
  show.link = linkOnScreen(player);

  replace(part("picture"), picture(scene, selected));
  actionBar.draw(scene, Math.max(selected, 0), actionsBy(show.link.actions, step.film, time).length);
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
  const { show, step } = player;

  setText(part("transcript"), step.film.transcript);
  if (editor.value === unedited) {
    editor.value = scriptOnScreen(show, step.film);
    unedited = editor.value;
  }

  // Browsers limit how often a page may change its address.
  clearTimeout(addressTimer);
  addressTimer = setTimeout(saveAddress, 150);
}

function saveAddress() {
  if (player) history.replaceState(null, "", address(player.show.link));
}

/** @param {Show} show */
function drawActions(show) {
  const { link, lesson, isFree, steps: [{ film }] } = show;
  actionBar = new ActionBar(film.members, { select, act, pause: () => player?.pause() });

  const undo = () => open({ ...link, actions: link.actions.slice(0, -1), at: String(film.actions.at(-1)?.before ?? film.end) });
  const resume = () => open({ lesson: lesson?.name, step: link.step, actions: [] });

  replace(part("actions"), ...actionBar.elements, isFree && html("span", { class: "run" },
    link.actions.length > 0 && button({ id: "undo" }, "Undo", undo),
    ruleChoice(catalog, show, open),
    lesson && button({ id: "resume" }, "Back to the lesson", resume)));
}

/**
 * Adds an action to the script at the moment on the screen, and shows its effect.
 * @param {string} action A line without its time, such as `p1 crashes`.
 */
function act(action) {
  if (!player) return;
  player.pause();

  const { show: { link, isFree, topic }, step: { film }, time } = player;
  const place = placeAt(film, time);
  if (place === null) return;

  const without = isFree ? link.without : film.without?.name ?? "none";
  const actions = [...actionsBy(link.actions, film, time), `at ${place} ${action}`];
  open({ ...link, without, topic, actions }, showEffect);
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
 * Goes to the last action.
 * @param {Player} player
 */
function showEffect(player) {
  player.seek(player.step.film.actions.at(-1)?.after ?? Infinity);

  // Space would otherwise press the same button again.
  part("next").focus();
}

/** @param {number} member */
function select(member) {
  selected = member;
  draw();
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
part("play").addEventListener("click", () => (player?.isPlaying ? player.pause() : player?.play()));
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
  const link = { ...splitActions(editor.value, player?.show.link.actions ?? []), topic: player?.show.topic };
  await open(link, (player) => {
    editor.value = unedited;
    goToLink(player, link);
  });
  scrollTo(0, 0);
});

addEventListener("keydown", onKey);
addEventListener("hashchange", () => start().catch(report));
start().catch(report);
