/** 2D geometry for drawing the Raft lab's ring of servers as SVG, and for finding the connections that a drag crosses. */

export interface Point {
  readonly x: number
  readonly y: number
}

/** The point at a fraction of a full turn around the origin, clockwise from the top. */
export function onCircle(turn: number, radius: number): Point {
  return { x: Math.sin(turn * 2 * Math.PI) * radius, y: -Math.cos(turn * 2 * Math.PI) * radius }
}

export function distance(a: Point, b: Point): number {
  return Math.hypot(b.x - a.x, b.y - a.y)
}

/** The point `ahead` units from `from` towards `to`, and `aside` units to the right. */
export function pointAlong(from: Point, to: Point, ahead: number, aside = 0): Point {
  const length = distance(from, to) || 1
  const [x, y] = [(to.x - from.x) / length, (to.y - from.y) / length]
  return { x: from.x + x * ahead - y * aside, y: from.y + y * ahead + x * aside }
}

/** Whether the segments ab and cd intersect. */
export function segmentsIntersect(a: Point, b: Point, c: Point, d: Point): boolean {
  return sideOfLine(a, b, c) * sideOfLine(a, b, d) < 0 && sideOfLine(c, d, a) * sideOfLine(c, d, b) < 0
}

export function pathThrough(...points: Point[]): string {
  return `M${points.map(({ x, y }) => `${x} ${y}`).join('L')}`
}

/** Positive on one side of the line through a and b, and negative on the other. */
export function sideOfLine(a: Point, b: Point, point: Point): number {
  return (b.x - a.x) * (point.y - a.y) - (b.y - a.y) * (point.x - a.x)
}
