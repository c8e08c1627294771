/**
 * The adapter of contract.ts, through which etcd's test scripts drive the Raft core, but with a node that checks its invariants
 * after every step.
 */

import type { RaftOptions } from '../../../lib/raft/core/index.js'
import { CheckedNode } from './core/harness.js'

export * from './contract.js'

/** A core whose elections are etcd's, message for message. */
export class RawNode extends CheckedNode {
  constructor(options: RaftOptions) {
    super({ ...options, electionsAsInEtcd: true })
  }
}
