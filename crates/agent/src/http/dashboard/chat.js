// The chat: totally ordered messages of all members.

import { chip, digits, h, keyed, list, set, setText } from "./draw.js";
import { send } from "./source.js";

/** An input line that sends its text through the agent. `onSend` returns a callback for the result. */
export function composer(path, label, button, onSend) {
  const input = h("input", { type: "text", maxlength: 4000, autocomplete: "off", placeholder: label, "aria-label": label });
  const error = h("p", { class: "error", role: "alert" });
  const attempt = async (text) => {
    try {
      return await send(path, text);
    } catch (reason) {
      setText(error, `“${text}” is not confirmed: ${reason.message}`);
      return null;
    }
  };
  const submit = async (event) => {
    event.preventDefault();
    const text = input.value.trim();
    if (!text) return;
    input.value = "";
    setText(error, "");
    const done = onSend?.(text);
    const number = await attempt(text);
    done?.(number);
  };
  return h("form", { class: "composer", onsubmit: submit }, input, h("button", { type: "submit" }, button), error);
}

function open(root, group, redraw) {
  const waiting = new Set();
  const lines = h("ol", { class: "talk", role: "log", "aria-label": "Messages", tabindex: 0 });
  const form = composer("/api/send", "Message to all members", "Send", (text) => {
    const line = { text, key: crypto.randomUUID?.() ?? String(Math.random()) };
    waiting.add(line);
    redraw();
    return (number) => {
      line.position = number;
      if (number === null) waiting.delete(line);
      redraw();
    };
  });
  root.append(h("section", { class: "card conversation" },
    h("div", { class: "head" }, h("h1", {}, "Chat"), h("span", { class: "note" }, "same order and numbers at every member")), lines, form));
  // On touch screens, the keyboard would cover half of the page.
  if (!matchMedia("(pointer: coarse)").matches) form.querySelector("input").focus({ preventScroll: true });

  return () => {
    const atEnd = lines.scrollHeight - lines.scrollTop - lines.clientHeight < 60;
    // A text is no longer pending once it was delivered here.
    for (const line of waiting) if (group.messages.some((one) => one.position === line.position)) waiting.delete(line);
    const all = [...group.messages.slice(-300), ...waiting];
    keyed(lines, all.length ? all : [{ key: "" }], (one) => one.key ?? one.position, (one) => {
      if (one.key === "") return h("li", { class: "none" }, "No messages yet.");
      if (one.key) return h("li", { class: "own pending" }, h("p", {}, one.text), h("span", { class: "note" }, "sending…"));
      return h("li", { "--hue": group.hue(one.sender), class: one.sender === group.self ? "own" : null },
        chip(group, one.sender), h("p", {}, one.text), h("span", { class: "note" }));
    }, (item, one) => {
      // Skips messages that all members have already delivered.
      if (one.key !== undefined || item.allOf === group.ring) return;
      const missing = group.ring.filter((name) => !one.held.has(name));
      setText(item.lastChild, `${digits(one.position)} ${missing.length ? "✓" : "✓✓"}`);
      set(item.lastChild, { title: missing.length ? `not delivered yet at ${list(missing)}` : "delivered at all members" });
      item.allOf = missing.length ? null : group.ring;
    });
    if (atEnd) lines.scrollTop = lines.scrollHeight;
  };
}

export default { title: "Chat", open };
