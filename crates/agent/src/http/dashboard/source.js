// @ts-check
// The source of all data: the agent that serves the page.

import { watchdog } from "./facts.js";
import { follow } from "./feeds.js";

/** @import { Group } from "./group.js" */

const MEMBERS = "/api/group";
const PICTURE = "/api/picture";

/** The cause and the remedy if a request gets no answer. Browsers only say that it has failed. */
export const noConnection = (server = "the agent") => `No connection to ${server}. Check that it runs, and any tunnel to it.`;

/**
 * Sends a value to the agent.
 * @param {string} path
 * @param {unknown} value
 */
export const post = (path, value) => fetch(path, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(value) });

/**
 * Publishes a text. All windows together have one such request at a time, which keeps the order and leaves connections free.
 * @param {string} text
 * @returns {Promise<string>} the reason if the agent has not confirmed it
 */
export async function publish(text) {
  return await navigator.locks.request("publish", async () => {
    try {
      const answer = await post("/api/publish", { text });
      return answer.ok ? "" : (await answer.text()).trim();
    } catch {
      return noConnection();
    }
  });
}

/**
 * Keeps the group current while the page is visible.
 * @param {Group} group
 * @param {() => void} onChange
 */
export function begin(group, onChange) {
  const expectUpdate = watchdog(group.facts, onChange);

  follow([MEMBERS, PICTURE], ({ path, update, refusal }) => {
    if (path === MEMBERS && update) {
      const changes = JSON.parse(update);
      group.take(changes);
      if (changes.node === group.self) group.presence.noteLosses(changes.happened ?? []);
    } else if (path === PICTURE && update) {
      group.show(JSON.parse(update));
      expectUpdate();
    } else if (path === PICTURE) {
      group.facts.isSilent = true;
      group.facts.refusal = refusal ?? "";
    }
    onChange();
  });

  document.addEventListener("visibilitychange", () => {
    // The facts from before the page was hidden are old.
    group.facts.freshness = {};
    expectUpdate();
    onChange();
  });
  expectUpdate();
}
