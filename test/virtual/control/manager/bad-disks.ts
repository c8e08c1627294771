/** Managers in virtual time whose Raft logs can be made slow, or hang. */
import type { Test } from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import type { PeerOptions } from '../../../../lib/index.js'
import { RaftRunner } from '../../../../lib/raft/runner/index.js'
import { RaftDisk } from '../../../../lib/raft/wal/index.js'
import { TestNode } from '../../../cluster/test-nodes.js'
import { network } from '../../network.js'
import { freshDir, pass } from '../../support.js'

export const hangs = Number.POSITIVE_INFINITY

/** Makes one node for each letter of `names`, and starts none. `syncMsOf` sets, by name, how long a write takes. */
export function nodesWithBadDisks(t: Test, names: string, options: PeerOptions) {
  const nodes = [...names].map(
    (name) => new TestNode(name, freshDir(t), { network, options: { logger: silentLogger, ...options } }),
  )
  const [syncMsOf, runners] = [new Map<string, number>(), new Map<string, RaftRunner>()]
  const repaired = Promise.withResolvers<void>()
  const nameAt = (dir: string): string => nodes.find((node) => dir.startsWith(node.dir))?.name ?? ''
  const [openDisk, openRunner] = [RaftDisk.open.bind(RaftDisk), RaftRunner.openResolved.bind(RaftRunner)]
  t.capture(RaftDisk, 'open', async (given: Parameters<typeof openDisk>[0]) => {
    const opened = await openDisk(given)
    const append = opened.disk.append.bind(opened.disk)
    opened.disk.append = async (batches) => {
      const syncMs = syncMsOf.get(nameAt(given.dir)) ?? 0
      if (syncMs > 0) await (syncMs === hangs ? repaired.promise : pass(syncMs))
      await append(batches)
    }
    return opened
  })
  t.capture(RaftRunner, 'openResolved', async (given: Parameters<typeof openRunner>[0]) => {
    const runner = await openRunner(given)
    runners.set(nameAt(given.dir), runner)
    return runner
  })
  t.teardown(() => {
    syncMsOf.clear()
    repaired.resolve()
    return Promise.all(nodes.map((node) => node.stop()))
  })
  const raftOf = (name: string): RaftRunner => runners.get(name) as RaftRunner
  const votersBy = (name: string): string =>
    [...names].filter((each) => raftOf(name).status().conf.voters.includes(raftOf(each).status().id)).join('')
  return { nodes, syncMsOf, raftOf, votersBy }
}
