// @ts-check
// The reader takes over. Each action is a line that is added to the script, and the run is computed again.

import { html, setText } from "./dom.js";
import { placeAt } from "./moment.js";

/** @import { Flight, Scene } from "./types.d.ts" */

const DURATION = "5s";
const WORDS = ["apple", "bread", "cheese", "dates", "eggs", "figs", "grapes", "honey"];

/** The buttons that take over. They outlive the pictures, because a replaced button would lose its click. */
export class ActionBar {
  #note = html("span", { class: "note" });
  #members;
  #buttons;
  /**
   * What each button does at the moment on the screen.
   * @type {Record<string, string | false>}
   */
  #actions = {};

  /**
   * @param {string[]} names The members.
   * @param {{ select: (member: number) => void, act: (action: string) => void, pause: () => void }} handlers
   */
  constructor(names, { select, act, pause }) {
    this.#members = names.map((name, member) => button({ id: `member-${member}`, class: "chip", member }, name, () => select(member)));

    this.#buttons = ["command", "kill", "pause", "cut"].map((id) => {
      const element = button({ id }, "", () => this.#actions[id] && act(this.#actions[id]));
      // The picture must not move on between press and release.
      element.addEventListener("pointerdown", (event) => event.button === 0 && this.#actions[id] && pause());
      return element;
    });
  }

  get elements() {
    return [this.#note, html("span", { class: "picker" }, ...this.#members), html("span", { class: "verbs" }, ...this.#buttons)];
  }

  /**
   * @param {Scene} scene
   * @param {number} selected
   * @param {number} count The number of actions so far.
   */
  draw(scene, selected, count) {
    const isTooLate = placeAt(scene.film, scene.time) === null;
    setText(this.#note, isTooLate ? "Go back to take over:" : "Take over:");

    for (const [member, chip] of this.#members.entries()) chip.ariaPressed = String(member === selected);

    const available = choices(scene, selected, count);
    for (const element of this.#buttons) {
      const [text, action] = available[element.id];
      this.#actions[element.id] = !isTooLate && action;
      element.disabled = isTooLate || !action;
      setText(element, text);
    }
  }
}

/**
 * Returns the action that drops a message, unless it is too late for that.
 * @param {Scene} scene
 * @param {Flight} flight
 */
export function dropAction({ film, time }, flight) {
  const isLost = flight.loss !== null && flight.loss.since <= Math.floor(time) + 1;
  return isLost || placeAt(film, time) === null ? null : `drop ${flight.name}`;
}

/**
 * Creates a button for which a double click counts once. Its first click may change what is under the pointer.
 * @param {import("./dom.js").Attributes} attributes
 * @param {string} text
 * @param {() => void} onClick
 */
export function button(attributes, text, onClick) {
  const element = html("button", { type: "button", ...attributes }, text);
  element.addEventListener("click", (event) => event.detail <= 1 && onClick());
  return element;
}

/**
 * Returns the text and the action of each button, by its id. An impossible action is false.
 * @param {Scene} scene
 * @param {number} member
 * @param {number} count
 * @returns {Record<string, [string, string | false]>}
 */
function choices({ film, states, topic }, member, count) {
  const name = film.members[member];
  const others = film.members.filter((other) => other !== name).join(" ");
  const { process, holds, is_orphaned, waits } = states[member];

  const runs = process === "running";
  const word = WORDS[count % WORDS.length];

  /** @type {Record<string, [string, string]>} */
  const commands = {
    lock: (holds.length > 0 && !is_orphaned) || waits ? ["Unlock", `unlock ${film.lock}`] : ["Lock", `lock ${film.lock}`],
    gossip: ["Start a rumor", `publish ${word}`],
    order: ["Send", `send ${word}`],
    group: ["Start the group", "start"],
  };
  const [text, command] = commands[topic];

  return {
    command: [text, runs && `${name}: ${command}`],
    kill: process === "stopped" ? ["Restart", `${name} restarts`] : ["Kill", `${name} crashes`],
    pause: ["Freeze", runs && `${name} pauses ${DURATION}`],
    cut: ["Cut off", others !== "" && `split ${name} | ${others} for ${DURATION}`],
  };
}
