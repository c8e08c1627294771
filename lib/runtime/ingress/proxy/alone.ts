/** How long a kept proxy goes on without its peer. Pure. */
import { keptWaitMs } from '../../../model/tasks/outliving.js'

export interface Alone {
  /** The node's containers that still run. */
  readonly containers: number
  /** Whether any ran when the peer left. */
  readonly hadContainers: boolean
  /** A published port or a route leads over an open tunnel to a task of another node. */
  readonly servesOtherNodes: boolean
  readonly aloneMs: number
}

/** A node that only passes clients on has no container to end with. It serves for as long as the cluster waits for a peer. */
export function staysAlone({ containers, hadContainers, servesOtherNodes, aloneMs }: Alone): boolean {
  return containers > 0 || (!hadContainers && servesOtherNodes && aloneMs < keptWaitMs)
}
