// The picture of the group as the agent sends it. `crates/agent/src/picture` defines each part.
// Fields that end in `_ms` are milliseconds, since 1970 if they are points in time.

export type Level = "plain" | "good" | "wait" | "bad";

export interface Finding { subject: string; level: Level; text: string }

/** One line for the equal findings at these indexes. */
export interface FindingLine { subject: string; observation: string; findings: number[] }

export interface Health {
  node: string;
  summary: string;
  title: string;
  level: Level;
  tolerance: { text: string; has_spare: boolean } | null;
  findings: Finding[];
  lines: FindingLine[];
  /** The index of the finding that says why the agent has no majority. */
  urgent: number | null;
  answers: Record<string, { version: string; took_us: number | null }>;
  age_ms: number;
  outdated: boolean;
}

export interface Machine {
  name: string;
  label: string;
  color: number;
  role: "member" | "observer" | "not in the group";
  witness?: true;
  state: "online" | "not responding" | "has left" | "offline";
  standing: "online" | "silent" | "outside" | "offline" | "left";
  is_member: boolean;
  level: Level;
  address: string;
  zone?: string;
  remark?: string;
}

export interface Holder { name: string; fence: string; since_ms: number | null; remarks: string[] }

export interface Grant { name: string; fence: string; slot: number | null; since_ms: number; until_ms: number | null }

export interface Lock {
  name: string;
  state: "blocked" | "held" | "wanted" | "unknown" | "free";
  level: Level;
  mode: string;
  at: string | null;
  holders: Holder[];
  grants: Grant[];
  waiters: { name: string; count: number }[];
  waiting: number;
  obstacle: string;
  sentence: string;
}

/** A run, or consecutive times of a schedule that had none. */
export interface HistoryLine {
  called: string | null;
  machine: string | null;
  took: string | null;
  result: string;
  purpose: string;
  level: Level;
}

export type Due =
  | { kind: "unknown" }
  | { kind: "words"; words: string }
  | { kind: "countdown"; time_ms: number }
  | { kind: "since"; words: string; time_ms: number };

export interface Job {
  name: string;
  lock: string;
  state: string;
  level: Level;
  schedule: string | null;
  last: { called_ms: number; machine: string; took: string | null; result: string } | null;
  due: Due;
  history: HistoryLine[];
  output: { called: string; machine: string; text: string } | null;
  output_elsewhere: string | null;
  findings: Finding[];
  lines: FindingLine[];
}

export interface TopicLine { topic: string; origin: string; time_ms: number; text: string }

export interface Subscriber {
  name: string;
  reads: string;
  state: string;
  level: Level;
  lag: number;
  at_least: boolean;
  since_ms: number | null;
  stopped_ms: number | null;
}

export interface Messages {
  position: string;
  topics: TopicLine[];
  more_topics: boolean;
  values: TopicLine[];
  more_values: boolean;
  subscribers: Subscriber[];
}

export interface GroupEvent { number: number; time_ms: number; level: Level; text: string }

export interface Parts {
  health?: Health;
  machines?: { view: string | null; summary: string; list: Machine[] };
  locks?: { list: Lock[]; total: number; notes: string[]; watched_ms: number | null };
  jobs?: { list: Job[]; total: number };
  messages?: Messages;
  events?: GroupEvent[];
}

export type Freshness = { [name in keyof Parts]?: { read_ms: number | null; doubt: string | null } };

/** Has only the parts that have changed. */
export interface Update { time_ms: number; freshness: Freshness; parts: Parts }

// The updates of members, as `update.rs` defines them, and what the page adds to them.

export interface Waiting { time: string; sender: string; sequence: string; text: string }

export interface Message extends Waiting {
  position: string;
  arrived_ms?: number | null;
  place: bigint;
  /** The members that have delivered it, and when the page learned that, unless it was before the page opened. */
  held: Map<string, number | null>;
}

export interface MemberState {
  view: string | null;
  members: string[];
  quorum: boolean;
  waiting_for: string[];
  missing: string[];
  order: { position: string; stable: string; clocks: [string, string][]; queue: Waiting[]; waits_for: string[] } | null;
  story?: Story;
}

/** A line of the chat about machines that came or went after a position. */
export interface Notice { number: number; names: string[]; verb: string; after: bigint; time: number }

export interface SpreadNode { name: string; column: number; row: number; neighbors: string[]; hops: number; from: string | null }

export interface Story {
  number: number;
  of: number;
  title: string;
  text: string;
  page: string;
  killed: string[];
  isolated: string[];
  seen: string[];
  next: string | null;
  spread: { text: string; nodes: SpreadNode[] } | null;
  earlier: Story[];
}

/** A page draws itself into `root`, and returns the function that updates it. */
export interface View {
  title: string;
  open(root: HTMLElement, group: import("./group.js").Group, redraw: () => void): () => void;
}
