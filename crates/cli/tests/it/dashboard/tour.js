// @ts-check
// Records every state of the Ring page, for the comparison with the checker of the demo.
{
  /** The holders as "name fence": in the middle of the ring, and in the table of grants. */
  const holders = new Set();
  const grants = new Set();
  /** The states that no correct page has. */
  const faults = new Set();
  const all = (/** @type {string} */ selector) => [...document.querySelectorAll(selector)];

  function record() {
    const [, name, below] = all(".centre text").map((text) => text.textContent);
    if (below?.startsWith("fencing token ")) holders.add(`${name} ${below.replace(/\D/g, "")}`);
    if (all(".token.held").length > 1) faults.add("two tokens");

    for (const { children: [fence, machine] } of all("main.ring tbody tr")) {
      grants.add(`${machine.textContent} ${fence.textContent}`);
    }

    // The shortest bar has one pixel.
    const bars = all(".score rect").map((bar) => bar.getBoundingClientRect());
    if (bars.some((bar, at) => at > 0 && bar.left < bars[at - 1].right - 1.1)) faults.add("overlapping bars");

    const advice = /.*(roundelay |--[a-z]|check the network).*/.exec(document.body?.innerText ?? "");
    if (advice) faults.add(advice[0]);
  }

  setInterval(record, 100);
  Object.assign(window, { recorded: () => [holders, grants, faults].map((set) => [...set]) });
}
