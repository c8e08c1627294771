import type { RebuildRecord } from './data/rebuild.js'
import type { Access } from './nodes/access.js'
import { checkSchema, integerInRange, number, object, plainData } from './validate.js'

/** The replicated record of the cluster itself: its identity, trust data, settings and former members. */
export interface ClusterRecord {
  readonly id: string
  readonly createdAtMs: number
  /** Root certificates and join tokens, with their secrets encrypted. */
  readonly access: Access
  readonly settings: ClusterSettings
  /** Ids of removed nodes. These ids are refused permanently. */
  readonly removedNodes: readonly string[]
  /** Raft ids of managers that were removed or demoted. These ids are never reused. */
  readonly removedRaftIds: readonly number[]
  readonly version: number
  /** Former managers that are now workers. Their manager certificates are accepted only for renewal. */
  readonly demotedNodes: readonly string[]
  /**
   * Ephemeral workers (those without a data directory) whose records were deleted. They are refused until their certificates
   * expire.
   */
  readonly formerNodes: readonly FormerNode[]
  /** The latest of `removedNodes` that were only forgotten after a day away. Their peers join again as new nodes. */
  readonly forgottenNodes?: readonly string[]
  /** The feature level. Absent means 1. See `model/level`. */
  readonly level?: number | undefined
  /**
   * How many managers were expected when the cluster was bootstrapped (the `expect` option). Managers that were started without
   * the option use this.
   */
  readonly expect?: number
  /** The leader's memory for the cache, if an operator has set it. */
  readonly cacheBytes?: number
  /** The range from which routed networks get their subnets, if an operator has set it. */
  readonly routedPool?: string
  /** The wall times at which an admin last rotated each join token. */
  readonly managerTokenAtMs?: number
  readonly workerTokenAtMs?: number
  /** The ids of the clusters from whose backups this one was restored, newest first. The Docker engines still have their images. */
  readonly restoredFrom?: readonly string[]
  /** Set if this cluster was bootstrapped from an off-site backup. */
  readonly rebuild?: RebuildRecord
}

export interface FormerNode {
  readonly id: string
  /** When the node's last certificate expires, in milliseconds since 1970. */
  readonly untilMs: number
}

/** Ids that every peer refuses: removed nodes and deleted ephemeral workers. */
export function rejectedNodes({
  removedNodes,
  formerNodes,
}: Pick<ClusterRecord, 'removedNodes' | 'formerNodes'>): readonly string[] {
  return formerNodes.length === 0 ? removedNodes : [...removedNodes, ...formerNodes.map(({ id }) => id)]
}

/** Finds newly refused node ids in successive versions of the cluster record. */
export class RejectedNodeTracker {
  #seen: ClusterRecord | undefined
  #known: ReadonlySet<string> = new Set()

  /** Returns the ids that have become refused since the previous call. */
  since(cluster: ClusterRecord | undefined): readonly string[] {
    if (cluster === undefined || cluster === this.#seen) return []
    this.#seen = cluster
    const before = this.#known
    this.#known = new Set(rejectedNodes(cluster))
    return [...this.#known].filter((id) => !before.has(id))
  }
}

export function isNodeRejected(
  { removedNodes, formerNodes }: Pick<ClusterRecord, 'removedNodes' | 'formerNodes'>,
  node: string,
): boolean {
  return removedNodes.includes(node) || formerNodes.some(({ id }) => id === node)
}

export interface ClusterSettings {
  /** Milliseconds between a worker's heartbeats. Default 1,000. */
  readonly heartbeatMs: number
  /** Missed heartbeats before an unresponsive worker's node is degraded: heartbeatMs × graceFactor. Default 3. */
  readonly graceFactor: number
  /**
   * Milliseconds of silence after which a worker is down without other evidence. Shorter pauses are tolerated. Default 30,000.
   */
  readonly pauseToleranceMs: number
  /** Ended tasks kept per slot, for history. Default 5. */
  readonly taskHistory: number
}

export const defaultClusterSettings: ClusterSettings = {
  heartbeatMs: 1000,
  graceFactor: 3,
  pauseToleranceMs: 30_000,
  taskHistory: 5,
}

const settingsSchema = object({
  heartbeatMs: integerInRange(10, 600_000, 'milliseconds'),
  graceFactor: number(1.5, 100, 'missed heartbeats'),
  pauseToleranceMs: integerInRange(100, 3_600_000, 'milliseconds'),
  taskHistory: integerInRange(0, 1000, 'ended tasks kept per slot'),
})

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC with the setting's path */
export function checkClusterSettings(value: unknown, path = 'settings'): ClusterSettings {
  return checkSchema(settingsSchema, plainData(value, path), path)
}
