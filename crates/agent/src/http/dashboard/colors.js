// @ts-check
// The hues of machines. Each is a CSS variable, because a message can be drawn before the agent has listed its sender.

/** @import { Machine } from "./picture.d.ts" */

/** Red, amber and green mean states, so machines have the hues from cyan to purple. The first ones differ the most. */
const HUES = [262, 320, 215, 292, 238, 306, 277, 226];
const HUE_MIN = Math.min(...HUES);
const HUE_COUNT = Math.max(...HUES) - HUE_MIN + 1;
/** Each further round through the hues lies between the earlier ones. */
const SHIFT = 7;

/** @type {Map<string, string>} */
const variables = new Map();

/**
 * @param {string} variable
 * @param {number} color
 */
function define(variable, color) {
  const shifted = HUES[color % HUES.length] + SHIFT * Math.floor(color / HUES.length);
  const hue = HUE_MIN + ((shifted - HUE_MIN) % HUE_COUNT);
  document.documentElement.style.setProperty(variable, String(hue));
}

/**
 * Returns the hue of a machine as a CSS value.
 * @param {string} name
 * @param {Map<string, Machine>} machines
 */
export function hueOf(name, machines) {
  if (!variables.has(name)) {
    const variable = `--machine-${variables.size}`;
    define(variable, machines.get(name)?.color ?? HUES.length + variables.size);
    variables.set(name, variable);
  }
  return `var(${variables.get(name)})`;
}

/** @param {Map<string, Machine>} machines */
export function updateHues(machines) {
  for (const [name, variable] of variables) {
    const machine = machines.get(name);
    if (machine) define(variable, machine.color);
  }
}
