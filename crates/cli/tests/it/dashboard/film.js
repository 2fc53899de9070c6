// @ts-check
// Lets a test advance the time of the page frame by frame, so that a film is smooth however long a screenshot takes.
// The updates of the agent are real. They wait until the time of the page has reached their arrival.
{
  const realNow = performance.now.bind(performance);
  /** @type {{ at: number, deliver(): void }[]} */
  const updates = [];
  /** @type {FrameRequestCallback[]} */
  const callbacks = [];
  /** The time of the page, or 0 before the first frame. */
  let time = 0;

  window.EventSource = class extends EventSource {
    /** @param {string | URL} path */
    constructor(path) {
      super(path);
      this.addEventListener("message", (event) => {
        if (!time) return;
        event.stopImmediatePropagation();
        updates.push({ at: realNow(), deliver: () => this.onmessage?.(event) });
      });
    }
  };

  /**
   * Draws the next frame, unless it would be in the future.
   * @param {number} ms
   */
  function advance(ms) {
    time ||= realNow();
    performance.now = () => time;
    window.requestAnimationFrame = (callback) => callbacks.push(callback);
    if (time + ms > realNow()) return false;

    time += ms;
    while (updates[0]?.at <= time) updates.shift()?.deliver();
    for (const callback of callbacks.splice(0)) callback(time);
    for (const animation of document.getAnimations()) animation.cancel();
    return true;
  }

  // Without timers, the page does not take a slow screenshot for a silent agent.
  Object.assign(window, { advance, setTimeout: () => 0 });
}
