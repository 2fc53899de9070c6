// @ts-check
// The reader takes over. Each action is a line that is added to the script, and the run is computed again.

import { html } from "./dom.js";

/** @import { Flight, Scene } from "./types.d.ts" */

const DURATION = "5s";
const WORDS = ["apple", "bread", "cheese", "dates", "eggs", "figs", "grapes", "honey"];

/**
 * Returns the buttons for one member.
 * @param {Scene} scene
 * @param {number} selected
 * @param {number} count The number of actions so far.
 * @param {{ select: (member: number) => void, act: (line: string) => void }} handlers
 */
export function actionButtons(scene, selected, count, { select, act }) {
  const members = scene.film.members.map((name, member) => {
    const attributes = { id: `member-${member}`, class: "chip", member, "aria-pressed": String(member === selected) };
    return button(attributes, name, () => select(member));
  });

  const at = Math.ceil(scene.time);
  const isTooLate = isAfterHarm(scene, at);
  const actions = choices(scene, selected, count).map(([id, text, line]) =>
    button({ id, disabled: !line || isTooLate }, text, () => act(`at ${at}ms ${line}`)));

  return [html("span", { class: "note" }, isTooLate ? "Go back to take over:" : "Take over:"), html("span", { class: "picker" }, ...members), ...actions];
}

/**
 * Returns the line that drops a message, unless it is too late for that.
 * @param {Scene} scene
 * @param {Flight} flight
 */
export function dropLine(scene, flight) {
  const at = Math.max(Math.ceil(scene.time), Math.floor(flight.sent) + 1);
  const isLost = flight.loss !== null && flight.loss.since <= at;
  return isLost || isAfterHarm(scene, at) ? null : `at ${at}ms drop ${flight.name}`;
}

/**
 * Nothing can happen after the harm.
 * @param {Scene} scene
 * @param {number} at A script counts whole milliseconds.
 */
function isAfterHarm({ film }, at) {
  return film.harm !== null && at >= film.end;
}

/**
 * @param {import("./dom.js").Attributes} attributes
 * @param {string} text
 * @param {() => void} onClick
 */
export function button(attributes, text, onClick) {
  const element = html("button", { type: "button", ...attributes }, text);
  element.addEventListener("click", onClick);
  return element;
}

/**
 * Returns the id, the text and the line of each action. An impossible action has no line.
 * @param {Scene} scene
 * @param {number} member
 * @param {number} count
 * @returns {[string, string, string | false][]}
 */
function choices({ film, states, topic }, member, count) {
  const name = film.members[member];
  const others = film.members.filter((other) => other !== name).join(" ");
  const { process, holds, waits } = states[member];

  const runs = process === "running";
  const word = WORDS[count % WORDS.length];

  /** @type {Record<string, [string, string]>} */
  const commands = {
    lock: holds.length > 0 || waits ? ["Unlock", `unlock ${film.lock}`] : ["Lock", `lock ${film.lock}`],
    gossip: ["Start a rumor", `publish ${word}`],
    order: ["Send", `send ${word}`],
    group: ["Start the group", "start"],
  };
  const [text, command] = commands[topic];

  return [
    ["command", text, runs && `${name}: ${command}`],
    process === "stopped" ? ["kill", "Restart", `${name} restarts`] : ["kill", "Kill", `${name} crashes`],
    ["pause", "Freeze", runs && `${name} pauses ${DURATION}`],
    ["cut", "Cut off", others !== "" && `split ${name} | ${others} for ${DURATION}`],
  ];
}
