// @ts-check
// The places of the members, and the paths between them. Members stand on a circle, clockwise from the top.

/** @typedef {{ x: number, y: number }} Point */
/** @typedef {Point & { width: number, height: number, margin: number }} Box A rectangle around a point, with a rounded margin. */

/** The room for the labels around the circle. */
const MARGIN = { x: 175, y: 64 };

/**
 * @param {Box} a
 * @param {Box} b
 */
export function overlaps(a, b) {
  const x = Math.max(Math.abs(a.x - b.x) - (a.width + b.width) / 2, 0);
  const y = Math.max(Math.abs(a.y - b.y) - (a.height + b.height) / 2, 0);
  return x * x + y * y < (a.margin + b.margin) ** 2;
}

export class Circle {
  /**
   * @param {number} count The number of members.
   * @param {boolean} isRing Whether the path between two neighbors follows the circle.
   */
  constructor(count, isRing) {
    this.count = count;
    this.isRing = isRing && count > 2;
    this.radius = count <= 3 ? 200 : count <= 5 ? 185 : 205;
    /** The radius of a member. */
    this.size = count <= 5 ? 34 : count <= 9 ? 28 : 22;
    /** Half of the distance between two neighbors. */
    this.gap = this.radius * Math.sin(Math.PI / count);
  }

  /** The value of `viewBox` that contains all members and their labels. */
  get frame() {
    const places = Array.from({ length: this.count }, (_, member) => this.place(member));
    const bottom = this.isRing ? this.radius - MARGIN.y / 2 : Math.max(...places.map(({ y }) => y));
    const right = Math.max(...places.map(({ x }) => x)) + this.size + (this.count <= 3 ? 70 : MARGIN.x);
    const top = -this.radius - this.size - MARGIN.y;

    const height = Math.max(bottom, ...places.map(({ y }) => y)) + this.size + MARGIN.y - top;
    return [-right, top, 2 * right, height].join(" ");
  }

  /**
   * @param {number} member A fraction lies between two members.
   * @returns {Point}
   */
  place(member, radius = this.radius) {
    const angle = (2 * Math.PI * member) / this.count;
    return { x: radius * Math.sin(angle), y: -radius * Math.cos(angle) };
  }

  /**
   * Returns 1 or -1 if the path follows the circle clockwise or against it, and 0 if it is straight.
   * @param {number} from
   * @param {number} to
   */
  turn(from, to) {
    if (!this.isRing) return 0;
    if ((from + 1) % this.count === to) return 1;
    return (to + 1) % this.count === from ? -1 : 0;
  }

  /**
   * Returns a point of a path, and the direction there in degrees.
   * @param {number} from
   * @param {number} to
   * @param {number} progress From 0 to 1.
   * @param {number} aside The distance to the right of the path.
   */
  along(from, to, progress, aside = 0) {
    const here = this.#point(from, to, progress);
    const ahead = this.#point(from, to, progress + 0.01);
    const angle = Math.atan2(ahead.y - here.y, ahead.x - here.x);

    return { x: here.x - aside * Math.sin(angle), y: here.y + aside * Math.cos(angle), degrees: (angle * 180) / Math.PI };
  }

  /**
   * Converts a distance into a share of a path.
   * @param {number} from
   * @param {number} to
   * @param {number} distance
   */
  share(from, to, distance) {
    const [start, end] = [this.place(from), this.place(to)];
    const length = this.turn(from, to) ? (2 * Math.PI * this.radius) / this.count : Math.hypot(end.x - start.x, end.y - start.y);
    return distance / length;
  }

  /**
   * @param {number} from
   * @param {number} to
   * @param {number} progress
   * @returns {Point}
   */
  #point(from, to, progress) {
    const turn = this.turn(from, to);
    if (turn) return this.place(from + turn * progress);

    const [start, end] = [this.place(from), this.place(to)];
    return { x: start.x + (end.x - start.x) * progress, y: start.y + (end.y - start.y) * progress };
  }
}
