// @ts-check
// Says which machine is in trouble and which further failures the group survives, and then summarizes the other pages.

import { badge, card, chips, lasting, table } from "./cards.js";
import { chip, digits, h, set, setText } from "./draw.js";
import { eventList } from "./events.js";
import { showFindings } from "./findings.js";
import { dueText, noJobs } from "./jobs.js";
import { noLocks, withoutHistory } from "./locks.js";
import { roleOf } from "./machines.js";
import { describe, ringPicture } from "./ring.js";

/** @import { Group } from "./group.js" */
/** @import { Finding, Job, Lock, Machine, View } from "./picture.d.ts" */
/** @typedef {{ frame: HTMLElement & { update(): void }, fill(): void }} Summary */

/** The most lines of a summary, and the most machines in one line. */
const LINES_MAX = 7;
const NAMES_MAX = 3;

/**
 * The title of a summary, and the link to its page.
 * @param {string} title
 * @param {string} view
 */
const heading = (title, view) => [h("h2", {}, title), h("a", { href: `#${view}`, class: "more" }, `All ${view}`)];

/** @param {number} total */
const further = (total) => (total > LINES_MAX ? `and ${digits(total - LINES_MAX)} more` : "");

/**
 * The results of the checks, unless the group may have changed since.
 * @param {Group} group
 */
function currentHealth({ facts }) {
  const health = facts.parts.health;
  return !health || health.outdated || facts.isInDoubt("health") ? null : health;
}

/**
 * @param {Group} group
 * @returns {Summary}
 */
function health(group) {
  const title = h("h1", {});
  const tolerance = h("p", {});
  const age = h("span", { class: "note" });
  const problems = h("ul", { class: "findings" });
  const passed = h("ul", { class: "findings" });
  const count = h("summary", {});
  const details = h("details", {}, count, passed);
  const remedy = h("p", { class: "lead" }, "Check that the agent runs, and any tunnel to it. Every other agent of the group serves this page, too.");
  const frame = card(group, { part: "health", kind: "diagnosis", head: [title, age] }, tolerance, problems, details);
  frame.append(remedy);
  const isGood = (/** @type {Finding} */ finding) => finding.level === "good";

  function fill() {
    const { level, text } = group.facts.summary();
    const current = currentHealth(group);
    setText(title, current?.title ?? text);
    // The header leaves a problem to this title.
    set(title, { "aria-live": level === "bad" ? "polite" : null });
    set(frame, { "data-level": level });
    set(remedy, { hidden: group.facts.isSilent && !group.facts.refusal ? null : "" });

    const survived = current?.tolerance;
    setText(tolerance, survived ? `The group has a majority; ${survived.text}.` : "");
    set(tolerance, { class: survived?.has_spare ? "tolerance" : "tolerance wait", hidden: survived ? null : "" });

    const { findings = [], lines = [], urgent = null, outdated = false, age_ms: ageMs = 0 } = group.facts.parts.health ?? {};
    const checked = findings.length && !group.facts.isSilent ? [`checked ${lasting(ageMs)} ago`] : [];
    setText(age, [...checked, ...(outdated ? ["checking now…"] : [])].join("; "));
    problems.classList.toggle("outdated", outdated);

    const good = findings.filter(isGood);
    const outage = lines.find((line) => line.findings[0] === urgent);
    showFindings(problems, lines.filter((line) => !isGood(findings[line.findings[0]])), findings, outage);
    showFindings(passed, lines.filter((line) => isGood(findings[line.findings[0]])), findings);
    setText(count, `${good.length} ${good.length === 1 ? "check has" : "checks have"} passed`);
    set(details, { hidden: good.length ? null : "" });
  }
  return { frame, fill };
}

/**
 * @param {Group} group
 * @returns {Summary}
 */
function ring(group) {
  const picture = ringPicture(group, () => null);
  const view = h("span", { class: "note" });
  const sentence = h("p", { class: "lead" });
  const frame = card(group, { part: "locks", kind: "narrow", head: [h("h2", {}, "Ring"), view] }, picture, sentence);

  function fill() {
    const number = group.facts.parts.machines?.view;
    picture.update();
    setText(view, number ? `view ${digits(number)}` : "no view");
    setText(sentence, describe(group, group.mainLock()));
  }
  return { frame, fill };
}

