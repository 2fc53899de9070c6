// @ts-check
// The findings of `roundelay doctor`: one line each, which unfolds to the whole text with the remedy.

import { show } from "./cards.js";
import { h, setText } from "./draw.js";

/** @import { Finding, FindingLine } from "./picture.d.ts" */

const VERDICTS = { plain: "", good: "OK", wait: "Warning", bad: "Problem" };

/** @param {Finding} finding */
function remedy({ subject, text }) {
  // The agent puts commands between backticks.
  const pieces = text.split("`").map((piece, at) => (at % 2 ? h("code", {}, piece) : piece));
  return h("p", { class: "text" }, h("b", {}, subject), ": ", ...pieces);
}

/**
 * Fills a list with these lines. A line stays unfolded while its texts change.
 * @param {HTMLElement} list
 * @param {FindingLine[]} lines
 * @param {Finding[]} findings
 * @param {FindingLine} [urgent] the line that appears unfolded
 */
export function showFindings(list, lines, findings, urgent) {
  const first = (/** @type {FindingLine} */ line) => findings[line.findings[0]];
  const key = (/** @type {FindingLine} */ line) => {
    const { subject, level } = first(line);
    return [subject, level, lines.filter((other) => first(other).subject === subject).indexOf(line), line === urgent];
  };
  const item = (/** @type {FindingLine} */ line) => {
    const { level } = first(line);
    const summary = h("summary", {}, h("span", { class: `badge ${level}` }, VERDICTS[level]), h("b", {}), h("span", { class: "observation" }));
    return h("li", { class: level }, h("details", { open: line === urgent ? "" : null }, summary, h("div", { class: "remedy" })));
  };

  show(list, lines, item, key);
  list.style.setProperty("--subjects", `${Math.max(0, ...lines.map(({ subject }) => subject.length)) + 1}ch`);
  for (const [at, line] of lines.entries()) {
    const [summary, remedies] = list.children[at].children[0].children;
    setText(summary.children[1], line.subject);
    setText(summary.children[2], line.observation.replaceAll("`", ""));
    show(remedies, line.findings.map((index) => findings[index]), remedy);
  }
  return list;
}
