/** Measures how long the detection of a killed process takes. */
import { until } from '../raft/cluster.js'
import type { Member, MemberGroup } from './group.js'
import { monotonicMs } from './monotonic.js'

/** Time until the first and the last survivor detected the death. */
export interface Known {
  readonly firstMs: number
  readonly allMs: number
}

/** Pause between kills, to let gossip settle. */
const restMs = 2000

/** Kills one member, waits until all others declare it dead, restarts it, and waits until all see it alive. */
export async function killOne(group: MemberGroup, victim: Member): Promise<Known> {
  const countBefore = group.accusations.length
  const atMs = monotonicMs()
  group.signal(victim, 'SIGKILL')
  const heardMs = new Map<string, number>()
  await until(`all know that ${victim.node} died`, () => {
    for (const { type, observer, subject, atMs: when } of group.accusations.slice(countBefore))
      if (type === 'failed' && subject === victim.node && !heardMs.has(observer)) heardMs.set(observer, when - atMs)
    return heardMs.size >= group.size - 1
  })
  await group.start(victim.number)
  await group.untilComplete()
  await new Promise((resolve) => setTimeout(resolve, restMs))
  return { firstMs: Math.min(...heardMs.values()), allMs: Math.max(...heardMs.values()) }
}
