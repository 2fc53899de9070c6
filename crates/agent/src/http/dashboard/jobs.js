// @ts-check
// The jobs with their histories and next runs. Those with a problem come first.

import { badge, card, lasting, moment, searchField, show, table } from "./cards.js";
import { chip, digits, h, setText } from "./draw.js";
import { showFindings } from "./findings.js";

/** @import { Group } from "./group.js" */
/** @import { Job, Run, View } from "./picture.d.ts" */

/** @param {number} ms */
const took = (ms) => (ms < 1000 ? `${ms} ms` : lasting(ms));

/**
 * @param {Group} group
 * @param {Job} job
 * @param {Set<string>} opened the jobs whose history is open, which outlasts a change of the job
 */
function history(group, { name, runs, output_elsewhere }, opened) {
  const rows = table(["Started", "Machine", "Took", "Result"], (/** @type {Run} */ run) => [
    group.facts.clock(run.called_ms) + (run.out_of_turn ? ", with --now" : ""),
    chip(group, run.machine),
    run.duration_ms === null ? "" : took(run.duration_ms),
    badge(run.level, run.result),
  ]);
  rows.update(runs, "It has not run yet.");

  const marks = h("span", { class: "marks", "aria-hidden": "true" }, ...runs.toReversed().map((run) => h("i", { class: run.level })));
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
function output(group, { name, runs }, opened) {
  const run = runs.find((it) => it.output);
  if (!run) return "";

  // No name of a job has a line break.
  const key = `${name}\noutput`;
  const ontoggle = () => (details.open ? opened.add(key) : opened.delete(key));
  const details = h("details", { open: opened.has(key) ? "" : null, ontoggle },
    h("summary", {}, `Output of the failed run of ${group.facts.clock(run.called_ms)} on `, chip(group, run.machine)),
    h("pre", { class: "text output" }, run.output));
  return details;
}

/**
 * @param {Group} group
 * @param {Job} job
 * @param {Set<string>} opened
 */
function jobItem(group, job, opened) {
  const [last] = job.runs;
  const fact = (/** @type {string} */ title, /** @type {(Node | string)[]} */ ...value) => h("div", {}, h("dt", {}, title), h("dd", {}, ...value));

  return h("li", { class: "job" },
    h("div", { class: "head" }, h("h2", { class: "text" }, job.name), badge(job.level, job.state)),
    showFindings(h("ul", { class: "findings" }), job.lines, job.findings),
    h("dl", {},
      fact("Schedule", job.schedule || "none"),
      last ? fact("Last run", moment(last.called_ms), " on ", chip(group, last.machine), `: ${last.result}`) : fact("Last run", "never"),
      job.next_ms === null ? "" : fact("Next run", moment(job.next_ms, "due now")),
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
