/**
 * Defines an operation of the pairwise tests (`npm run pairs`), which run every operation during and after every other on a
 * simulated cluster.
 */
import type { UnaryMethod } from '../../../../lib/protocol/contract/control.js'
import type { IssuedCommand } from '../simulation/operator.js'
import type { Need, Shape } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

/** Runs the steps of the case that overlap the current operation. */
export type Meanwhile = () => Promise<void>

/**
 * Something that an operator, the load or the app does to the service. It must cope with any state that another operation leaves.
 */
export interface Operation {
  /** The control API's write methods that it calls or causes to be called. */
  readonly methods: readonly UnaryMethod[]
  /** Restricts the operation to one configuration of the service under test. */
  readonly shape?: Shape
  /** The optional parts of the set-up that it requires. */
  readonly needs?: readonly Need[]
  /**
   * Must call `meanwhile` once, while the operation is in progress, and then undo anything that keeps the service from settling.
   */
  play(sim: PairSimulation, meanwhile: Meanwhile): Promise<void>
}

/** A command that changes no container within this time is waiting for something, and counts as in progress too. */
const beginMs = 1_500

/** Resolves once an accepted command has started or ended a container. */
export async function underWay(sim: PairSimulation, { isAccepted }: IssuedCommand): Promise<void> {
  const before = sim.running()
  const hasChanged = (): boolean =>
    sim.running().some((each) => each.state === 'stopping' || !before.includes(each)) || sim.running().length < before.length
  if (isAccepted) await sim.within(beginMs, hasChanged)
}

/** Waits until the command is in progress, runs the overlapping steps, and waits for the command to finish. */
export async function follow(sim: PairSimulation, issued: IssuedCommand, meanwhile: Meanwhile): Promise<void> {
  await underWay(sim, issued)
  await meanwhile()
  await issued.ended
}
