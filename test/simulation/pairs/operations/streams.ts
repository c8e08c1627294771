/**
 * Operations for the pairwise tests in which clients hold long-lived streams open, so that a stopping task keeps draining. A
 * rollback must finish without waiting for them. `meanwhile` runs the overlapping operation.
 */
import { isRolling } from '../simulation/operator.js'
import { names } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { type Operation, underWay } from './operation.js'
import { issueRollout } from './rollouts.js'

/** Ample for three replicas, and half of the default drain time. */
const rollbackMs = 15_000

export const streams = {
  'open-streams': { methods: [], shape: 'start-first', play: withStreams },
  'rollback-under-streams': {
    methods: ['rollouts.rollback'],
    shape: 'start-first',
    needs: ['history'],
    async play(sim, meanwhile) {
      const { operator, cluster, time, checker } = sim
      const { ended } = await withStreams(sim, async () => {
        const issued = await issueRollout(sim, 'rollback', () => cluster.services.rollback(names.service))
        const sinceMs = time.nowMs
        const [isOver] = await Promise.all([
          sim.within(rollbackMs, async () => !isRolling(await operator.read())),
          underWay(sim, issued).then(meanwhile),
        ])
        if (issued.isAccepted && !isOver)
          checker.finds({
            promise: 'settling',
            kind: 'late-rollout',
            sinceMs,
            hosts: sim.hostsOf(undefined, sinceMs),
            text: 'the rollback waits for open streams',
          })
        return issued
      })
      await ended
    },
  },
} satisfies Record<string, Operation>

/** Each running task has a stream until `work` ends. */
async function withStreams<T>(sim: PairSimulation, work: () => Promise<T>): Promise<T> {
  const closed = Promise.withResolvers<void>()
  sim.record('visitors open streams')
  for (const container of sim.running()) container.stream = closed.promise
  const result = await work()
  sim.record('the streams close')
  closed.resolve()
  return result
}
