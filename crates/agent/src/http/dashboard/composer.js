// @ts-check
// An input line that sends its text through the agent. It has the rules of `roundelay chat`.

import { h, setText } from "./draw.js";
import { send } from "./source.js";

const TEXT_BYTES_MAX = 16 << 10;
const LINES_MAX = 1024;
const HELP = "/send TEXT sends a TEXT that begins with a slash. Pasted lines become one message each.";

/**
 * Says why none of these texts is sent, if that is so.
 * @param {string[]} texts
 * @param {string} command
 */
function refusal(texts, command) {
  const usage = command === "publish" ? "roundelay publish TOPIC" : "roundelay send";

  if (texts.some((text) => new TextEncoder().encode(text).length > TEXT_BYTES_MAX)) {
    return `not sent: a line can have at most ${TEXT_BYTES_MAX >> 10} KiB; ${usage} takes longer ones`;
  }
  return texts.length > LINES_MAX ? `not sent: too many lines at once; pipe them into ${usage}` : "";
}

/** @param {string} word */
function unknownCommand(word) {
  if (word === "/send") return "/send needs a text: /send TEXT";
  if (word === "/help") return "/help takes no arguments";
  return `unknown command “${word}”; put /send before it to send it, or type /help`;
}

/**
 * @param {"send" | "publish"} command
 * @param {string} label
 * @param {string} button
 * @param {(text: string) => (position: string | null) => void} [onSend] returns a callback for the result
 * @param {string} [legend] further sentences for /help
 * @returns {HTMLFormElement}
 */
export function composer(command, label, button, onSend, legend = "") {
  const input = h("input", { type: "text", autocomplete: "off", placeholder: label, "aria-label": label, onpaste });
  const help = h("p", { class: "help note", role: "status" });
  const error = h("p", { class: "error text", role: "alert" });
  /** Texts are sent one at a time to keep their order. */
  let sending = Promise.resolve();

  /**
   * While the text waits for its turn, the browser asks before it closes the page.
   * @param {string} text
   */
  function enqueue(text) {
    const done = onSend?.(text);
    const warn = (/** @type {Event} */ event) => event.preventDefault();
    addEventListener("beforeunload", warn);

    sending = sending.then(async () => {
      removeEventListener("beforeunload", warn);
      const position = await send(`/api/${command}`, text).catch((reason) => {
        setText(error, `${error.textContent}\n“${text}” is not confirmed: ${reason.message}`.trimStart());
        input.value ||= text.trimStart().startsWith("/") ? `/send ${text}` : text;
        return null;
      });
      done?.(position);
    });
  }

  /**
   * Sends all of these texts, or says why none is sent.
   * @param {string[]} texts
   */
  function submit(texts) {
    const reason = refusal(texts, command);
    setText(error, reason);
    if (!reason) texts.forEach(enqueue);
    return !reason;
  }

  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    input.focus();
    /** @type {string} */
    const line = input.value;
    const [word] = line.trim().split(/\s/, 1);
    const rest = line.trim().slice(word.length).trimStart();
    if (!word) return;

    const isHelp = line.trim() === "/help";
    setText(help, isHelp ? `${HELP} ${legend}` : "");
    setText(error, "");

    // A text that is refused stays in the input.
    const isQuoted = word === "/send" && rest !== "";
    if (word.startsWith("/") && !isQuoted && !isHelp) setText(error, unknownCommand(word));
    else if (isHelp || submit([isQuoted ? rest : line])) input.value = "";
  }

  /**
   * The input would join several lines. None of them is a command.
   * @param {ClipboardEvent} event
   */
  function onpaste(event) {
    const lines = (event.clipboardData?.getData("text/plain") ?? "").split(/[\r\n]/).filter((line) => line.trim());
    if (lines.length < 2) return;

    event.preventDefault();
    if (confirm(`Send ${lines.length} lines as ${lines.length} messages?`)) submit(lines);
  }

  return h("form", { class: "composer", onsubmit }, input, h("button", { type: "submit" }, button), help, error);
}
