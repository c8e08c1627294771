/** Turns a stroke across the lines of the Raft lab's ring into as few actions as possible, because a challenge counts them. */
import type { ScriptVerb } from './link.js'
import type { LabNetwork } from './network.js'

export type LabMove = readonly [verb: ScriptVerb, ...args: number[]]

export interface Stroke {
  /** The pairs of servers whose lines the stroke crosses. */
  readonly crossed: readonly (readonly [number, number])[]
  /** The servers on each side of the stroke. */
  readonly sides: readonly [readonly number[], readonly number[]]
}

/** Restores the crossed lines if all are cut, and cuts them otherwise. Prefers the actions that a challenge `allows`. */
export function movesOfStroke(
  { crossed, sides: [group, others] }: Stroke,
  network: LabNetwork,
  allows: (verb: ScriptVerb) => boolean,
): LabMove[] {
  const restores = crossed.every(([a, b]) => network.isBlocked(a, b) && network.isBlocked(b, a))
  const lineByLine = crossed.map(([a, b]): LabMove => [restores ? 'mend' : 'cut', a, b])
  if (crossed.length === 0 || crossed.length < group.length * others.length) return lineByLine
  const isWhole = (side: readonly number[]) => side.every((a) => side.every((b) => !network.isBlocked(a, b)))
  const atOnce: LabMove[] = [[restores ? 'join' : 'split', ...group]]
  if (restores && isWhole(group) && isWhole(others)) atOnce.push(['heal'])
  const allowed = atOnce.find(([verb]) => allows(verb))
  return allowed === undefined ? lineByLine : [allowed]
}
