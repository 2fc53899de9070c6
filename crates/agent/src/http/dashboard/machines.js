// @ts-check
// All machines of the group, with search and zones.

import { badge, card, searchField, show, table } from "./cards.js";
import { chip, digits, h, set, setText } from "./draw.js";

/** @import { Machine, View } from "./picture.d.ts" */

/** More rows would make the page slow. The search finds the others. */
const ROWS_MAX = 200;

/**
 * The role of a machine, as `roundelay members` names it. A witness is in no view, but the group counts on its vote.
 * @param {Machine} machine
 */
export const roleOf = ({ role, witness }) => (witness && role === "not in the group" ? "witness" : role);

/** @param {Machine} machine */
function roleCell(machine) {
  const { remark } = machine;
  return h("span", {}, roleOf(machine), ...(remark ? [" ", h("span", { class: "note" }, `(${remark})`)] : []));
}

/** @type {View["open"]} */
function open(root, group, redraw) {
  const search = searchField("Search machines", redraw);
  const zone = h("select", { "aria-label": "Zone", onchange: redraw });
  const summary = h("p", { class: "note" });
  const rest = h("p", { class: "note lead" });
  const rows = table(["Machine", "State", "Role", "Zone", "Address"], (/** @type {Machine} */ machine) => [
    h("span", {}, chip(group, machine.name), " ", h("span", { class: "note text" }, machine.label === machine.name ? "" : machine.name)),
    badge(machine.level, machine.state),
    roleCell(machine),
    machine.zone ?? "",
    h("span", { class: "number" }, machine.address),
  ]);
  const frame = card(group, { part: "machines", head: [h("h1", {}, "Machines"), h("span", { class: "tools" }, zone, search)] }, summary, rows, rest);
  root.append(frame);

  const isWanted = (/** @type {Machine} */ machine) =>
    (!zone.value || machine.zone === zone.value) && search.accepts(machine.name, machine.address, roleOf(machine), machine.state);

  return () => {
    const machines = group.facts.parts.machines;
    const all = machines?.list ?? [];
    const zones = [...new Set(all.flatMap((machine) => machine.zone ?? []))].sort();
    show(zone, ["", ...zones], (name) => h("option", { value: name }, name || "All zones"));
    set(zone, { hidden: zones.length ? null : "" });

    const found = all.filter(isWanted);
    rows.update(found.slice(0, ROWS_MAX), "No machine matches.");
    setText(summary, machines?.summary ?? "");
    setText(rest, found.length > ROWS_MAX ? `${digits(found.length - ROWS_MAX)} more; the search finds them.` : "");
    frame.update();
  };
}

/** @type {View} */
export default { title: "Machines", open };
