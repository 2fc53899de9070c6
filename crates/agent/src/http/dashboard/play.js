// The playground with simulated members. The page receives a whole run at once, so time can pause and go back. Each
// intervention adds a line to the script and repeats the run. The script is part of the page's address.

import { animates, chip, digits, h, keyed, set, setText } from "./draw.js";
import { Simulation } from "./simulation.js";

const SPEEDS = [0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2, 5, 10];
/** The duration of a story on the page, in milliseconds. */
const STORY_MS = 15_000;
/** How long a member is paused or disconnected, in seconds. */
const FAULT_SECONDS = 5;
/** Random seeds are below this number. */
const SEEDS = 1_000_000;
/** How long a run continues after an intervention, in milliseconds. */
const RUN_ON_MS = 10_000;

const button = (text, label, onclick) => h("button", { type: "button", "aria-label": label, title: label, onclick }, text);

let player;

/** Messages typed on the page are sent by the member that the page shows. */
export async function send(path, text) {
  const verb = path.endsWith("/send") ? "send" : "publish";
  await player.add(`${player.group.self}: ${verb} ${text.replace(/\s+/g, " ")}`);
  return null;
}

/** Simulated members have no metrics. */
export const metrics = null;

export const views = { script: { title: "Script", open: (...given) => player.openScript(...given) } };
export const without = ["jobs", "messages"];

export async function begin(given) {
  player = new Player(given);
  await player.begin();
}

const seconds = (ms) => `${(ms / 1000).toFixed(2)} s`;
/** Converts a script time to milliseconds. */
const parse = (text) => parseInt(text, 10) * (text.endsWith("ms") ? 1 : 1000);
/** Finds the seed in the first line of a random story. */
const seedOf = (script) => /^# Seed (\d+)/.exec(script)?.[1] ?? "";
const timeOf = (line) => (line.startsWith("at ") ? parse(line.split(" ")[1]) : null);

class Player {
  script = "";
  run = null;
  /** The transcript, one line per event. */
  lines = [];
  at = 0;
  next = 0;
  playing = false;
  error = "";
  chosen = null;
  /** An edited script that has not run yet. */
  draft = null;
  simulation = new Simulation();

  constructor({ group, main, redraw, open }) {
    Object.assign(this, { group, main, redraw, open });
    group.now = () => this.at;
    group.facts.clock = seconds;
  }

  async begin() {
    this.catalog = await (await fetch("/api/stories")).json();
    this.build();
    this.buildTransport();
    const asked = new URLSearchParams(location.search);
    const script = asked.get("script") ?? this.catalog.first;
    await (asked.has("at") ? this.runScript(script, Number(asked.get("at"))) : this.beginStory(script));
    if (!this.run) {
      const error = this.error;
      await this.runScript(this.catalog.first);
      [this.error, this.draft] = [error, script];
    }
    let last = performance.now();
    const tick = (now) => {
      if (this.playing && this.run) {
        this.seek(this.at + (now - last) * Number(this.speed.value));
        if (this.at >= this.run.until) this.playing = false;
      }
      last = now;
      this.update();
      requestAnimationFrame(tick);
    };
    requestAnimationFrame(tick);
  }

  /** Runs a script and moves to a time, by default to the beginning. */
  async runScript(script, at = null) {
    const answer = await fetch("/api/run", { method: "POST", headers: { "content-type": "text/plain" }, body: script });
    if (!answer.ok) {
      this.error = (await answer.text()).trim();
      return;
    }
    [this.error, this.script, this.draft, this.run] = ["", script, null, await answer.json()];
    this.seed.value = seedOf(script);
    this.story.value = script;
    if (this.story.selectedIndex < 0) this.story.value = "";
    this.lines = this.run.transcript.split("\n").filter(Boolean).map((text) => ({ at: parseFloat(text) * 1000, text }));
    this.at = Infinity;
    this.seek(at ?? this.run.begin);
    this.remember();
  }

