// @ts-check
// The jobs with their histories and next runs. Those with a problem come first.

import { badge, card, countdown, moment, searchField, show, table } from "./cards.js";
import { chip, digits, h, setText } from "./draw.js";
import { showFindings } from "./findings.js";

/** @import { Group } from "./group.js" */
/** @import { Due, HistoryLine, Job, View } from "./picture.d.ts" */

/**
 * Says when a job is due, as the column DUE of `roundelay jobs` does.
 * @param {Due} due
 * @returns {HTMLElement | string}
 */
export function dueText(due) {
  switch (due.kind) {
    case "unknown": return "";
    case "words": return due.words;
    case "countdown": return countdown(due.time_ms);
    case "since": return h("span", {}, `${due.words} `, moment(due.time_ms));
  }
}

/**
 * @param {Group} group
 * @param {Job} job
 * @param {Set<string>} opened the jobs whose history is open, which outlasts a change of the job
 */
function history(group, { name, history: lines, output_elsewhere }, opened) {
  // Two runs within a second can have equal lines.
  const position = (/** @type {HistoryLine} */ line) => lines.indexOf(line);
  const rows = table(["Called", "Machine", "Took", "Result", "For"], (/** @type {HistoryLine} */ line) => [
    line.called ?? "",
    line.machine === null ? "" : chip(group, line.machine),
    line.took ?? "",
    badge(line.level, line.result),
    line.purpose,
  ], position);
  rows.update(lines, "It has not run yet.");

  const marks = h("span", { class: "marks", "aria-hidden": "true" }, ...lines.toReversed().map((line) => h("i", { class: line.level })));
  const ontoggle = () => (details.open ? opened.add(name) : opened.delete(name));
  const details = h("details", { open: opened.has(name) ? "" : null, ontoggle }, h("summary", {}, "History", marks), rows,
    output_elsewhere ? h("p", { class: "none" }, output_elsewhere) : "");
  return details;
}

/**
 * The end of the output of a failed run, if the group has one.
 * @param {Group} group
 * @param {Job} job
 * @param {Set<string>} opened
 */
function output(group, { name, output: kept }, opened) {
  if (!kept) return "";

  // No name of a job has a line break.
  const key = `${name}\noutput`;
  const ontoggle = () => (details.open ? opened.add(key) : opened.delete(key));
  const details = h("details", { open: opened.has(key) ? "" : null, ontoggle },
    h("summary", {}, `Output of the failed run of ${kept.called} on `, chip(group, kept.machine)),
    h("pre", { class: "text output" }, kept.text));
  return details;
}

/**
 * @param {Group} group
 * @param {Job} job
 * @param {Set<string>} opened
 */
function jobItem(group, job, opened) {
  const { last } = job;
  const due = dueText(job.due);
  const fact = (/** @type {string} */ title, /** @type {(Node | string)[]} */ ...value) => h("div", {}, h("dt", {}, title), h("dd", {}, ...value));

  return h("li", { class: "job" },
    h("div", { class: "head" }, h("h2", { class: "text" }, job.name), badge(job.level, job.state)),
    showFindings(h("ul", { class: "findings" }), job.lines, job.findings),
    h("dl", {},
      fact("Schedule", job.schedule ?? "none"),
      last ? fact("Last run", moment(last.called_ms), " on ", chip(group, last.machine), `: ${last.result}`) : fact("Last run", "never"),
      due && fact("Due", due),
      job.lock === job.name ? "" : fact("Lock", job.lock)),
    output(group, job, opened),
    history(group, job, opened));
}

/** @param {Group} group */
export const noJobs = ({ facts }) =>
  (facts.isInDoubt("jobs") ? "The agent knows of no job." : "No jobs. roundelay cron FILE runs a crontab, and roundelay lock NAME --schedule @daily -- COMMAND a single job.");

/** @type {View["open"]} */
function open(root, group, redraw) {
  const search = searchField("Search jobs", redraw);
  const items = h("ul", {});
  const rest = h("p", { class: "none" });
  const frame = card(group, { part: "jobs", head: [h("h1", {}, "Jobs"), search] }, items, rest);
  root.append(frame);

  /** @type {Set<string>} */
  const opened = new Set();

  return () => {
    const { list, total } = group.facts.parts.jobs ?? { list: [], total: 0 };
    const found = list.filter((job) => search.accepts(job.name, job.lock, job.state));
    show(items, found, (job) => jobItem(group, job, opened));

    if (total > list.length) setText(rest, `${digits(total - list.length)} more are not shown or searched; roundelay jobs lists all.`);
    else if (list.length === 0) setText(rest, noJobs(group));
    else setText(rest, found.length ? "" : "No job matches.");
    frame.update();
  };
}

/** @type {View} */
export default { title: "Jobs", open };
