// The source of all data: the agent that serves the page. The playground replaces this file.

/** Additional views. */
export const views = {};

/** The address of the metrics. */
export const metrics = "/metrics";

/** Sends a text through the agent and returns its position. */
export async function send(path, text) {
  const answer = await fetch(path, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ text }) });
  if (!answer.ok) throw new Error((await answer.text()).trim());
  return (await answer.json()).number;
}

/** Receives updates while the page is visible. A hidden page costs the agent nothing. */
export function begin({ group, redraw }) {
  let feed = null;
  function watch() {
    if (document.hidden) {
      feed?.close();
      feed = null;
      return;
    }
    if (feed) return;
    feed = new EventSource("/api/group");
    feed.onmessage = (event) => {
      group.connected = true;
      group.take(JSON.parse(event.data));
      redraw();
    };
    feed.onerror = () => {
      group.connected = false;
      redraw();
      // The browser does not reconnect after an answer that is not a feed.
      if (feed?.readyState === EventSource.CLOSED) {
        feed = null;
        setTimeout(watch, 2000);
      }
    };
  }
  document.addEventListener("visibilitychange", watch);
  watch();
}
