// @ts-check
// An input line that sends its text through the agent.

import { h, setText } from "./draw.js";
import { send } from "./source.js";

/**
 * @param {string} path
 * @param {string} label
 * @param {string} button
 * @param {(text: string) => (position: string | null) => void} [onSend] returns a callback for the result
 * @returns {HTMLFormElement}
 */
export function composer(path, label, button, onSend) {
  const input = h("input", { type: "text", maxlength: 4000, autocomplete: "off", placeholder: label, "aria-label": label });
  const error = h("p", { class: "error", role: "alert" });

  /** @param {SubmitEvent} event */
  async function onsubmit(event) {
    event.preventDefault();
    const text = input.value.trim();
    if (!text) return;

    input.value = "";
    input.focus();
    setText(error, "");

    const done = onSend?.(text);
    const position = await send(path, text).catch((reason) => {
      setText(error, `“${text}” is not confirmed: ${reason.message}`);
      input.value ||= text;
      return null;
    });
    done?.(position);
  }
  return h("form", { class: "composer", onsubmit }, input, h("button", { type: "submit" }, button), error);
}