  /** Plays another story from the beginning at a suitable speed. */
  async beginStory(script) {
    await this.runScript(script);
    if (this.error) return;
    const known = this.catalog.stories.find((one) => one.script === script);
    const needed = this.catalog.rules.filter((rule) => known?.rules.includes(rule.name));
    this.fitting.replaceChildren(...needed.map((rule) => h("option", { value: rule.name }, rule.text)));
    set(this.fitting, { hidden: needed.length ? null : "" });
    const { begin, until } = this.run;
    this.speed.value = String(SPEEDS.findLast((speed) => speed <= 1 && (until - begin) / speed >= STORY_MS) ?? SPEEDS[0]);
    this.playing = animates();
  }

  /** Plays the random story of a seed. */
  async drawStory(seed) {
    if (!Number.isSafeInteger(seed) || seed < 0) {
      this.error = "A seed must be a whole number";
      return;
    }
    const request = { seed, nodes: this.run.nodes.length, trouble: true };
    const answer = await fetch("/api/draw", { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(request) });
    await this.beginStory(await answer.text());
  }

  /** Stores the run in the address of the page. */
  remember() {
    const asked = new URLSearchParams({ script: this.script, at: Math.round(this.at) });
    history.replaceState(null, "", `?${asked}${location.hash}`);
  }

  seek(to) {
    const { frames, begin, until, nodes } = this.run;
    const goal = Math.min(Math.max(to, begin), until);
    const back = goal < this.at;
    const take = (limit) => {
      for (; this.next < frames.length && frames[this.next][0] <= limit; this.next += 1) {
        this.at = frames[this.next][0];
        const frame = frames[this.next][1];
        this.group.take(frame);
        this.simulation.take(frame, this.at);
        if (frame.state || frame.unseen) this.group.noteHolders(this.simulation.locks(true));
      }
    };
    if (back) {
      this.group.clear();
      this.simulation = new Simulation();
      this.next = 0;
      take(begin);
      // The start of the group is not an event.
      this.simulation.events = [];
    }
    const first = this.next;
    take(goal);
    this.at = goal;
    // The page shows the first running member.
    const here = (name) => this.group.members.get(name)?.state;
    if (!here(this.group.self)) this.group.self = nodes.find(here) ?? nodes[0];
    if (back || this.next > first) this.group.show(this.simulation.picture(this.group.self, goal));
    if (back) this.open();
    else if (this.next > first) this.redraw();
  }

  /** Moves to the next or previous line of the transcript. */
  step(direction) {
    this.playing = false;
    const times = [...new Set(this.lines.map((line) => line.at))];
    const to = times[times.findLastIndex((at) => at <= this.at) + direction];
    // Events within a millisecond are one step.
    if (to !== undefined) this.seek(to + 0.999);
    this.remember();
  }

  /** Adds lines to the script at the current time. */
  add(what, replaced = null) {
    const now = Math.round(this.at);
    const lines = this.script.trimEnd().split("\n").filter((line) => !(replaced?.test(line) && timeOf(line) > now));
    const end = lines.findLastIndex((line) => line.startsWith("until "));
    // Leaves time for the effects.
    const until = Math.max(parse(lines[end].split(" ")[1]), now + RUN_ON_MS);
    const acts = [what].flat().map((act) => `at ${now}ms ${act}`);
    lines.splice(end, 1, ...acts, `until ${until}ms`);
    return this.runScript(`${lines.join("\n")}\n`, this.at);
  }

  /** Leaves out a rule, or none. */
  leaveOut(rule) {
    const lines = this.script.trimEnd().split("\n").filter((line) => !line.startsWith("break "));
    if (rule) lines.splice(lines.findIndex((line) => line.startsWith("nodes ")) + 1, 0, `break ${rule}`);
    return this.runScript(`${lines.join("\n")}\n`, this.at);
  }

