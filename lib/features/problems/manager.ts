import { managerFeature } from '../../control/manager/feature.js'
import type { DeskWorld } from './collector.js'
import { problemHandlers } from './handlers.js'
import { Lookout } from './monitor.js'
import { coreProblems } from './of-core.js'

/** The list of all features' problems, and its webhook. Every manager looks for problems. */
export function problemsManager(world: DeskWorld) {
  const lookout = new Lookout(world)
  const { desk } = lookout
  world.observeLeader((leader) => desk.leaderIs(leader))
  return managerFeature({
    handlers: problemHandlers(world, lookout),
    problems: coreProblems,
    offers: {
      unrecordedSilence: () => desk.unrecordedSilence(),
      openProblem: (id: string) => desk.look().find((each) => each.id === id),
    },
    start: () => lookout.start(),
    stop: () => lookout.stop(),
  })
}
