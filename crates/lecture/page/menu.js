// @ts-check
// Chooses what to show: a chapter and its lesson, or a story and the rule to leave out.

import { html, part, replace } from "./dom.js";
import { address } from "./link.js";

/** @import { Catalog, Link, Show, Topic } from "./types.d.ts" */
/** @typedef {(link: Link) => void} Open */

/** @type {Record<Topic, string>} */
export const TITLES = { lock: "Token ring", gossip: "Gossip", order: "Total order", group: "Group" };
const CHAPTERS = /** @type {const} */ (["lock", "gossip", "order"]);

/** @type {Record<string, string>} */
const STORY_TITLES = {
  "circulating-token": "The token goes around",
  "lock-contention": "Three members take turns",
  "duplicate-pass": "A pass arrives twice",
  "lost-holder": "The holder is cut off",
  "stopped-holder": "The holder freezes",
  "token-cut-off": "An unused token is cut off",
  "concurrent-multicasts": "Two members send at once",
  "overtaken": "A slow link reorders messages",
  "known-to-one": "Only the sender has a message",
  "lost-multicast": "A message is lost",
  "slowest-member": "All wait for the slowest member",
  "rumor-mongering": "A rumor spreads at random",
  "rumor-tree": "A rumor finds a tree",
  "rumor-through-a-cut": "A rumor waits for a cut to heal",
  "founding": "A member starts the group",
  "two-starters": "Two members start the group",
  "killed-member": "A member is killed",
  "minority-stops": "The minority stops",
  "member-comes-back": "A killed member comes back",
  "joining": "A new member joins",
};

/**
 * @param {Catalog} catalog
 * @param {Show | null} show Null if the link leads nowhere.
 * @param {Open} open
 */
export function drawMenu(catalog, show, open) {
  const chapters = CHAPTERS.map((chapter) => {
    const lesson = catalog.lessons.find((one) => one.chapter === chapter)?.name;
    return anchor({ lesson }, TITLES[chapter], show?.lesson?.chapter === chapter);
  });
  replace(part("chapters"), ...chapters, anchor({ seed: "1" }, "Free play", show?.lesson === null));

  if (show) replace(part("menu"), ...(show.lesson ? lessons(catalog, show) : stories(catalog, show, open)));
}

/**
 * @param {Partial<Link>} link
 * @param {string} text
 * @param {boolean} isCurrent
 */
function anchor(link, text, isCurrent) {
  return html("a", { href: address(link), "aria-current": isCurrent && "page" }, text);
}

/**
 * @param {Catalog} catalog
 * @param {Show} show
 */
function lessons(catalog, { lesson }) {
  const items = catalog.lessons.map((one, index) => {
    const link = anchor({ lesson: one.name }, String(index + 1), one === lesson);
    link.setAttribute("aria-label", `${index + 1}. ${one.title}`);
    link.append(html("span", {}, ` ${one.title}`));
    return one.chapter === lesson?.chapter && link;
  });
  return [html("nav", { class: "lessons", "aria-label": "Lessons" }, ...items)];
}

/**
 * @param {string} id
 * @param {string} label
 * @param {string} value
 * @param {(HTMLElement | false)[]} options
 * @param {(value: string) => void} onChange
 */
function select(id, label, value, options, onChange) {
  const element = html("select", { id, "aria-label": label }, ...options);
  element.value = value;
  element.addEventListener("change", () => onChange(element.value));
  return element;
}

/**
 * @param {string} value
 * @param {string} text
 */
function option(value, text) {
  return html("option", { value }, text);
}

/**
 * @param {Catalog} catalog
 * @param {Show} show
 * @param {Open} open
 */
function stories(catalog, show, open) {
  const { link, topic, steps: [{ film }] } = show;

  const groups = [...new Set(catalog.stories.map(({ subject }) => subject))].map((subject) => {
    const names = catalog.stories.filter((story) => story.subject === subject).map(({ name }) => option(name, STORY_TITLES[name] ?? name));
    return html("optgroup", { label: subject }, ...names);
  });
  const options = [option("", "A random story"), link.script !== undefined && option("script", "Your script"), ...groups];
  const chosen = link.story ?? (link.script === undefined ? "" : "script");
  const story = select("story", "Story", chosen, options, (name) => open(name ? { story: name, actions: [] } : { seed: "1", actions: [] }));

  const topics = film.topics.map((one) => option(one, TITLES[one]));
  const view = topics.length > 1 && select("topic", "Protocol", topic, topics, (topic) => open({ ...show.link, topic }));

  return [story, ...(link.seed === undefined ? [] : randomStory(show, open)), view];
}

/**
 * @param {Show} show
 * @param {Open} open
 */
function randomStory({ link, steps: [{ film }] }, open) {
  const change = (/** @type {Partial<Link>} */ fields) => open({ ...link, actions: [], at: undefined, ...fields });

  const seed = html("input", { id: "seed", inputmode: "numeric", size: 6, value: link.seed });
  seed.addEventListener("change", () => change({ seed: seed.value }));

  const sizes = [2, 3, 4, 5, 6, 7, 8, 9].map((count) => option(String(count), `${count} members`));
  const faults = [option("0", "no faults"), option("1", "with faults")];

  return [
    html("label", {}, "Seed ", seed),
    select("nodes", "Members", String(film.members.length), sizes, (nodes) => change({ nodes })),
    select("trouble", "Faults", link.trouble === "1" ? "1" : "0", faults, (trouble) => change({ trouble })),
  ];
}

/**
 * Returns a list of the rules that the run can do without.
 * @param {Catalog} catalog
 * @param {Show} show
 * @param {Open} open
 */
export function ruleChoice(catalog, show, open) {
  const { film } = show.steps[0];
  const topics = [...film.topics, /** @type {const} */ ("group")];

  const groups = topics.map((topic) => {
    const rules = catalog.rules.filter((rule) => rule.topic === topic);
    return html("optgroup", { label: TITLES[topic] }, ...rules.map(({ name, statement }) => option(name, `Leave out: ${statement}`)));
  });

  const options = [option("none", "All rules are in force"), ...groups];
  return select("without", "Rule to leave out", film.without?.name ?? "none", options, (without) => open({ ...show.link, without }));
}
