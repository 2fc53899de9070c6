// @ts-check
// An input line that sends its text through the agent. It has the rules of `roundelay chat`.

import { h, setText } from "./draw.js";
import { publish } from "./source.js";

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
 * @param {(texts: string[]) => string} [accept] takes the texts, or says why it has no room; by default, they are published
 * @param {string} [legend] further sentences for /help
 * @returns {HTMLFormElement}
 */
export function composer(command, label, button, accept, legend = "") {
  const input = h("input", { type: "text", autocomplete: "off", placeholder: label, "aria-label": label, onpaste });
  const help = h("p", { class: "help note", role: "status" });
  const error = h("p", { class: "error text", role: "alert" });

  /**
   * Until the texts are confirmed, the browser asks before it closes the page.
   * @param {string[]} texts
   */
  function publishAll(texts) {
    const warn = (/** @type {Event} */ event) => event.preventDefault();
    addEventListener("beforeunload", warn);

    const published = texts.map(async (text) => {
      const reason = await publish(text);
      if (!reason) return;

      setText(error, `${error.textContent}\n“${text}” is not confirmed: ${reason}`.trimStart());
      input.value ||= text.trimStart().startsWith("/") ? `/send ${text}` : text;
    });
    Promise.all(published).then(() => removeEventListener("beforeunload", warn));
    return "";
  }

  /**
   * Sends all of these texts, or says why none is sent.
   * @param {string[]} texts
   */
  function submit(texts) {
    const reason = refusal(texts, command) || (accept ?? publishAll)(texts);
    setText(error, reason);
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