  build() {
    const { stories, rules } = this.catalog;
    this.verdict = h("p", { class: "verdict", role: "status" });
    this.picker = h("div", { class: "picker", role: "group", "aria-label": "Member" });
    this.kill = button("Kill", "Kill or restart this member", () => {
      const name = this.chosen;
      return this.add(`${name} ${this.isGone(name) ? "restarts" : "crashes"}`, new RegExp(` ${name} (crashes|restarts)$`));
    });
    this.actions = [this.kill,
      button(`Pause for ${FAULT_SECONDS} s`, "Pause the process of this member", () => this.add(`${this.chosen} pauses ${FAULT_SECONDS}s`)),
      button(`Cut off for ${FAULT_SECONDS} s`, "Disconnect this member from all others", () =>
        this.add(`split ${this.chosen} | ${this.run.nodes.filter((name) => name !== this.chosen).join(" ")} for ${FAULT_SECONDS}s`))];
    this.link = h("select", { "aria-label": `Disconnect this member from one other for ${FAULT_SECONDS} s`, onchange: () => {
      const [one, other] = [this.chosen, this.link.value];
      this.link.value = "";
      return this.add([`cut ${one} -> ${other} for ${FAULT_SECONDS}s`, `cut ${other} -> ${one} for ${FAULT_SECONDS}s`]);
    } });
    const groups = (all, subject, option) => [...Map.groupBy(all, subject)]
      .map(([label, members]) => h("optgroup", { label }, ...members.map(option)));
    const given = stories.some((one) => one.script === this.catalog.first) ? []
      : [h("option", { value: this.catalog.first }, seedOf(this.catalog.first) ? "A group at work" : "Your script")];
    this.story = h("select", { "aria-label": "Story", onchange: () => this.beginStory(this.story.value) },
      h("option", { value: "", hidden: "" }, "Choose a story"), ...given,
      ...groups(stories, (one) => one.subject, (one) => h("option", { value: one.script }, one.name.replaceAll("-", " "))));
    this.rule = h("select", { "aria-label": "Leave out a rule", onchange: () => this.leaveOut(this.rule.value) },
      h("option", { value: "" }, "All rules active"), this.fitting = h("optgroup", { label: "Rules that this story shows" }),
      ...groups(rules, (rule) => rule.text.split(/[,:]/)[0], (rule) => h("option", { value: rule.name }, rule.text)));
    this.main.before(h("section", { class: "player", "aria-label": "Playground" },
      h("div", { class: "bar" }, this.story, this.buildSeeds(), this.rule),
      h("div", { class: "bar" }, this.picker, ...this.actions, this.link), this.verdict));
    // A click on a member selects it.
    this.main.addEventListener("click", (event) => {
      const name = event.target.closest(".member")?.querySelector("title")?.textContent;
      if (name) this.chosen = name;
    });
  }

  buildSeeds() {
    this.seed = h("input", { type: "number", min: 0, step: 1, placeholder: "Seed", "aria-label": "Seed", title: "Each number gives a different story with its own faults",
      onchange: () => this.drawStory(this.seed.valueAsNumber) });
    const next = (direction) => () => this.drawStory(Math.max(0, Number(seedOf(this.script)) + direction));
    return h("div", { class: "seeds", role: "group", "aria-label": "Generated stories" },
      button("‹", "Previous seed", next(-1)), this.seed, button("›", "Next seed", next(1)),
      button("Random", "Random seed", () => this.drawStory(Math.floor(Math.random() * SEEDS))));
  }

  buildTransport() {
    this.toggle = button("", "Play", () => {
      if (this.at >= this.run.until) this.seek(this.run.begin);
      this.playing = !this.playing;
      this.remember();
    });
    this.time = h("output", { class: "number" });
    this.slider = h("input", { type: "range", step: 1, "aria-label": "Time", oninput: () => {
      this.playing = false;
      this.seek(Number(this.slider.value));
    }, onchange: () => this.remember() });
    this.speed = h("select", { "aria-label": "Speed" }, ...SPEEDS.map((speed) => h("option", { value: speed }, `${speed} ×`)));
    this.speed.value = "1";
    this.now = h("p", { class: "now" });
    this.main.after(h("section", { class: "transport", "aria-label": "Time" }, this.now,
      h("div", { class: "bar" }, button("⇤", "Back to the start", () => this.seek(this.run.begin)), button("‹", "One step back", () => this.step(-1)),
        this.toggle, button("›", "One step forward", () => this.step(1)), this.slider, this.time, this.speed)));
  }

