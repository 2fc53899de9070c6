// @ts-check
// Moves through the steps of a show, and animates the time between two of them.

import { flightsOf } from "./scene.js";

/** @import { Show } from "./types.d.ts" */

/** The animation gives each stage of a flight this long, in milliseconds, up to a total. */
const STAGE = 450;
const ANIMATION_MAX = 2500;
/** The time to read one letter of a lesson while it plays by itself. */
const READING = 55;

export class Player {
  index = 0;
  time = 0;
  isPlaying = false;
  #isMoving = false;
  #animation = 0;
  #timer = 0;

  /**
   * @param {Show} show
   * @param {() => void} draw Called whenever the time has changed.
   * @param {() => void} onRest Called when the player has arrived somewhere.
   */
  constructor(show, draw, onRest) {
    this.show = show;
    this.draw = draw;
    this.onRest = onRest;
  }

  get step() {
    return this.show.steps[this.index];
  }

  get isAtEnd() {
    return this.index === this.show.steps.length - 1;
  }

  /**
   * Shows a step at once.
   * @param {number} index
   */
  jump(index) {
    this.#cancel();
    this.index = Math.min(Math.max(index, 0), this.show.steps.length - 1);
    this.#rest(this.step.at);
  }

  /**
   * Shows a time of the current film, with the last sentence before it.
   * @param {number} time
   */
  seek(time) {
    const { film } = this.step;
    const within = Math.min(Math.max(time, film.begin), film.end);
    const first = this.show.steps.findIndex((step) => step.film === film);

    this.#cancel();
    this.index = Math.max(this.show.steps.findLastIndex((step) => step.film === film && (step.since ?? step.at) <= within), first);
    this.#rest(within);
  }

  /** Goes to the next step. The player may have stopped before the current one, and then goes there. */
  advance() {
    const { film, at } = this.step;
    const isBefore = !this.#isMoving && this.time < at;
    const index = isBefore ? this.index : this.index + 1;

    const next = this.show.steps[index];
    const from = isBefore ? this.time : Math.max(this.time, at);
    if (next?.film !== film || next.at - from < 1 || matchMedia("(prefers-reduced-motion: reduce)").matches) {
      this.jump(index);
      return;
    }

    this.#cancel();
    this.index = index;
    this.#animate(this.#stages(from, next.at));
  }

  /** Goes through the steps by itself. */
  play() {
    this.isPlaying = true;
    if (this.isAtEnd) this.jump(0);
    else this.advance();
  }

  /** Stays at the moment on the screen. */
  pause() {
    this.isPlaying = false;
    if (this.#isMoving) {
      this.seek(this.time);
    } else {
      this.#cancel();
      this.draw();
    }
  }

  /** Stops for good. */
  close() {
    this.isPlaying = false;
    this.#cancel();
  }

  /**
   * Returns the times at which a message leaves or arrives. A flight is short, and would be invisible at an even speed.
   * @param {number} from
   * @param {number} to
   */
  #stages(from, to) {
    const times = flightsOf(this.step.film, this.show.topic).flatMap(({ sent, ends }) => [Math.round(sent), Math.round(ends)]);
    const between = new Set(times.filter((time) => from + 1 < time && time < to - 1));
    return [from, ...[...between].sort((a, b) => a - b), to];
  }

  /** @param {number[]} stages */
  #animate(stages) {
    const count = stages.length - 1;
    const duration = Math.min(count * STAGE + 200, ANIMATION_MAX);
    const start = performance.now();
    this.#isMoving = true;

    const frame = () => {
      const place = (count * (performance.now() - start)) / duration;
      if (place >= count) {
        this.#rest(stages[count]);
        return;
      }

      const stage = Math.floor(place);
      this.time = stages[stage] + (stages[stage + 1] - stages[stage]) * (place - stage);
      this.#animation = requestAnimationFrame(frame);
      this.draw();
    };
    frame();
  }

  /** @param {number} time */
  #rest(time) {
    this.time = time;
    this.#isMoving = false;
    this.isPlaying &&= !this.isAtEnd;
    if (this.isPlaying) {
      const pause = this.show.isFree ? STAGE : this.step.text.length * READING;
      this.#timer = setTimeout(() => this.advance(), pause);
    }

    this.draw();
    this.onRest();
  }

  #cancel() {
    this.#isMoving = false;
    cancelAnimationFrame(this.#animation);
    clearTimeout(this.#timer);
  }
}
