// A summary of the group.

import { chip, digits, h, keyed, list, set, setText } from "./draw.js";
import { describe, ringPicture } from "./ring.js";

/** In larger groups, only missing members are listed. */
const MEMBERS_MAX = 12;

function open(root, group) {
  const picture = ringPicture(group, () => null);
  const sentence = h("p", { class: "lead" });
  const members = h("ul", { class: "members" });
  const locks = h("tbody");
  const messages = h("ol", { class: "lines" });
  const rumors = h("ul", { class: "lines" });
  const news = h("ul", { class: "lines news" });
  const more = (href, text) => h("a", { href, class: "more" }, text);
  root.append(
    h("section", { class: "card picture" }, h("div", { class: "head" }, h("h1", {}, "Group"), h("span", { class: "note" })), picture, sentence),
    h("div", { class: "side" },
      h("section", { class: "card" }, h("h2", {}, "Members"), members),
      h("section", { class: "card" }, h("div", { class: "head" }, h("h2", {}, "Locks"), more("#ring", "Ring")),
        h("table", {}, h("thead", {}, h("tr", {}, h("th", {}, "Lock"), h("th", {}, "Holder"), h("th", {}, "Waiting"))), locks)),
      h("section", { class: "card" }, h("div", { class: "head" }, h("h2", {}, "Latest events"), more("#events", "Events")), news)),
    h("section", { class: "card half" }, h("div", { class: "head" }, h("h2", {}, "Messages"), more("#order", "Order")), messages),
    h("section", { class: "card narrow" }, h("div", { class: "head" }, h("h2", {}, "Rumors"), more("#gossip", "Gossip")), rumors),
  );
  const view = root.querySelector(".head .note");
  const none = (text) => [{ none: text }];

  return () => {
    picture.update();
    setText(view, group.view === null ? "no view yet" : `view ${digits(group.view)}`);
    const all = group.locks();
    setText(sentence, `${describe(all.find((lock) => lock.name === group.mainLock()))}.`);
    const names = group.names();
    set(members, { class: names.length > MEMBERS_MAX ? "members many" : "members" });
    keyed(members, names, (name) => name, (name) =>
      h("li", {}, h("span", { class: "dot" }), chip(group, name), h("span", { class: "word" }), h("span", { class: "note" })),
    (item, name) => {
      const { state, word } = group.stateOf(name);
      set(item, { class: state });
      setText(item.children[2], word);
      const member = group.members.get(name);
      setText(item.children[3], name === group.self ? "this agent" : member?.unseen ? "no details" : (member?.state?.listen ?? ""));
      set(item, { title: member?.unseen ?? (member?.state ? `${member.state.listen}, version ${member.state.version}` : null) });
    });
    keyed(locks, all.length ? all.slice(0, 12) : none("No lock has been used yet"), (lock) => lock.name ?? "", (lock) =>
      lock.none ? h("tr", {}, h("td", { colspan: 3, class: "none" }, lock.none))
        : h("tr", {}, h("td", {}, lock.name), h("td"), h("td")),
    (row, lock) => {
      if (lock.none) return;
      const [, holder, waiting] = row.children;
      keyed(holder, [lock.holder ?? ""], (name) => name, (name) => (name ? chip(group, name) : h("span", { class: "none" }, "free")));
      setText(waiting, list(lock.queue) || "—");
    });
    const last = group.messages.slice(-6).reverse();
    keyed(messages, last.length ? last : none("No messages yet"), (one) => one.position ?? "", (one) =>
      one.none ? h("li", { class: "none" }, one.none)
        : h("li", {}, h("span", { class: "number" }, digits(one.position)), chip(group, one.sender), h("span", { class: "text" }, one.text)));
    const heard = group.rumors.slice(0, 6);
    keyed(rumors, heard.length ? heard : none("None since you opened this page"), (one) => one.key ?? "", (one) =>
      one.none ? h("li", { class: "none" }, one.none)
        : h("li", {}, h("span", { class: "number" }), chip(group, one.origin), h("span", { class: "text" }, one.text)),
    (item, one) => one.none || setText(item.firstChild, `${one.heard.size}/${group.ring.length}`));
    const recent = group.news.slice(0, 6);
    keyed(news, recent.length ? recent : none("No events"), (one) => one.key ?? "", (one) =>
      one.none ? h("li", { class: "none" }, one.none)
        : h("li", { class: one.kind }, h("time", {}, one.time), h("span", { class: "text" }, one.text)),
    (item, one) => one.none || setText(item.lastChild, one.text));
  };
}

export default { title: "Overview", open };
