// @ts-check
// Selects one moment of a film.

/** @import { Film, Scene, State, Topic } from "./types.d.ts" */

/**
 * @param {Film} film
 * @param {Topic} chosen
 * @param {number} time
 * @returns {Scene}
 */
export function sceneAt(film, chosen, time) {
  const harm = time >= film.end ? film.harm : null;
  // Harm is shown where it happens, whatever the reader was looking at.
  const topic = harm && film.topics.includes(harm.topic) ? harm.topic : chosen;

  /** @type {State[]} */
  const states = [];
  for (const frame of film.frames) {
    if (frame.at > time) break;
    states[frame.member] = frame.state;
  }

  /** @type {(member: number, at: number) => boolean} */
  const remembers = (member, at) => states[member].started <= at && at <= time;

  const rumors = film.rumors.filter(({ heard }) => heard[0][0] <= time).map(({ text, heard }) => ({
    text,
    origin: heard[0][1],
    counts: states.map((_, member) => heard.filter(([at, by]) => by === member && remembers(member, at)).length),
  }));

  return {
    film,
    topic,
    time,
    states,
    flights: flightsOf(film, topic).filter((flight) => flight.sent <= time && time < flight.ends),
    obstacles: film.obstacles.filter(({ since, until }) => since <= time && time < until),
    rumors,
    histories: states.map((_, member) => film.deliveries.filter((one) => one.member === member && remembers(member, one.at))),
    forgotten: states.map(({ started }, member) => film.deliveries.filter((one) => one.member === member && one.at < started)),
    harm,
  };
}

/**
 * @param {Film} film
 * @param {Topic} topic
 */
export function flightsOf(film, topic) {
  return film.flights.filter((flight) => flight.topic === topic || flight.topic === "group");
}
