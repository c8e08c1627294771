/**
 * Test fixtures for scheduling services with volumes. `BenchCluster` has the leader's real store and scheduler, but its nodes are
 * only records. `level` is the cluster's feature level, the protocol version that decides which features are enabled.
 */
import assert from 'node:assert/strict'
import type { Mount } from '../../../lib/model/data/mount.js'
import { BenchCluster } from '../control/orchestrator/bench-cluster.js'

export function clusterOfThree(level = 3): { cluster: BenchCluster; nodes: string[] } {
  const cluster = new BenchCluster()
  const nodes = cluster.nodes(3, { drivers: ['docker'] })
  // Make each node report a release that supports the level.
  for (const { id, description } of [...cluster.tables.nodes()]) {
    assert(description)
    const software = { version: '0.5.0', level: Math.max(5, level) }
    cluster.apply({ op: 'node.status', id, state: 'ready', message: '', description: { ...description, software } })
  }
  cluster.apply({ op: 'cluster.level', level })
  return { cluster, nodes }
}

/**
 * A service spec that mounts these sources. One that begins with a slash is a bind mount whose path skein creates, and any other
 * is a volume.
 */
export function mounting(replicas: number, sources: readonly string[], more: object = {}) {
  const mounts = sources.map(
    (source, index): Mount =>
      source.startsWith('/')
        ? { type: 'bind', source, target: `/${index}`, createSource: true, ...more }
        : { type: 'volume', source, target: `/${index}`, ...more },
  )
  return { replicas, task: { image: 'db', mounts } }
}
