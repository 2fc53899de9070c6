// The answers of the simulator. crates/sim/src/story/film.rs describes the fields.

export type Topic = "lock" | "gossip" | "order" | "group";

export interface Rule { name: string; statement: string; topic: Topic }
export interface Lesson { name: string; chapter: Topic; title: string; script: string; rule: Rule | null }
export interface Story { name: string; subject: string; script: string }
export interface Catalog { lessons: Lesson[]; stories: Story[]; rules: Rule[] }

export interface Message { sender: number; time: number; text: string }

export interface State {
  process: "running" | "paused" | "stopped";
  started: number;
  is_outside: boolean;
  has_token: boolean;
  holds: string[];
  is_orphaned: boolean;
  waits: boolean;
  lease_until: number | null;
  embargo_until: number;
  clock: number;
  queue: Message[];
  queue_waits_for: string | null;
}

export interface Flight {
  from: number;
  to: number;
  topic: Topic;
  kind: "token" | "data" | "rumor" | "control";
  label: string;
  time: number | null;
  sent: number;
  due: number;
  ends: number;
  loss: { since: number; at: number; is_dropped: boolean } | null;
  name: string;
}

export interface Obstacle { from: number; to: number; since: number; until: number; label: string | null }
export interface Delivery { at: number; member: number; position: number; message: Message }
export interface Harm { topic: Topic; text: string; members: number[]; position: number | null }

export interface Film {
  members: string[];
  topics: Topic[];
  links: [number, number][];
  lock: string;
  circulates: boolean;
  lease: number | null;
  without: Rule | null;
  begin: number;
  end: number;
  frames: { at: number; member: number; state: State }[];
  flights: Flight[];
  obstacles: Obstacle[];
  rumors: { text: string; heard: [number, number][] }[];
  deliveries: Delivery[];
  captions: { at: number; since: number | null; topic: Topic; text: string }[];
  openings: { at: number; place: string }[];
  actions: ({ before: number; after: number } | null)[];
  harm: Harm | null;
  transcript: string;
}

/** A moment at which the page stops, with its sentence. A sentence that stands for several also has a beginning. */
export interface Step { film: Film; at: number; since?: number | null; text: string }

/** A run, and the place in it. Exactly one of lesson, story, seed and script names the run. */
export interface Link {
  lesson?: string;
  story?: string;
  seed?: string;
  script?: string;
  /** The size of a random story, and whether it has faults. */
  nodes?: string;
  trouble?: string;
  /** The rule to leave out, or `none`. A lesson with this or with actions has been taken over by the reader. */
  without?: string;
  /** The lines that the reader has added to the script. */
  actions: string[];
  topic?: string;
  /** The step of a lesson, from 1. */
  step?: string;
  /** The time. A lesson needs it only between two steps. */
  at?: string;
}

/** All that a link leads to. */
export interface Show {
  link: Link;
  lesson: Lesson | null;
  /** Whether the sentences describe each event, instead of following the lesson. */
  isFree: boolean;
  topic: Topic;
  script: string;
  steps: Step[];
}

/** One moment of a film. */
export interface Scene {
  film: Film;
  topic: Topic;
  time: number;
  states: State[];
  flights: Flight[];
  obstacles: Obstacle[];
  /** For each rumor so far, how often each member has heard it. */
  rumors: { text: string; origin: number; counts: number[] }[];
  histories: Delivery[][];
  /** What each member had delivered before its restart. */
  forgotten: Delivery[][];
  harm: Harm | null;
}
