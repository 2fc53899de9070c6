// The source of all data: the agent that serves the page.

import { watchdog } from "./facts.js";

/** Sends a value to the agent. */
export const post = (path, value) => fetch(path, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(value) });

/** Sends a text through the agent and returns its position. */
export async function send(path, text) {
  const answer = await post(path, { text });
  if (!answer.ok) throw new Error((await answer.text()).trim());
  return (await answer.json()).number;
}

/** Receives updates while the page is visible. A hidden page costs the agent nothing. */
export function begin({ group, redraw }) {
  const expectUpdate = watchdog(group.facts, redraw);
  follow("/api/group", (update) => group.take(update), () => {});
  follow("/api/picture", (update) => {
    group.show(update);
    expectUpdate();
  }, async (isRefused) => {
    group.facts.isSilent = true;
    redraw();
    const answer = isRefused && await fetch("/api/picture").catch(() => null);
    if (answer?.ok) answer.body.cancel();
    group.facts.refusal = answer && !answer.ok ? (await answer.text()).trim() : "";
    redraw();
  });
  document.addEventListener("visibilitychange", () => {
    // The facts from before the page was hidden are old.
    group.facts.freshness = {};
    expectUpdate();
    redraw();
  });
  expectUpdate();

  function follow(path, onUpdate, onError) {
    let feed = null;
    function watch() {
      if (document.hidden) {
        feed?.close();
        feed = null;
        return;
      }
      if (feed) return;
      feed = new EventSource(path);
      feed.onmessage = (event) => {
        onUpdate(JSON.parse(event.data));
        redraw();
      };
      feed.onerror = () => {
        // The browser does not reconnect after an answer that is not a feed.
        const isRefused = feed?.readyState === EventSource.CLOSED;
        onError(isRefused);
        if (isRefused) {
          feed = null;
          setTimeout(watch, 2000);
        }
      };
    }
    document.addEventListener("visibilitychange", watch);
    watch();
  }
}
