import type { UnaryMethod } from '../../../lib/protocol/contract/control.js'
import type { IssuedCommand } from '../simulation/operator.js'
import type { Need, Shape } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

/** Plays whatever the case does during an operation. */
export type Meanwhile = () => Promise<void>

/** Something that an operator, the load or the app does to the service. It must cope with any state, and expects nothing. */
export interface Operation {
  /** The writing methods that it calls or causes. */
  readonly methods: readonly UnaryMethod[]
  /** The only shape to which it can apply. */
  readonly shape?: Shape
  readonly needs?: readonly Need[]
  /** Calls `meanwhile` once, when it is under way. Then it lifts its own blockers, and ends. */
  play(sim: PairSimulation, meanwhile: Meanwhile): Promise<void>
}

/** A command that changes no container within this time waits for something, and so is under way too. */
const beginMs = 1_500

/** Resolves once an accepted command has started or ended a container. */
export async function underWay(sim: PairSimulation, { isAccepted }: IssuedCommand): Promise<void> {
  const before = sim.running()
  const hasChanged = (): boolean =>
    sim.running().some((each) => each.state === 'stopping' || !before.includes(each)) || sim.running().length < before.length
  if (isAccepted) await sim.within(beginMs, hasChanged)
}

/** The usual course of an operation that is one command. */
export async function follow(sim: PairSimulation, issued: IssuedCommand, meanwhile: Meanwhile): Promise<void> {
  await underWay(sim, issued)
  await meanwhile()
  await issued.ended
}
