// @ts-check
// Shares the feeds of an agent among all of its windows, because a browser opens only six connections to one address.
//
// The window that holds a lock reads the feeds, and passes their updates on. A window that becomes visible takes the lock
// away, because it needs feeds that begin with the whole state. Hidden windows take no part, and cost the agent nothing.

/**
 * @typedef {object} News an update of a feed, or its failure
 * @property {string} path
 * @property {string} [update]
 * @property {string} [refusal] the reason for the failure, if the agent has given one
 */

const NAME = "feeds";
const RETRY_MS = 2000;

/**
 * Reads a feed until the signal ends that, and reconnects after a failure.
 * @param {string} path
 * @param {AbortSignal} ended
 * @param {(news: News) => void} report
 */
function read(path, ended, report) {
  if (ended.aborted) return;

  const feed = new EventSource(path);
  const close = () => feed.close();
  ended.addEventListener("abort", close);

  feed.onmessage = ({ data }) => report({ path, update: data });
  feed.onerror = async () => {
    if (feed.readyState !== EventSource.CLOSED) return report({ path });

    // The browser does not reconnect after an answer that is not a feed, and does not reveal that answer.
    ended.removeEventListener("abort", close);
    const refusal = await refusalAt(path, ended).catch(() => "");
    if (!ended.aborted) report({ path, refusal });
    setTimeout(() => read(path, ended, report), RETRY_MS);
  };
}

/**
 * @param {string} path
 * @param {AbortSignal} signal
 */
async function refusalAt(path, signal) {
  const answer = await fetch(path, { signal });
  if (!answer.ok) return (await answer.text()).trim();

  await answer.body?.cancel();
  return "";
}

/**
 * Follows these feeds while the page is visible.
 * @param {string[]} paths
 * @param {(news: News) => void} onNews
 */
export function follow(paths, onNews) {
  const channel = new BroadcastChannel(NAME);
  /** Each reader has a larger turn than the previous one, whose last updates may still be on their way. */
  let latestTurn = 0;
  let visible = new AbortController();

  /** @param {News & { turn: number }} news */
  function receive(news) {
    latestTurn = Math.max(latestTurn, news.turn);
    if (news.turn === latestTurn && !document.hidden) onNews(news);
  }

  /** @param {AbortSignal} ended */
  async function readForAll(ended) {
    if (ended.aborted) return;

    const turn = Math.max(Date.now(), latestTurn + 1);
    for (const path of paths) {
      read(path, ended, (news) => {
        channel.postMessage({ ...news, turn });
        receive({ ...news, turn });
      });
    }
    await new Promise((resolve) => ended.addEventListener("abort", resolve));
  }

  /** @param {AbortSignal} hidden */
  async function takeTurns(hidden) {
    for (let steal = true; !hidden.aborted; steal = false) {
      const stolen = new AbortController();
      const ended = AbortSignal.any([hidden, stolen.signal]);

      await navigator.locks.request(NAME, steal ? { steal } : { signal: hidden }, () => readForAll(ended)).catch((error) => {
        if (error.name !== "AbortError") throw error;
      });
      stolen.abort();
    }
  }

  function onVisibility() {
    visible.abort();
    visible = new AbortController();
    if (!document.hidden) takeTurns(visible.signal);
  }

  channel.onmessage = ({ data }) => receive(data);
  document.addEventListener("visibilitychange", onVisibility);
  onVisibility();
}
