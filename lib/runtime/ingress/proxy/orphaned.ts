/**
 * The rules for a proxy process that has outlived its peer: how long it keeps running, and when it closes its ports. `aloneMs` is
 * the time since the peer disconnected. Pure.
 */
import { peerRestartWaitMs } from '../../../model/tasks/outliving.js'

export interface OrphanedProxyState {
  /** The node's containers that still run. */
  readonly containers: number
  /** Whether any ran when the peer left. */
  readonly hadContainers: boolean
  /** A published port or a route leads over an open tunnel to a task of another node. */
  readonly servesOtherNodes: boolean
  readonly aloneMs: number
}

/**
 * Whether the proxy keeps running: as long as a container of its node does. On a node that only forwards clients to other nodes,
 * it runs for as long as the cluster waits for a peer to restart.
 */
export function staysAlone({ containers, hadContainers, servesOtherNodes, aloneMs }: OrphanedProxyState): boolean {
  return containers > 0 || (!hadContainers && servesOtherNodes && aloneMs < peerRestartWaitMs)
}

/** Longer than a peer's restart, during which clients are better kept waiting than refused. */
const closeAfterMs = 10_000

/**
 * Whether to close the public ports on which nothing works. Without its peer a proxy learns of no new task. A refused connection
 * makes clients try another server, and an error response does not.
 */
export function closesDeadPorts({
  aloneMs,
  hasOtherNodes,
}: {
  readonly aloneMs: number
  readonly hasOtherNodes: boolean
}): boolean {
  return hasOtherNodes && aloneMs >= closeAfterMs
}
