// @ts-check
// The typed messages that have no position yet. The browser stores them, so they outlast a reload, and all windows share them.
//
// The agent decides whether a message is repeated (`agent/src/chat.rs`). A page only asks, under the id of the message,
// until it has an answer. So it does no harm if two windows ask for the same one.

import { post } from "./source.js";

/**
 * @typedef {object} Draft
 * @property {string} id
 * @property {string | null} node the agent for which it was typed; a tunnel can lead to another one later
 * @property {number} number the time at which it was typed, which also orders the drafts
 * @property {string} text
 * @property {string} [since] the mark of the agent from before the first attempt
 * @property {string} [position]
 * @property {{ reason: string, may_have_arrived: boolean }} [failure] set if the writer has to decide
 */

const PREFIX = "draft ";
const DRAFTS_MAX = 1024;
const QUEUE_FULL = "not sent: too many messages are waiting for delivery; try again in a moment";
const STORAGE_FULL = "not sent: the browser has no room to store it; discard messages, or clear the site data of this address";
/** A stored draft has this many characters beside its text. It never grows, so a full storage cannot strand it. */
const FIELDS_CHARS = 1024;
const RETRY_MS = 500;
/** A draft with a position stays this long, because the feed can bring its message after the answer. */
const LINGER_MS = 2000;
/** A page that opens gives older drafts back to their writer, because another group may use the address by now. */
const STALE_MS = 10 * 60_000;
const STALE = { reason: "it was typed long before this page was opened", may_have_arrived: false };
const [CONFLICT, SERVER_ERROR] = [409, 500];

/**
 * @param {string} key
 * @returns {Draft | null}
 */
const load = (key) => JSON.parse(localStorage.getItem(key) ?? "null");

/** @param {Draft} draft */
const isWaiting = ({ position, failure }) => !position && !failure;

/**
 * After its first attempt, a draft needs no such limit: its mark names the group.
 * @param {Draft} draft
 */
const isStale = (draft) => isWaiting(draft) && !draft.since && Date.now() - draft.number > STALE_MS;

class Outbox {
  /** @type {Map<string, Draft>} A copy of the stored drafts, by their keys. */
  #drafts = new Map();
  /** @type {string | null} */
  #node = null;
  #isSending = false;
  #onChange = () => {};

  /** @param {() => void} onChange */
  open(onChange) {
    this.#onChange = onChange;
    for (const key of Object.keys(localStorage).filter((key) => key.startsWith(PREFIX))) this.#note(key, load(key));
    for (const draft of [...this.#drafts.values()].filter(isStale)) this.#save({ ...draft, failure: STALE });

    addEventListener("storage", ({ key, newValue }) => {
      if (key?.startsWith(PREFIX)) this.#note(key, JSON.parse(newValue ?? "null"));
    });

    // The agent finishes the message that it has. The others would wait until a window is opened again.
    addEventListener("beforeunload", (event) => {
      if (this.drafts().some((draft) => isWaiting(draft) && !draft.since)) event.preventDefault();
    });
  }

  /**
   * Sends the drafts for the agent of this name.
   * @param {string | null} node
   */
  serve(node) {
    if (node === this.#node) return;

    this.#node = node;
    this.#sendAll();
  }

  /** The drafts for this agent, the oldest first. */
  drafts() {
    const own = [...this.#drafts.values()].filter(({ node }) => node === null || node === this.#node);
    return own.sort((a, b) => a.number - b.number);
  }

  /**
   * Takes all of these texts, or none. Returns the reason in the second case.
   * @param {string[]} texts
   */
  add(texts) {
    const drafts = this.drafts();
    if (drafts.filter(isWaiting).length + texts.length > DRAFTS_MAX) return QUEUE_FULL;

    const first = Math.max(Date.now(), (drafts.at(-1)?.number ?? 0) + 1);
    const added = texts.map((text, at) => ({ id: crypto.randomUUID(), node: this.#node, number: first + at, text }));
    try {
      for (const draft of added) this.#save(draft);
      return "";
    } catch {
      for (const draft of added) this.discard(draft);
      return STORAGE_FULL;
    }
  }

  /** @param {Draft} draft */
  discard({ id }) {
    localStorage.removeItem(PREFIX + id);
    this.#note(PREFIX + id, null);
  }

  /**
   * Sends the text of a failed draft as a new message, unless another window has done so.
   * @param {Draft} draft
   */
  sendAgain(draft) {
    if (!load(PREFIX + draft.id)) return;

    // The new draft may need the room of this one.
    this.discard(draft);
    const refusal = this.add([draft.text]);
    if (refusal) this.#save(draft);
  }

  /** @param {Draft} draft */
  #save(draft) {
    localStorage.setItem(PREFIX + draft.id, JSON.stringify(draft).padEnd(JSON.stringify(draft.text).length + FIELDS_CHARS));
    this.#note(PREFIX + draft.id, draft);
  }

  /**
   * Follows a change of the storage, by this window or another one.
   * @param {string} key
   * @param {Draft | null} draft
   */
  #note(key, draft) {
    if (draft) this.#drafts.set(key, draft);
    else if (!this.#drafts.get(key)?.position) this.#drafts.delete(key);

    if (draft?.position) {
      localStorage.removeItem(key);
      setTimeout(() => {
        this.#drafts.delete(key);
        this.#onChange();
      }, LINGER_MS);
    }

    this.#onChange();
    this.#sendAll();
  }

  #next() {
    return this.#node === null ? undefined : this.drafts().find(isWaiting);
  }

  /** All windows together send one message at a time, which keeps the order and leaves connections free. */
  async #sendAll() {
    if (this.#isSending) return;

    this.#isSending = true;
    while (this.#next()) {
      // An error means that the agent is away or not ready.
      const pause = () => new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      await navigator.locks.request("outbox", () => this.#sendNext()).catch(pause);
    }
    this.#isSending = false;
  }

  async #sendNext() {
    const next = this.#next();
    if (!next) return;

    const key = PREFIX + next.id;
    const since = next.since ?? await mark();
    // The writer or another window may have finished it meanwhile.
    const draft = load(key);
    if (!draft || !isWaiting(draft)) return this.#note(key, draft);

    // The mark is stored first, so that every later attempt counts as a repetition.
    const attempted = { since, ...draft };
    this.#save(attempted);

    const answer = await post("/api/send", { id: draft.id, text: draft.text, since: draft.since, node: draft.node ?? this.#node });
    this.#save({ ...attempted, ...await outcome(answer, draft) });
  }
}

async function mark() {
  const answer = await fetch("/api/mark");
  if (!answer.ok) throw new Error(answer.statusText);
  return answer.text();
}

/**
 * @param {Response} answer
 * @param {Draft} draft as it was before this attempt
 * @returns {Promise<Pick<Draft, "position" | "failure">>}
 */
async function outcome(answer, { since }) {
  if (answer.status >= SERVER_ERROR) throw new Error(answer.statusText);
  if (answer.ok) return { position: (await answer.json()).number };
  if (answer.status === CONFLICT) return { failure: await answer.json() };
  return { failure: { reason: (await answer.text()).trim(), may_have_arrived: Boolean(since) } };
}

export const outbox = new Outbox();
