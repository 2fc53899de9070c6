// Combines the updates of all members. This is the only state of the page.

import { list } from "./draw.js";

const MESSAGES_MAX = 10_000;
const RUMORS_MAX = 60;
const GRANTS_MAX = 400;
const NEWS_MAX = 60;
/** With more nodes outside the ring, only those that need attention are drawn. */
const OUTSIDE_MAX = 8;
/** Reports of several members within this time are the same event. */
const MERGE_MS = 3000;
/** The colors of members. The first ones differ the most. */
const HUES = [255, 25, 150, 320, 80, 200, 285, 115, 0, 230, 175, 50];

export class Group {
  /** Whether the agent of this page responds. */
  connected = false;
  /** The time in milliseconds. Simulated members have a clock of their own. */
  now = () => performance.now();
  clock = () => new Date().toLocaleTimeString();
  #hues = new Map();

  constructor() {
    this.clear();
  }

  /** Forgets everything except the colors. */
  clear() {
    /** The member that serves the page. */
    this.self = null;
    /** By name: the last status of each member, and why there is none. */
    this.members = new Map();
    /** The names of the view in ring order, and the number of the view. */
    this.ring = [];
    this.view = null;
    /** The ordered messages, and the index of each position. */
    this.messages = [];
    this.positions = new Map();
    /** The number of messages that were dropped. */
    this.forgotten = 0;
    /** The newest event first. */
    this.rumors = [];
    this.grants = [];
    this.news = [];
  }

  /** Handles an update of a member. */
  take(update) {
    const now = this.now();
    if (update.self) {
      this.self = update.self;
      for (const member of this.members.values()) member.hasReported = false;
      return;
    }
    const member = this.#member(update.node);
    member.unseen = update.unseen ?? null;
    if (update.unseen) {
      this.#endGrants(member, now);
      member.state = null;
    }
    if (update.state) this.#state(member, update.state, now);
    // The first update describes the past, so the delivery times are unknown.
    for (const message of update.delivered ?? []) this.#delivered(member, message, member.hasReported ? now : null);
    member.hasReported = true;
    for (const rumor of update.rumors ?? []) this.#rumor(member, rumor);
    for (const what of update.happened ?? []) this.#happened(member, what);
  }

