/** Tests `handOver`, with which a leader that is shutting down transfers its leadership to another manager. */
import t from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { type DepartureDeps, handOver } from '../../../../../lib/control/manager/members/departure.js'

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/**
 * Three managers with the leader `a`. No leadership transfer ever completes. `tried` collects the Raft id of each transfer's
 * target, and `leave` makes membership report that a manager has left.
 */
function leader() {
  const left = new Set<string>()
  const tried: number[] = []
  const listeners = new Set<() => void>()
  const names = ['a', 'b', 'c']
  const voters = [1, 2, 3]
  const deps = {
    node: 'a',
    logger: silentLogger,
    features: () => ({ all: [] }),
    raft: {
      status: () => ({
        id: 1,
        role: 'leader',
        conf: { voters },
        commitIndex: 9,
        progress: new Map(),
        quorum: { answering: voters },
      }),
      transferLeadership: (to: number) => {
        tried.push(to)
        return Promise.withResolvers<void>().promise
      },
    },
    links: { nodeOf: (id: number) => names[id - 1] },
    pool: { link: () => ({}), observe: () => () => undefined },
    membership: {
      member: (node: string) => ({ state: left.has(node) ? 'left' : 'alive' }),
      observe: (changed: () => void) => {
        listeners.add(changed)
        return () => listeners.delete(changed)
      },
    },
    managerRecords: () => names.map((id, at) => ({ id, role: 'manager', state: 'ready', raftId: at + 1 })),
  } as unknown as DepartureDeps
  const leave = async (node: string): Promise<void> => {
    left.add(node)
    for (const listener of [...listeners]) listener()
    await settled()
  }
  return { deps, tried, leave, listeners }
}

t.test('a leader neither waits for nor transfers to a manager that is also leaving', async (t) => {
  const all = leader()
  const done = handOver(all.deps)
  t.strictSame(all.tried, [2])
  await all.leave('b')
  t.strictSame(all.tried, [2, 3])
  await all.leave('c')
  await done
  t.equal(all.listeners.size, 0)
  const last = leader()
  await last.leave('b')
  await last.leave('c')
  await handOver(last.deps)
  t.strictSame(last.tried, [])
})
