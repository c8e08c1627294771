/** The state of the cluster as one peer sees it. */

import type { NodeRole } from '../model/node.js'
import { returns, verb } from './define.js'
import { nothing } from './schemas.js'

export interface Status {
  readonly cluster: string
  readonly node: string
  readonly name: string
  readonly role: NodeRole
  readonly leading: boolean
  readonly term: number
  readonly leader: string | undefined
  readonly leaderName: string | undefined
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly quorum: { readonly voters: number; readonly reachable: number; readonly mayLose: number }
  readonly stale: boolean
  /**
   * The feature level that all managers support. Newer commands are unavailable until every manager is upgraded. Release 0.1.0
   * has level 1 and omits the field.
   */
  readonly level?: number
}

/** @internal */
export const statusVerbs = {
  status: verb({
    params: nothing,
    result: returns<Status>(),
    effect: 'read',
    stale: 'always',
    access: 'everybody',
    level: 1,
    lane: 'status',
  }),
}
