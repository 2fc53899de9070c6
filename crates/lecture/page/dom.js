// @ts-check
// Creates elements. Text always becomes a text node.

/** @typedef {Record<string, string | number | boolean | null | undefined>} Attributes */
/** @typedef {Node | string | false | null | undefined} Child */

/** The hues of the members. Red, amber and green are reserved for states, and gold for the token. */
const HUES = [262, 320, 215, 292, 238, 306, 226, 277, 250];

/** These characters change the direction of all text after them. Right-to-left letters and marks need none of them. */
const DIRECTION_CONTROLS = /[\u202a-\u202e\u2066-\u2069]/g;

/**
 * Escapes as the commands do, so that the text of a script cannot reverse the sentence around it.
 * @param {string} text
 */
function safe(text) {
  return text.replace(DIRECTION_CONTROLS, (control) => `\\u{${control.charCodeAt(0).toString(16)}}`);
}

/**
 * Changes the text only if it differs, because a screen reader would repeat it.
 * @param {HTMLElement} element
 * @param {string} text
 */
export function setText(element, text) {
  if (element.textContent !== safe(text)) element.textContent = safe(text);
}

/**
 * Creates an element of HTML. The attribute `member` gives it the color of a member.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {...Child} children
 */
export function html(tag, attributes, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/**
 * Creates an element of SVG.
 * @param {keyof SVGElementTagNameMap} tag
 * @param {Attributes} attributes
 * @param {...Child} children
 */
export function svg(tag, attributes, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * @template {HTMLElement | SVGElement} Filled
 * @param {Filled} element
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
function fill(element, { member, ...attributes }, children) {
  if (typeof member === "number") {
    element.dataset.member = String(member);
    element.style.setProperty("--hue", String(HUES[member % HUES.length]));
  }

  for (const [name, value] of Object.entries(attributes)) {
    if (value === false || value === null || value === undefined) continue;
    const text = value === true ? "" : String(value);
    element.setAttribute(name, name === "title" ? safe(text) : text);
  }

  for (const child of children) {
    if (child) element.append(typeof child === "string" ? safe(child) : child);
  }
  return element;
}

/**
 * Joins the names of classes, and skips those whose condition is false.
 * @param {...(string | false | null | undefined)} names
 */
export function classes(...names) {
  return names.filter(Boolean).join(" ");
}

/**
 * Returns an element of index.html.
 * @param {string} id
 */
export function part(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/**
 * Replaces the content of an element. The focus moves to the new control with the same id.
 * @param {HTMLElement} parent
 * @param {...Child} children
 */
export function replace(parent, ...children) {
  const focused = parent.contains(document.activeElement) ? document.activeElement?.id : null;
  parent.replaceChildren();
  fill(parent, {}, children);
  if (focused) document.getElementById(focused)?.focus();
}

/** @param {number} milliseconds */
export function seconds(milliseconds) {
  return `${(milliseconds / 1000).toFixed(1)} s`;
}
