// @ts-check
// Subscribers with their lag, current values, and the topics of recent messages.

import { badge, card, moment, table } from "./cards.js";
import { chip, digits, h, setText } from "./draw.js";

/** @import { Subscriber, TopicLine, View } from "./picture.d.ts" */

/** @param {Subscriber} subscriber */
function subscriberCells({ name, reads, state, level, lag, at_least: atLeast, since_ms: since, stopped_ms: stopped }) {
  // A subscriber may have finished further messages after its last report.
  const bound = atLeast ? "at least " : stopped ? "up to " : "";
  const count = `${bound}${digits(lag)} ${lag === 1 ? "message" : "messages"}`;

  return [
    h("b", { class: "text" }, name),
    h("span", { class: "text" }, reads),
    h("span", {}, badge(level, state), ...(stopped ? [" ", moment(stopped)] : [])),
    lag === 0 && !atLeast ? "none" : h("span", {}, count, ...(since ? [", the oldest from ", moment(since)] : [])),
  ];
}

/** @type {View["open"]} */
function open(root, group) {
  const lineCells = (/** @type {TopicLine} */ line) =>
    [h("b", { class: "text" }, line.topic), h("span", { class: "text" }, line.text), chip(group, line.origin), moment(line.time_ms)];
  const subscribers = table(["Subscriber", "Reads", "State", "Lag"], subscriberCells, (one) => ({ ...one, stopped_ms: one.stopped_ms !== null }));
  const values = table(["Topic", "Value", "From", "Set"], lineCells);
  const topics = table(["Topic", "Last message", "From", "Published"], lineCells);

  const position = h("span", { class: "note" });
  const moreValues = h("span", { class: "note" });
  const moreTopics = h("span", { class: "note" });
  const cards = [
    card(group, { part: "messages", head: [h("h1", {}, "Subscribers of this machine"), position] }, subscribers),
    card(group, { part: "messages", head: [h("h2", {}, "Current values"), moreValues] }, values),
    card(group, { part: "messages", head: [h("h2", {}, "Topics"), moreTopics] }, topics),
  ];
  root.append(...cards);

  return () => {
    const messages = group.facts.parts.messages;
    if (messages) {
      subscribers.update(messages.subscribers, "None has reported. roundelay subscribe and deliveries do so with --as NAME.");
      values.update(messages.values, "The agent has no value. roundelay publish TOPIC TEXT --retain sets one.");
      topics.update(messages.topics, "The agent stores no published message.");

      setText(position, `last ordered message at position ${digits(messages.position)}`);
      setText(moreValues, messages.more_values ? "the first ones; roundelay get '*' lists all" : "");
      setText(moreTopics, messages.more_topics ? "only those of the latest messages" : "");
    }
    for (const one of cards) one.update();
  };
}

/** @type {View} */
export default { title: "Messages", open };
