// The state of the page: the picture from the agent, and the updates of the members for the drawings.

import { hueOf, updateHues } from "./colors.js";
import { shorten } from "./draw.js";
import { Facts } from "./facts.js";
import { Presence } from "./presence.js";

const MESSAGES_MAX = 10_000;
const RUMORS_MAX = 60;
/** With more nodes outside the ring, only those that need attention are drawn. */
const OUTSIDE_MAX = 8;
const BY_NAME = new Intl.Collator("en", { numeric: true });

export class Group {
  facts = new Facts();
  presence = new Presence();
  #machines = new Map();
  /** The time in milliseconds. */
  now = () => performance.now();

  constructor() {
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
  }

  /** Handles an update of a member. */
  take(update) {
    const now = this.now();
    if (update.self) {
      this.self = update.self;
      this.facts.isClassic = Boolean(update.classic);
      for (const member of this.members.values()) member.hasReported = false;
      return;
    }
    const member = this.#member(update.node);
    member.unseen = update.unseen ?? null;
    if (update.unseen) member.state = null;
    if (update.state) this.#state(member, update.state);
    // The first update describes the past, so the delivery times are unknown.
    for (const message of update.delivered ?? []) this.#delivered(member, message, member.hasReported ? now : null);
    member.hasReported = true;
    for (const rumor of update.rumors ?? []) this.#rumor(member, rumor);
  }

  #member(name) {
    if (!this.members.has(name)) this.members.set(name, { name, state: null, unseen: null, hasReported: false });
    return this.members.get(name);
  }

  #state(member, state) {
    member.state = state;
    if (member.name === this.self) this.presence.notePositions(this.self, state);
    const advance = state.view !== null && BigInt(state.view) - BigInt(this.view ?? 0);
    if (advance > 0 || (advance < 0 && member.name === this.self)) [this.view, this.ring] = [state.view, state.members];
  }

  /** Handles an update of the picture. */
  show(update) {
    this.facts.take(update);
    if (!update.parts.machines) return;

    this.#machines = new Map(update.parts.machines.list.map((machine) => [machine.name, machine]));
    updateHues(this.#machines);
    this.presence.update(this.#machines, this.messages, update.time_ms);
  }

  #delivered(member, message, now) {
    let known = this.positions.get(message.position);
    const differs = known && (known.time !== message.time || known.sequence !== message.sequence || known.text !== message.text);
    const goesBack = member.name === this.self && BigInt(message.position) < (this.messages.find(({ held }) => held.has(this.self))?.place ?? 0n);
    if (differs || goesBack) {
      // A new group restarts the positions.
      this.positions.clear();
      this.messages = [];
      this.presence.notices = [];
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

  /** The names in the drawings, sorted so that each keeps its place. A fleet shows its members and the users of a lock. */
  names(lock = null) {
    const all = [...this.#machines.values()];
    const members = all.filter(({ role }) => role === "member");
    const others = all.filter(({ role }) => role !== "member");
    const users = [...lock?.holders ?? [], ...lock?.waiters ?? []].slice(0, OUTSIDE_MAX);
    const shown = others.length <= OUTSIDE_MAX ? others : others.slice(0, OUTSIDE_MAX / 2).filter(({ level }) => level === "bad");
    return [...new Set([...members, ...shown, ...users].map(({ name }) => name))].sort(BY_NAME.compare);
  }

  /** The short name of a machine. The agent has none for a machine that has been gone for long. */
  label(name) {
    return this.#machines.get(name)?.label ?? shorten(name.length > 16 ? name.replace(/\.\D.*/s, "") : name);
  }

  /** @returns {import("./picture.d.ts").MemberState | null | undefined} */
  ownState() {
    return this.members.get(this.self)?.state;
  }

  /** The chapter of the tour, if the agent of this page is in one. */
  story() {
    return this.ownState()?.story;
  }

  hue(name) {
    return hueOf(name, this.#machines);
  }

  /** Whether a machine is drawn as present. */
  isOnline(name) {
    return this.#machines.get(name)?.level === "good";
  }

  locks() {
    return this.facts.parts.locks?.list ?? [];
  }

  /** The default selection: a lock that is in use, or else the one that was used last. */
  mainLock() {
    const locks = this.locks();
    const granted = (lock) => lock.grants.at(-1)?.since_ms ?? 0;
    return locks.find((lock) => lock.waiting) ?? locks.find((lock) => lock.holders.length) ?? locks.toSorted((a, b) => granted(b) - granted(a))[0];
  }
}
