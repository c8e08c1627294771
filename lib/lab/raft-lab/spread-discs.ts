/** Keeps the messages on the Raft lab's ring from hiding each other, or a server. */

export interface Circle {
  readonly x: number
  readonly y: number
  readonly radius: number
}

/** Small steps let a disc slide around another while they move. */
const step = 2
const directions = 16

/** Moves each disc to the nearest place where it overlaps no obstacle and no earlier disc. */
export function spreadDiscs<Disc extends Circle>(discs: readonly Disc[], obstacles: readonly Circle[]): Disc[] {
  const taken = [...obstacles]
  return discs.map((disc) => {
    const placed = { ...disc, ...nearestFreePlace(disc, taken) }
    taken.push(placed)
    return placed
  })
}

function nearestFreePlace(disc: Circle, taken: readonly Circle[]): Pick<Circle, 'x' | 'y'> {
  for (let reach = 0; ; reach += step) {
    for (let turn = 0; turn < directions; turn++) {
      const angle = (2 * Math.PI * turn) / directions
      const [x, y] = [disc.x + reach * Math.cos(angle), disc.y + reach * Math.sin(angle)]
      if (!taken.some((other) => (other.x - x) ** 2 + (other.y - y) ** 2 < (other.radius + disc.radius) ** 2)) return { x, y }
    }
  }
}