  isGone(name) {
    return Boolean(this.group.members.get(name)?.unseen);
  }

  /** The controls above each view. */
  update() {
    if (!this.run) {
      setText(this.verdict, this.error);
      return;
    }
    const { nodes, begin, until, steps, promises, broken } = this.run;
    if (!nodes.includes(this.chosen)) this.chosen = nodes[Math.min(2, nodes.length - 1)];
    keyed(this.picker, nodes, (name) => name, (name) =>
      h("button", { type: "button", onclick: () => { this.chosen = name; } }, chip(this.group, name)),
    (one, name) => set(one, { "aria-pressed": String(name === this.chosen), class: this.isGone(name) ? "gone" : null }));
    setText(this.kill, this.isGone(this.chosen) ? "Restart" : "Kill");
    const others = ["", ...nodes.filter((name) => name !== this.chosen)];
    keyed(this.link, others, (name) => name, (name) => h("option", { value: name }, name ? `Disconnect from ${name}` : "Cut one link…"));
    const isBroken = broken && this.at >= broken.at;
    const fine = `All ${promises.length} guarantees held after each of ${digits(steps)} steps`;
    setText(this.verdict, this.error || (isBroken ? `Guarantee violated: ${broken.promise}. ${broken.what} (${broken.source})`
      : broken ? `A guarantee will be violated at ${seconds(broken.at)}` : fine));
    set(this.verdict, { class: `verdict ${this.error || isBroken ? "bad" : broken ? "wait" : "good"}` });
    this.rule.value = /^break (\w+)$/m.exec(this.script)?.[1] ?? "";
    setText(this.toggle, this.playing ? "❚❚" : "▶");
    set(this.toggle, { "aria-label": this.playing ? "Pause" : "Play", title: this.playing ? "Pause" : "Play" });
    set(this.slider, { min: Math.floor(begin), max: Math.ceil(until) });
    this.slider.value = this.at;
    setText(this.time, seconds(this.at));
    setText(this.now, this.lines.findLast((line) => line.at <= this.at)?.text ?? "");
  }

  /** The view with the script and the transcript. */
  openScript(root) {
    const text = h("textarea", { spellcheck: "false", "aria-label": "Script", rows: 24, oninput: () => { this.draft = text.value; } });
    const lines = h("ol", { class: "transcript", tabindex: 0, "aria-label": "Events" });
    let shown = null;
    root.append(
      h("section", { class: "card half" }, h("div", { class: "head" }, h("h1", {}, "Script"),
        h("button", { type: "button", onclick: () => this.runScript(text.value, this.at) }, "Run")), text,
      h("p", { class: "note lead" }, "Whatever you do on the other pages is added here. ", h("code", {}, "roundelay sim story FILE"), " runs the same script in a terminal.")),
      h("section", { class: "card narrow" }, h("h2", {}, "Events"), lines));
    return () => {
      if (shown !== this.run) {
        shown = this.run;
        text.value = this.draft ?? this.script;
        lines.replaceChildren(...this.lines.map((line) => h("li", { onclick: () => this.seek(line.at + 0.999) }, line.text)));
      }
      const now = this.lines.findLastIndex((line) => line.at <= this.at);
      const before = lines.querySelector(".this");
      if (before !== lines.children[now]) {
        if (before) set(before, { class: null });
        if (lines.children[now]) {
          set(lines.children[now], { class: "this" });
          lines.scrollTop = lines.children[now].offsetTop - lines.clientHeight / 2;
        }
      }
    };
  }
}
