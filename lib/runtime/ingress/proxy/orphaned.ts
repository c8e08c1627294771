/** What a kept proxy does without its peer. Pure. */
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

/** A node that only passes clients on has no container to end with. It serves for as long as the cluster waits for a peer. */
export function staysAlone({ containers, hadContainers, servesOtherNodes, aloneMs }: OrphanedProxyState): boolean {
  return containers > 0 || (!hadContainers && servesOtherNodes && aloneMs < peerRestartWaitMs)
}

/** A peer's restart is shorter, and its clients are better held than refused. */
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
