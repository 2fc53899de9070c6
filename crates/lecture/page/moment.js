// @ts-check
// An action happens at the moment on the screen. All that is shown by then stays, and all later actions are dropped.

/** @import { Film } from "./types.d.ts" */

/**
 * Returns the word that names a moment after `at` in a script, or null if the harm has ended the run.
 * @param {Film} film
 * @param {number} time
 */
export function placeAt(film, time) {
  const millisecond = Math.floor(time) + 1;

  // A line with a plain time comes after all events of that time, also after those that the reader has not seen yet.
  const next = film.openings.find(({ at }) => at > time);
  if (next && next.at < millisecond + 1) return next.place;

  return film.harm && millisecond >= film.end ? null : `${millisecond}ms`;
}

/**
 * Returns the actions of a link that have happened by this time.
 * @param {string[]} actions
 * @param {Film} film
 * @param {number} time
 */
export function actionsBy(actions, film, time) {
  // The actions of the script itself come first.
  const spans = film.actions.slice(film.actions.length - actions.length);
  return actions.filter((_, index) => (spans[index]?.before ?? Infinity) < time);
}
