// @ts-check
// Asks the simulator for the run that a link names, and divides it into steps.

import { exchange } from "./engine.js";
import { sceneAt } from "./scene.js";

/** @import { Catalog, Film, Link, Show, Step, Topic } from "./types.d.ts" */

/** @param {Record<string, unknown>} request */
async function ask(request) {
  const answer = JSON.parse(await exchange(JSON.stringify(request)));
  if ("error" in answer) throw new Error(answer.error);
  return answer.ok;
}

/** @returns {Promise<Catalog>} */
export function loadCatalog() {
  return ask({ ask: "catalog" });
}

/**
 * @param {Link} link
 * @param {Catalog} catalog
 * @returns {Promise<Show>}
 */
export async function loadShow(link, catalog) {
  const lesson = catalog.lessons.find(({ name }) => name === link.lesson) ?? null;
  const script = await scriptOf(link, catalog);

  if (lesson && link.without === undefined && link.actions.length === 0) {
    /** @type {{ film: Film, steps: { at: number, text: string }[] }[]} */
    const acts = await ask({ ask: "lesson", name: lesson.name });
    const steps = acts.flatMap(({ film, steps }) => steps.map((step) => ({ film, ...step })));
    return { link, lesson, isFree: false, topic: lesson.chapter, script, steps };
  }

  const film = await play({ ask: "play", script, without: link.without, actions: link.actions });
  const topic = topicOf(film, link);
  return { link, lesson, isFree: true, topic, script, steps: eventsOf(film, topic, script) };
}

/**
 * @param {Link} link
 * @param {Catalog} catalog
 * @returns {Promise<string>}
 */
async function scriptOf(link, catalog) {
  if (link.script !== undefined) return link.script;
  if (link.seed !== undefined) {
    return ask({ ask: "draw", seed: link.seed, nodes: Math.abs(parseInt(link.nodes ?? "")) || 5, trouble: link.trouble === "1" });
  }

  const [kind, name, known] = link.lesson === undefined ? ["story", link.story, catalog.stories] : ["lesson", link.lesson, catalog.lessons];
  const found = known.find((one) => one.name === name);
  if (!found) throw new Error(`there is no ${kind} ${name}; choose one above`);
  return found.script;
}

/**
 * Returns a script that gives the same film by itself: with its missing rule, and with the actions of the reader.
 * @param {Show} show
 * @param {Film} film
 */
export function scriptOnScreen({ script, link }, film) {
  // A transcript may follow the dashes.
  const lines = script.split("-----")[0].trimEnd().split("\n").filter((line) => !/^\s*(without|break)\s/.test(line));

  if (film.without) lines.push(`without ${film.without.name}`);
  return joinActions(lines.join("\n"), link.actions);
}

/**
 * @param {string} script
 * @param {string[]} actions
 */
export function joinActions(script, actions) {
  return [script, ...actions.map((action) => `do ${action}`)].join("\n");
}

/**
 * Takes the actions of the reader from the end of an edited script, so that an earlier action still replaces them.
 * @param {string} text
 * @param {string[]} known
 */
export function splitActions(text, known) {
  const lines = text.trimEnd().split("\n");
  const first = lines.findLastIndex((line) => !known.some((action) => line === `do ${action}`)) + 1;

  return { script: lines.slice(0, first).join("\n"), actions: lines.slice(first).map((line) => line.slice("do ".length)) };
}

/**
 * @param {Record<string, unknown>} request
 * @returns {Promise<Film>}
 */
async function play(request) {
  try {
    return await ask({ ...request, cautious: false });
  } catch (error) {
    // Without one of its rules, a protocol may panic before the harm is visible.
    if (error instanceof WebAssembly.RuntimeError) return ask({ ...request, cautious: true });
    throw error;
  }
}

/**
 * @param {Film} film
 * @param {Link} link
 * @returns {Topic}
 */
function topicOf(film, link) {
  const wishes = [link.topic, film.harm?.topic, film.without?.topic];
  const wanted = wishes.map((wish) => film.topics.find((topic) => topic === wish)).find(Boolean);
  return wanted ?? film.topics[0] ?? "group";
}

/**
 * @param {Film} film
 * @param {Topic} topic
 * @param {string} script
 * @returns {Step[]}
 */
function eventsOf(film, topic, script) {
  const captions = film.captions.filter((caption) => caption.topic === topic || caption.topic === "group");

  // The comment of a script describes its run with all rules.
  const comment = script.trimStart().match(/^(#.*\n)+/)?.[0].replace(/^# ?/gm, "").replace(/\s+/g, " ") ?? "";
  const first = (!film.without && comment.match(/^.*?[.?!](?= [A-Zp]| $)|^.+/)?.[0]) || "The run begins.";

  return [
    { film, at: film.begin, text: first },
    ...captions.map(({ at, since, text }) => ({ film, at, since, text })),
    { film, at: film.end, text: film.harm?.text ?? ending(film) },
  ];
}

/**
 * Describes the end of a run without harm. The guarantees forbid wrong results, but allow waiting.
 * @param {Film} film
 */
function ending(film) {
  const { states, rumors } = sceneAt(film, "group", film.end);
  const running = film.members.map((_, member) => member).filter((member) => states[member].process !== "stopped");

  /** @type {[string, (member: number) => boolean][]} */
  const kinds = [
    ["the lock", (member) => states[member].waits],
    ["a message", (member) => states[member].queue.length > 0],
    ["a rumor", (member) => rumors.some(({ counts }) => counts[member] === 0)],
  ];

  for (const [what, isWaiting] of kinds) {
    const names = running.filter(isWaiting).map((member) => film.members[member]);
    const subject = `${new Intl.ListFormat("en-GB").format(names)} ${names.length === 1 ? "is" : "are"}`;
    if (names.length > 0) return `The run ends without a wrong result, but ${subject} still waiting for ${what}.`;
  }
  return "The run ends without a wrong result.";
}