/**
 * @param {Group} group
 * @returns {Summary}
 */
function machines(group) {
  const summary = h("p", { class: "note lead" });
  const rows = table(["Machine", "State", "Role", "Version", "Responds in"], (/** @type {Machine & { version: string, time: string }} */ machine) =>
    [chip(group, machine.name), badge(machine.level, machine.state), roleOf(machine), machine.version, machine.time]);
  const frame = card(group, { part: "machines", kind: "half", head: heading("Machines", "machines") }, rows, summary);
  const isInTrouble = (/** @type {Machine} */ { level }) => level === "bad" || level === "wait";

  /**
   * Adds the results of the checks, which ask no observers.
   * @param {Machine} machine
   */
  function withChecks(machine) {
    const answer = machine.level === "good" ? currentHealth(group)?.answers[machine.name] : undefined;
    return { ...machine, version: answer?.version ?? "", time: answer?.took_us ? `${(answer.took_us / 1000).toFixed(1)} ms` : "" };
  }

  function fill() {
    const { list = [], summary: text = "" } = group.facts.parts.machines ?? {};
    const listed = [list.filter(isInTrouble), list.filter((machine) => !isInTrouble(machine))].flatMap((part) => part.slice(0, LINES_MAX));
    rows.update(listed.map(withChecks), "");
    setText(summary, list.length > listed.length ? `In all: ${text}` : "");
  }
  return { frame, fill };
}

/**
 * @param {Group} group
 * @returns {Summary}
 */
function locks(group) {
  const rest = h("p", { class: "note lead" });
  const rows = table(["Lock", "Holder", "Waiting"], (/** @type {Lock} */ { name, level, state, holders, waiters }) => [
    h("span", { class: "text" }, name),
    h("span", {}, ...holders.length ? [chips(group, holders.map((holder) => holder.name), NAMES_MAX)] : [],
      ...holders.length && level !== "bad" ? [] : [badge(level, holders.length ? "blocked" : state)]),
    waiters.length ? chips(group, waiters.map((waiter) => waiter.name), NAMES_MAX) : "",
  ], withoutHistory);
  const frame = card(group, { part: "locks", head: heading("Locks", "locks") }, rows, rest);

  function fill() {
    const { list = [], total = 0 } = group.facts.parts.locks ?? {};
    rows.update(list.slice(0, LINES_MAX), noLocks(group));
    setText(rest, further(total));
  }
  return { frame, fill };
}

/**
 * @param {Group} group
 * @returns {Summary}
 */
function jobs(group) {
  const rest = h("p", { class: "note lead" });
  const rows = table(["Job", "State", "Due"], (/** @type {Job} */ { name, level, state, due }) =>
    [h("span", { class: "text" }, name), badge(level, state), dueText(due)]);
  const frame = card(group, { part: "jobs", head: heading("Jobs", "jobs") }, rows, rest);

  function fill() {
    const { list = [], total = 0 } = group.facts.parts.jobs ?? {};
    rows.update(list.slice(0, LINES_MAX), noJobs(group));
    setText(rest, further(total));
  }
  return { frame, fill };
}

/**
 * @param {Group} group
 * @returns {Summary}
 */
function events(group) {
  const list = eventList(group, LINES_MAX);
  return { frame: card(group, { part: "events", kind: "half", head: heading("Latest events", "events") }, list), fill: list.update };
}

/** @type {View["open"]} */
function open(root, group) {
  const first = [health(group), machines(group)];
  const side = [locks(group), jobs(group)];
  const last = [events(group), ring(group)];
  const frames = (/** @type {Summary[]} */ summaries) => summaries.map(({ frame }) => frame);
  root.append(...frames(first), h("div", { class: "side" }, ...frames(side)), ...frames(last));

  return () => {
    for (const { frame, fill } of [...first, ...side, ...last]) {
      fill();
      frame.update();
    }
  };
}

/** @type {View} */
export default { title: "Overview", open };
