// The guided tour: explains current events beside the view that shows them.

import { h, keyed, set, setText } from "./draw.js";
import { post } from "./source.js";

/** The current chapter, if the agent of this page has one. */
export function storyCard(group) {
  const title = h("h2", {});
  const place = h("span", { class: "note" });
  const text = h("p", {});
  const seen = h("ul", { class: "seen" });
  const hint = h("span", { class: "note" });
  // The button is never disabled, because it would lose the focus. The page reports a silent agent by itself.
  const onclick = () => group.story()?.next && post("/api/next", chapter).catch(() => {});
  const button = h("button", { type: "button", onclick }, "Next");
  let chapter = 0;
  const card = h("section", { class: "story", "aria-label": "Tour", "aria-live": "polite", hidden: "" },
    place, title, text, seen, h("p", { class: "next" }, button, hint));
  card.update = () => {
    const story = group.story();
    document.body.classList.toggle("tour", Boolean(story));
    set(card, { hidden: story ? null : "" });
    if (!story) return;
    if (story.number !== chapter) location.replace(`#${story.page}`);
    chapter = story.number;
    setText(title, story.title);
    setText(place, `${story.number} of ${story.of}`);
    setText(text, story.text);
    keyed(seen, story.seen, (what) => what, (what) => h("li", {}, what));
    const isLast = story.number === story.of;
    set(button, { hidden: isLast ? "" : null, "aria-disabled": String(!story.next || group.facts.isSilent) });
    const state = isLast && story.seen.length ? "End of the tour. Send a message of your own in the chat." : "Watch…";
    setText(hint, group.facts.isSilent ? "The demo does not answer." : (story.next ?? state));
  };
  return card;
}
