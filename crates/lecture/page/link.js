// @ts-check
// The address of the page, which contains the whole run. It is all in the fragment, so no server sees or limits it.

/** @import { Link } from "./types.d.ts" */

const FIELDS = /** @type {const} */ (["lesson", "story", "seed", "nodes", "trouble", "script", "without", "topic", "step", "at"]);

/**
 * Reads the address of this page.
 * @returns {Link}
 */
export function currentLink() {
  const query = new URLSearchParams(location.search);
  if (!query.has("script")) return parse(new URLSearchParams(location.hash.slice(1)));

  // Earlier versions put the script into the query, and the name of a view into the fragment.
  const view = location.hash.slice(1);
  return { ...parse(query), topic: view === "ring" ? "lock" : view };
}

/**
 * @param {URLSearchParams} parameters
 * @returns {Link}
 */
export function parse(parameters) {
  /** @type {Link} */
  const link = { actions: parameters.getAll("do") };
  for (const field of FIELDS) link[field] = parameters.get(field) ?? undefined;
  return link;
}

/** @param {Partial<Link>} link */
export function address(link) {
  const parameters = new URLSearchParams();
  for (const field of FIELDS) {
    const value = link[field];
    if (value !== undefined) parameters.set(field, value);
  }
  for (const action of link.actions ?? []) parameters.append("do", action);
  return `${location.pathname}#${parameters}`;
}

/** @param {Link} link */
export function namesRun(link) {
  return (link.lesson ?? link.story ?? link.seed ?? link.script) !== undefined;
}
