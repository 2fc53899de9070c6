// @ts-check
// The locks with their holders and waiters. Those in use come first.

import { badge, card, fenceButton, moment, searchField, show, table } from "./cards.js";
import { chip, digits, h, setText } from "./draw.js";

/** @import { Group } from "./group.js" */
/** @import { Holder, Lock, View } from "./picture.d.ts" */

/**
 * A change of the history is no reason for a new row.
 * @param {Lock} lock
 */
export const withoutHistory = (lock) => ({ ...lock, grants: [] });

/**
 * @param {Group} group
 * @param {Holder} holder
 */
function holderItem(group, { name, fence, since_ms: since, remarks }) {
  const details = h("span", { class: "note" }, ...(since ? [moment(since)] : []), ...remarks.map((remark) => ` · ${remark}`));
  return h("li", {}, chip(group, name), " ", fenceButton(fence), " ", details);
}

/**
 * @param {Group} group
 * @param {Lock} lock
 */
function cells(group, { name, level, state, mode, obstacle, holders, waiters, waiting }) {
  const unlisted = waiting - waiters.reduce((sum, waiter) => sum + waiter.count, 0);
  const queue = waiters.map(({ name, count }) => h("li", {}, chip(group, name), count > 1 ? ` × ${digits(count)}` : ""));
  if (unlisted > 0) queue.push(h("li", { class: "note" }, `${digits(unlisted)} more`));

  return [
    h("b", { class: "text" }, name),
    h("div", {}, badge(level, state), " ", h("span", { class: "note" }, mode), h("p", { class: "obstacle" }, obstacle)),
    holders.length ? h("ul", { class: "holders" }, ...holders.map((holder) => holderItem(group, holder))) : "",
    queue.length ? h("ol", { class: "chips waiters" }, ...queue) : "",
  ];
}

/** @type {View["open"]} */
function open(root, group, redraw) {
  const search = searchField("Search locks", redraw);
  const notes = h("ul", { class: "notes" });
  const rest = h("p", { class: "note lead" });
  const rows = table(["Lock", "State", "Holder, fencing token and grant", "Waiting"], (/** @type {Lock} */ lock) => cells(group, lock), withoutHistory);
  const frame = card(group, { part: "locks", head: [h("h1", {}, "Locks"), search] }, notes, rows, rest);
  root.append(frame);

  return () => {
    const { list, total, notes: texts } = group.facts.parts.locks ?? { list: [], total: 0, notes: [] };
    const found = list.filter((lock) => search.accepts(lock.name, ...[...lock.holders, ...lock.waiters].map((one) => one.name)));

    // A doubt about the whole list includes those about single machines.
    show(notes, group.facts.isInDoubt("locks") ? [] : texts, (text) => h("li", {}, text));
    rows.update(found, list.length ? "No lock matches." : noLocks(group));
    setText(rest, total > list.length ? `${digits(total - list.length)} more are not shown or searched; roundelay locks lists all.` : "");
    frame.update();
  };
}

/** @param {Group} group */
export const noLocks = ({ facts }) =>
  (facts.isInDoubt("locks") || facts.parts.locks?.notes.length ? "The agent knows of no lock." : "No lock is in use.");

/** @type {View} */
export default { title: "Locks", open };
