// @ts-check
// The findings of `roundelay doctor`.

import { h } from "./draw.js";

/** @import { Finding } from "./picture.d.ts" */

const VERDICTS = { plain: "", good: "OK", wait: "Warning", bad: "Problem" };

/**
 * @param {Finding} finding
 * @returns {HTMLElement}
 */
export function findingItem({ subject, level, text }) {
  // The agent puts commands between backticks.
  const pieces = text.split("`").map((piece, at) => (at % 2 ? h("code", {}, piece) : piece));

  return h("li", { class: level },
    h("span", { class: `badge ${level}` }, VERDICTS[level]), h("b", {}, subject), h("span", { class: "text" }, ...pieces));
}
