// @ts-check
// The guided tour: explains current events beside the view that shows them, and lets the reader turn back.

import { show } from "./cards.js";
import { h, set, setText } from "./draw.js";
import { Group } from "./group.js";
import { post } from "./source.js";

/** @import { Story, Update } from "./picture.d.ts" */

/**
 * A group that stands still at the end of a chapter.
 * @param {Story} chapter
 * @param {Update} [picture] missing if the page was not open then
 */
function pastGroup(chapter, picture) {
  const past = new Group();
  past.story = () => chapter;
  if (picture) {
    past.show(picture);
    past.facts.now = () => picture.time_ms;
  }
  return past;
}

/**
 * The chapter that the user reads, if the agent of this page is in a tour. `shownGroup` returns the state for a view.
 * @param {Group} group
 * @param {() => void} redraw
 * @returns {HTMLElement & { update(): void, shownGroup(view: string): Group }}
 */
export function storyCard(group, redraw) {
  /** @type {Map<number, Update>} */
  const pictures = new Map();
  /** The chapter that the demo has reached, the one on the page, and the state for that one. */
  let reached = 0;
  let reading = 0;
  let shown = group;

  const title = h("h2", {});
  const place = h("span", { class: "note" });
  const text = h("p", {});
  const seen = h("ul", { class: "seen" });
  const hint = h("span", { class: "note" });
  // The buttons are never disabled, because they would lose the focus.
  const back = h("button", { type: "button", class: "back", onclick: () => turnTo(Math.max(reading - 1, 1)) }, "Back");
  const next = h("button", { type: "button", class: "forward", onclick: goOn }, "Next");
  const card = h("section", { class: "story", "aria-label": "Tour", "aria-live": "polite", hidden: "" },
    place, title, text, seen, h("p", { class: "next" }, hint, back, next));

  function goOn() {
    if (reading < reached) turnTo(reading + 1);
    // The page reports a silent agent by itself.
    else if (group.story()?.next) post("/api/next", reached).catch(() => {});
  }

  /** @param {number} number */
  function turnTo(number) {
    const earlier = group.story()?.earlier[number - 1];
    reading = number;
    shown = earlier && (earlier.spread || pictures.has(number)) ? pastGroup(earlier, pictures.get(number)) : group;
    location.replace(`#${(earlier ?? group.story())?.page}`);
    redraw();
  }

  /** @param {Story} story */
  function advice(story) {
    if (reading < reached) return shown === group ? "This chapter is over. The picture shows the present." : "The picture shows this chapter as it was.";
    if (group.facts.isSilent) return "The demo does not answer.";
    if (story.next) return `Press Next, ${story.next}.`;
    return story.number === story.of && story.seen.length ? "End of the tour. Send a message of your own in the chat." : "Watch…";
  }

  card.shownGroup = (/** @type {string} */ view) => (shown.story()?.page === view ? shown : group);

  card.update = () => {
    const story = group.story();
    document.body.classList.toggle("tour", Boolean(story));
    set(card, { hidden: story ? null : "" });
    if (!story) return;

    const { time, freshness, parts } = group.facts;
    if (story.next && parts.locks) pictures.set(story.number, { time_ms: time, freshness, parts });
    // A reader who has turned back stays there while the demo goes on.
    if (story.number !== reached && reading === reached) turnTo(story.number);
    reached = story.number;

    const chapter = story.earlier[reading - 1] ?? story;
    setText(title, chapter.title);
    setText(place, `${chapter.number} of ${chapter.of}`);
    setText(text, chapter.text);
    show(seen, chapter.seen, (what) => h("li", {}, what));

    setText(hint, advice(story));
    set(back, { "aria-disabled": String(reading === 1) });
    set(next, { "aria-disabled": String(reading === reached && (!story.next || group.facts.isSilent)) });
  };
  return card;
}
