/**
 * Test fixtures for scheduling services with volumes. `BenchCluster` has the leader's real store and scheduler, but its nodes are
 * only records.
 */
import { releaseLevel } from '../../../lib/base/version.js'
import type { Mount } from '../../../lib/model/data/mount.js'
import { BenchCluster } from '../control/orchestrator/bench-cluster.js'

export function clusterOfThree(level = releaseLevel): { cluster: BenchCluster; nodes: string[] } {
  const cluster = new BenchCluster({ level })
  return { cluster, nodes: cluster.nodes(3, { drivers: ['docker'] }) }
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