  #member(name) {
    if (!this.members.has(name)) this.members.set(name, { name, state: null, unseen: null, hasReported: false, hasObserved: false });
    return this.members.get(name);
  }

  #state(member, state, now) {
    const before = member.state;
    member.state = state;
    const advance = state.view !== null && BigInt(state.view) - BigInt(this.view ?? 0);
    if (advance > 0 || (advance < 0 && member.name === this.self)) {
      if (this.view !== null) this.#addNews("view", `View ${state.view}: ${state.members.join(", ")}`);
      // A new group restarts the fencing tokens.
      if (advance < 0) this.grants = [];
      [this.view, this.ring] = [state.view, state.members];
    }
    for (const name of state.members) this.#member(name).hasObserved = false;
    for (const name of state.observers ?? []) this.#member(name).hasObserved = true;
    for (const [name] of state.peers) this.#member(name);
    const held = (state, lock) => state?.locks.find((one) => one.lock === lock)?.fence ?? null;
    for (const { lock, fence } of before?.locks ?? []) {
      if (fence !== null && held(state, lock) !== fence) this.#release(lock, fence, now);
    }
    for (const { lock, fence, together, machine } of state.locks) {
      if (fence === null) continue;
      // Every member reports a hold, which began as the grant of one of them.
      const known = machine && this.#grant(lock, fence);
      if (known) known.node = machine;
      else if (held(before, lock) !== fence) this.#granted({ lock, fence, together, node: machine ?? member.name, since: now, until: null });
    }
  }

  #grant(lock, fence) {
    return this.grants.findLast((grant) => grant.lock === lock && grant.fence === fence);
  }

  /** A grant with a larger fence ends earlier ones, except those that can coexist. */
  #granted(grant) {
    const excluded = (other) => other.lock === grant.lock && !(other.together && grant.together);
    const larger = (other) => excluded(other) && BigInt(other.fence) > BigInt(grant.fence);
    const at = this.grants.findIndex(larger);
    if (at >= 0) {
      grant.since = grant.until = this.grants[at].since;
      this.grants.splice(at, 0, grant);
      return;
    }
    for (const other of this.grants) if (excluded(other)) other.until ??= grant.since;
    this.grants.push(grant);
    if (this.grants.length > GRANTS_MAX) this.grants.shift();
  }

  #release(lock, fence, now) {
    const grant = this.#grant(lock, fence);
    if (grant) grant.until ??= now;
  }

  /** A member has gone silent, so its grants end here as far as this page knows. */
  #endGrants(member, now) {
    for (const { lock, fence, machine } of member.state?.locks ?? []) {
      if (fence !== null && !machine) this.#release(lock, fence, now);
    }
  }

  #delivered(member, message, now) {
    let known = this.positions.get(message.position);
    // The sender may differ: an earlier version names the member that an observer has used.
    if (known && ["time", "sequence", "text"].some((key) => known[key] !== message[key])) {
      // A new group restarts the positions.
      this.positions.clear();
      this.messages = [];
      known = undefined;
    }
    if (!known) {
      known = { ...message, place: BigInt(message.position), held: new Map() };
      this.positions.set(message.position, known);
      const after = this.messages.findLastIndex((other) => other.place < known.place);
      this.messages.splice(after + 1, 0, known);
      if (this.messages.length > MESSAGES_MAX) {
        this.positions.delete(this.messages.shift().position);
        this.forgotten += 1;
      }
    }
    if (!known.held.has(member.name)) known.held.set(member.name, now);
  }

  #rumor(member, { hops, from, topic, ...rumor }) {
    const key = `${rumor.origin} ${rumor.life} ${rumor.sequence}`;
    let known = this.rumors.find((other) => other.key === key);
    if (!known) {
      const text = topic ? `${topic}: ${rumor.text}` : rumor.text;
      known = { ...rumor, text, key, heard: new Map(), from: new Map() };
      this.rumors.unshift(known);
      this.rumors.length = Math.min(this.rumors.length, RUMORS_MAX);
    }
    known.heard.set(member.name, hops);
    if (from) known.from.set(member.name, from);
  }

  #happened({ name }, what) {
    const text = {
      peer: () => this.#peerChanged(name, what),
      quorum: () => (what.regained ? `${name} can reach a majority again` : `${name} cannot reach a majority`),
      lost: () => `${name} lost the lock ${what.lock} (fence ${what.fence})`,
      regenerated: () => `The token of ${what.lock} was lost with its member; ${name} created a new one`,
      loss: () => `Messages after position ${what.after} may be lost`,
      missed: () => `${name} missed the messages ${what.from} to ${what.to}`,
    }[what.event];
    const kind = what.event === "peer" && what.state === "up" || what.regained ? "good" : "bad";
    const line = text?.();
    if (line) this.#addNews(kind, line);
  }

  /** Merges reports of several members about the same event. */
  #peerChanged(witness, { name, state }) {
    const about = `${state} ${name}`;
    const verb = { up: "connected to", down: "lost the connection to", suspect: "got no answer from", left: "saw" }[state];
    const tell = (names) => `${list(names)} ${verb} ${name}${state === "left" ? " leave" : ""}`;
    const known = this.news.find((other) => other.about === about && this.now() - other.since < MERGE_MS);
    if (!known) {
      this.#addNews(state === "up" ? "good" : "bad", tell([witness]));
      Object.assign(this.news[0], { about, since: this.now(), witnesses: [witness] });
    } else if (!known.witnesses.includes(witness)) {
      known.witnesses.push(witness);
      known.text = tell(known.witnesses);
    }
    return null;
  }

  #addNews(kind, text) {
    if (this.news[0]?.text === text) return;
    this.news.unshift({ kind, text, key: (this.news[0]?.key ?? 0) + 1, time: this.clock() });
    this.news.length = Math.min(this.news.length, NEWS_MAX);
  }

  /** All names: the ring first, then the other nodes. */
  names() {
    const missing = this.members.get(this.self)?.state?.missing ?? [];
    // The page knows nothing about an observer once gossip has closed its links to the members.
    const isUnknown = (name) => this.members.get(name).hasObserved && !this.#observes(name) && !missing.includes(name);
    const outside = [...this.members.keys()].filter((name) => !this.ring.includes(name) && !isUnknown(name));
    const isCrowded = this.view !== null && outside.length > OUTSIDE_MAX;
    const shown = isCrowded ? outside.filter((name) => name === this.self || missing.includes(name)) : outside;
    return [...this.ring, ...shown.sort()];
  }

  /** The color of a member, the same in every view. */
  hue(name) {
    if (!this.#hues.has(name)) this.#hues.set(name, HUES[this.#hues.size % HUES.length]);
    return this.#hues.get(name);
  }

  /** The state of a member as the agent of this page sees it, with a word for it. */
  stateOf(name) {
    const own = this.members.get(this.self)?.state;
    const seen = name === this.self ? "up" : own?.peers.find(([peer]) => peer === name)?.[1];
    if (!this.ring.includes(name) && this.#observes(name)) return { state: "outside", word: "observer" };
    if (!this.ring.includes(name)) return { state: seen === "up" ? "outside" : "down", word: "not in the group" };
    const words = { up: "online", suspect: "not responding", down: "offline", left: "has left" };
    return { state: seen ?? "down", word: words[seen ?? "down"] };
  }

  #observes(name) {
    return [...this.members.values()].some(({ state }) => state?.observers?.includes(name));
  }

  /** The locks, each with the place of its token, its holder and the waiting members in order. */
  locks() {
    const locks = new Map();
    for (const { name, state } of this.members.values()) {
      for (const seen of state?.locks ?? []) {
        const lock = locks.get(seen.lock) ?? { name: seen.lock, at: null, holder: null, fence: null, order: [], waiting: new Map(), leaseUntil: null };
        locks.set(seen.lock, lock);
        // A disconnected member keeps reporting its old state.
        const counts = state.view === this.view;
        if (seen.token && counts) {
          // Clients of the member with the token get the lock first, unless one of them has just held it.
          lock.order = seen.fence === null && seen.waiting > 0 ? [name, ...seen.wanted_by] : seen.wanted_by;
          [lock.at, lock.leaseUntil] = [name, seen.lease_until ?? null];
        }
        if (seen.fence !== null && (counts || lock.holder === null)) [lock.holder, lock.fence] = [seen.machine ?? name, seen.fence];
        if (seen.waiting > 0) lock.waiting.set(name, seen.waiting);
      }
    }
    for (const lock of locks.values()) {
      // While a token travels, it is drawn at its last place.
      const seenAt = lock.holder ?? this.grants.findLast((grant) => grant.lock === lock.name)?.node;
      lock.at ??= this.names().includes(seenAt) ? seenAt : null;
      // A member that the group has removed cannot be next.
      const last = (name) => lock.order.length + (this.ring.includes(name) ? 0 : 1);
      const place = (name) => (lock.order.includes(name) ? lock.order.indexOf(name) : last(name));
      lock.queue = [...lock.waiting.keys()].sort((a, b) => place(a) - place(b));
    }
    return [...locks.values()].sort((a, b) => a.name.localeCompare(b.name));
  }

  /** The default selection: the lock that was used last. */
  mainLock() {
    const locks = this.locks();
    const last = this.grants.at(-1)?.lock;
    return locks.find((lock) => lock.holder)?.name ?? locks.find((lock) => lock.name === last)?.name ?? locks[0]?.name;
  }

  /** Summarizes the state of the group. */
  health() {
    const own = this.members.get(this.self)?.state;
    if (!this.connected) return { state: "bad", text: "No connection to the agent" };
    if (!own) return { state: "wait", text: "Connecting to the agent…" };
    if (own.view === null) {
      const absent = own.waiting_for.join(", ");
      return { state: "wait", text: absent ? `Waiting for ${absent}` : "Not in a group at the moment" };
    }
    if (!own.quorum) return { state: "bad", text: "No majority: locks and messages are waiting" };
    const silent = this.ring.filter((name) => this.stateOf(name).state !== "up");
    if (silent.length > 0) return { state: "wait", text: `Not responding: ${silent.join(", ")}` };
    const count = this.ring.length;
    const text = count === 1 ? "The only member is online" : `All ${count} members are online`;
    const gone = (own.missing ?? []).filter((name) => !this.ring.includes(name));
    return gone.length > 0 ? { state: "wait", text: `${text}; gone: ${gone.join(", ")}` } : { state: "good", text };
  }
}
