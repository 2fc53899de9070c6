// The guided tour: explains current events above every view.

import { h, keyed, set, setText } from "./draw.js";

/** The current chapter, if the agent of this page has one. */
export function storyCard(group) {
  const title = h("h2", {});
  const place = h("span", { class: "note" });
  const text = h("p", {});
  const seen = h("ul", { class: "seen" });
  const next = h("p", { class: "note" });
  const card = h("section", { class: "story", "aria-label": "Tour", "aria-live": "polite", hidden: "" },
    h("div", { class: "head" }, title, place), text, seen, next);
  card.update = () => {
    const story = group.members.get(group.self)?.state?.story;
    set(card, { hidden: story ? null : "" });
    if (!story) return;
    setText(title, story.title);
    setText(place, `${story.number} of ${story.of}`);
    setText(text, story.text);
    keyed(seen, story.seen, (what) => what, (what) => h("li", {}, what));
    setText(next, story.next ?? "");
  };
  return card;
}
