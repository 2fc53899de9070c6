// Simulates the feed of a large group: 50 members with 10,000 earlier messages. Each member sends ten
// updates per second. The group has 20 messages, 5 rumors and 3 grants per second.
{
  const [MEMBERS, PAST] = [50, 10_000];
  const NAMES = Array.from({ length: MEMBERS }, (_, at) => `web${at + 1}`);
  const after = (at, steps) => NAMES[(at + steps + MEMBERS) % MEMBERS];
  let [position, rumor, fence] = [0, 0, 0];

  const lock = (at) => {
    const steps = (at - fence + MEMBERS * PAST) % MEMBERS;
    const holds = steps === 0;
    return { lock: "nightly", token: holds, fence: holds ? String(fence + 1) : null, together: false,
      waiting: steps > 0 && steps < 4 ? 1 : 0, wanted_by: holds ? [1, 2, 3].map((next) => after(at, next)) : [] };
  };

  const state = (at) => ({
    version: "0.1.0", listen: `10.0.0.${at + 1}:7464`, view: "3", members: NAMES, quorum: true, waiting_for: [],
    peers: NAMES.filter((_, other) => other !== at).map((name) => [name, "up"]),
    locks: [lock(at)],
    order: { clock: String(position), position: String(position), queue: [], waits_for: [] },
    gossip: { neighbors: [1, 2, 7, -1, -2, -7].map((steps) => [after(at, steps), Math.abs(steps) < 3]),
      retained: rumor, missing: 0, duplicates: 0, repaired: 0 },
  });

  /** Each member forwards a rumor to four others. */
  const way = (at, origin) => {
    const [first, steps] = [NAMES.indexOf(origin), (at - NAMES.indexOf(origin) + MEMBERS) % MEMBERS];
    if (steps === 0) return { hops: 0 };
    return { hops: steps < 5 ? 1 : steps < 21 ? 2 : 3, from: after(first, Math.floor((steps - 1) / 4)) };
  };

  const messages = (count) => Array.from({ length: count }, () => {
    const number = String(position += 1);
    return { position: number, time: number, sender: after(position * 7, 0), sequence: number, text: `message ${number}` };
  });

  /** The picture has 10,000 machines, which it sends once. */
  const machines = { view: "3", summary: "50 members, 9,950 observers", list: Array.from({ length: 10_000 }, (_, at) => (
    { name: `web${at + 1}`, label: `web${at + 1}`, color: at, role: at < MEMBERS ? "member" : "observer", state: "online", standing: "online", is_member: at < MEMBERS, level: "good", address: `10.0.0.${at}:7464` })) };
  const picture = (isFirst) => {
    const holders = [{ name: after(fence, 0), fence: String(fence + 1), since_ms: null, remarks: [] }];
    const waiters = [1, 2, 3].map((next) => ({ name: after(fence, next), count: 1 }));
    const grants = Array.from({ length: 90 }, (_, age) => ({ name: after(fence + 2 * MEMBERS, -age), fence: String(fence + 90 - age), slot: null,
      since_ms: Date.now() - 333 * (age + 1), until_ms: age ? Date.now() - 333 * age : null })).reverse();
    const list = [{ name: "nightly", state: "held", level: "good", mode: "", at: null, holders, grants, waiters, waiting: 3, obstacle: "", sentence: "" }];
    const summary = "All 50 members are online";
    const health = { node: NAMES[0], summary, title: summary, level: "good", tolerance: null, findings: [], lines: [], urgent: null, answers: {}, age_ms: 0, outdated: false };
    const parts = { health, locks: { list, total: 1, notes: [], watched_ms: 0 }, jobs: { list: [], total: 0 }, events: [] };
    const freshness = Object.fromEntries([...Object.keys(parts), "machines"].map((name) => [name, { read_ms: Date.now(), doubt: null }]));
    return { time_ms: Date.now(), freshness, parts: isFirst ? { ...parts, machines } : parts };
  };

  window.EventSource = class {
    static CLOSED = 2;
    readyState = 1;

    constructor(path) {
      setTimeout(() => (path === "/api/picture" ? this.beginPicture() : this.begin()));
    }

    beginPicture() {
      this.say(picture(true));
      this.timer = setInterval(() => this.say(picture(false)), 200);
    }

    say(piece) {
      this.onmessage({ data: JSON.stringify(piece) });
    }

    begin() {
      this.say({ self: NAMES[0] });
      NAMES.forEach((node, at) => this.say({ node, state: state(at) }));
      while (position < PAST) {
        const delivered = messages(100);
        for (const node of NAMES) this.say({ node, delivered });
      }
      const since = performance.now();
      let [turn, delivered, rumors] = [0, [], []];
      this.timer = setInterval(() => {
        // The members report at different moments.
        const due = (performance.now() - since) / 100 * MEMBERS;
        for (; turn < due; turn += 1) {
          const [at, round] = [turn % MEMBERS, Math.floor(turn / MEMBERS)];
          if (at === 0) {
            delivered = messages(2);
            rumors = round % 2 ? [] : [{ origin: after(round, 0), life: "1", sequence: String(rumor += 1), text: `rumor ${rumor}` }];
            if (round % 3 === 0) fence += 1;
          }
          const heard = rumors.map((one) => ({ ...one, ...way(at, one.origin) }));
          this.say({ node: NAMES[at], state: state(at), delivered, rumors: heard });
        }
      }, 2);
    }

    close() {
      clearInterval(this.timer);
      this.readyState = 2;
    }
  };
}
