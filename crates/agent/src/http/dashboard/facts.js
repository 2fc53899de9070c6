// @ts-check
// Keeps the picture that the agent sends, and knows when the agent has fallen silent.

/** @import { Freshness, Parts, Update } from "./picture.d.ts" */

/** The agent sends an update twice a second. */
const SILENCE_MS = 2200;
/** Updates arrive with delays that differ by up to this much. Following them would make drawings jump. */
const JITTER_MS = 300;

export class Facts {
  /** @type {Parts} */
  parts = {};
  /** @type {Freshness} */
  freshness = {};
  /** The time of the last update by the clock of the agent, or 0 before the first one. */
  time = 0;
  /** Whether the agent has stopped sending updates. */
  isSilent = false;
  /** The reason that the agent has given for sending none. */
  refusal = "";
  /** Whether a peer of `roundelay multicast` serves the page. */
  isClassic = false;

  /** The words for the program that serves the page, and for a member of its group. */
  get server() {
    return this.isClassic ? "peer" : "agent";
  }

  get member() {
    return this.isClassic ? "peer" : "member";
  }

  /** The clock of the agent minus that of the page. */
  #offset = 0;

  /** The present by the clock of the agent. It stands still while the agent is silent. */
  now = () => (this.isSilent ? this.time : performance.now() + this.#offset);

  /** Formats a point in time. */
  clock = (/** @type {number} */ time) => {
    const date = new Date(time);
    const isToday = date.toDateString() === new Date().toDateString();
    return isToday ? date.toLocaleTimeString() : date.toLocaleString([], { dateStyle: "medium", timeStyle: "short" });
  };

  /** @param {Update} update */
  take({ time_ms: time, freshness, parts }) {
    // A restarted agent may be unable to read a part that the page still has.
    const kept = Object.entries(this.parts).filter(([name]) => freshness[/** @type {keyof Parts} */ (name)]?.read_ms != null);
    this.parts = { ...Object.fromEntries(kept), ...parts };
    this.freshness = freshness;
    this.time = time;
    this.isSilent = false;
    this.refusal = "";
    if (Math.abs(this.now() - time) > JITTER_MS) this.#offset = time - performance.now();
  }

  /**
   * Whether a part is missing, or may be wrong.
   * @param {keyof Parts} name
   */
  isInDoubt(name) {
    return this.isSilent || !this.freshness[name] || Boolean(this.freshness[name].doubt);
  }

  /**
   * The one sentence for a page with these parts if any may be wrong. It repeats nothing that the summary says.
   * @param {(keyof Parts)[]} names
   * @param {boolean} lacksMajority
   */
  doubt(names, lacksMajority) {
    const fresh = names.map((name) => this.freshness[name]).find((one) => one?.doubt);
    if (!fresh?.doubt || this.isSilent) return "";
    if (lacksMajority && !this.isInDoubt("health")) return "The gray cards may be out of date.";

    const reason = fresh.doubt.replaceAll("`", "");
    return fresh.read_ms ? `The gray cards may be out of date: ${reason}. Read at ${this.clock(fresh.read_ms)}.` : `Unknown: ${reason}.`;
  }

  /** The state of the group in one line, with its color. */
  summary() {
    const health = this.parts.health;

    if (this.isSilent && this.refusal) return { level: "bad", text: this.refusal };
    if (this.isSilent) {
      const since = this.time ? ` since ${this.clock(this.time)}` : "";
      return { level: "bad", text: `No answer from ${health?.node ?? "the agent"}${since}` };
    }
    if (!health || this.isInDoubt("health")) return { level: "plain", text: `Asking the ${this.server}…` };
    return { level: health.level, text: health.summary };
  }
}

/**
 * Notes the silence of the agent unless the returned function is called in time, again and again.
 * @param {Facts} facts
 * @param {() => void} redraw
 */
export function watchdog(facts, redraw) {
  let timer = 0;

  return () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      facts.isSilent = !document.hidden;
      redraw();
    }, SILENCE_MS);
  };
}
