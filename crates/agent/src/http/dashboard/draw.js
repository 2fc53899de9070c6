// Creates elements and drawings. Texts always become text nodes, so nothing in them is interpreted.

const SVG = "http://www.w3.org/2000/svg";

/** These characters change the direction of all text after them. Right-to-left letters and marks need none of them. */
const DIRECTION_CONTROLS = /[\u202a-\u202e\u2066-\u2069]/g;
/** The attributes that people read. */
const TEXT_ATTRIBUTES = ["title", "aria-label"];

/** Escapes as the commands do, so that a user's text cannot reverse the sentence around it. */
const safe = (text) => (typeof text === "string" ? text.replace(DIRECTION_CONTROLS, (c) => `\\u{${c.charCodeAt(0).toString(16)}}`) : text);

/** Creates an HTML element: h("p", { class: "note" }, "text", child). */
export const h = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);

/** Creates an SVG element. */
export const s = (tag, attributes, ...children) => fill(document.createElementNS(SVG, tag), attributes, children);

function fill(node, attributes, children) {
  set(node, attributes ?? {});
  node.append(...children.map(safe));
  return node;
}

/** Sets attributes. "on…" adds a listener, "--…" sets a CSS property. */
export function set(node, attributes) {
  for (const [name, given] of Object.entries(attributes)) {
    const value = TEXT_ATTRIBUTES.includes(name) ? safe(given) : given;
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else if (name.startsWith("--")) node.style.setProperty(name, value);
    else if (value === false || value == null) node.removeAttribute(name);
    else if (node.getAttribute(name) !== String(value)) node.setAttribute(name, value);
  }
  return node;
}

/** Changes the text only if it differs, so that nothing is announced or drawn twice. */
export function setText(node, text) {
  const shown = safe(text);
  if (node.textContent !== shown) node.textContent = shown;
}

/** Makes these items the children of a node. Each item keeps its element as long as it exists. */
export function keyed(parent, items, key, make, update) {
  const before = parent.kept ?? new Map();
  const kept = new Map(items.map((item) => [key(item), before.get(key(item)) ?? make(item)]));
  for (const [id, node] of before) if (!kept.has(id)) node.remove();
  let place = parent.firstChild;
  for (const item of items) {
    const node = kept.get(key(item));
    if (node === place) place = place.nextSibling;
    else parent.insertBefore(node, place);
    update?.(node, item);
  }
  parent.kept = kept;
}

const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");
/** Whether the user accepts animations. */
export const animates = () => !reducedMotion.matches;

/** Shortens a long name in the middle, because names often differ at the end. */
export function shorten(name, longest = 16) {
  const half = Math.floor((longest - 1) / 2);
  return name.length > longest ? `${name.slice(0, longest - 1 - half)}…${name.slice(-half)}` : name;
}

/** The width that these names need to the left of a drawing. */
export const labelWidth = (group, names) => Math.max(4, ...names.map((name) => group.label(name).length)) * 8 + 14;

/** A member's name in its color. */
export const chip = (group, name) =>
  h("span", { class: "chip", "--hue": group.hue(name), title: name, "data-name": name }, group.label(name));

/** Formats a number with thin spaces between thousands. */
export const digits = (number) => String(number).replace(/\B(?=(\d{3})+$)/g, "\u2009");

/** Formats a short time. */
export function span(ms) {
  if (ms < 950) return `${Math.round(ms / 10) * 10} ms`;
  if (ms < 59_500) return `${(ms / 1000).toFixed(ms < 9950 ? 1 : 0)} s`;
  return `${Math.round(ms / 60_000)} min`;
}

/** Joins names with commas and "and". */
export function list(names) {
  return names.length < 2 ? (names[0] ?? "") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}
