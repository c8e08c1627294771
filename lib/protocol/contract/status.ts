/**
 * The public type and RPC declaration behind `clusterStatus()`. Any manager responds from its own state, even without a quorum.
 * `define.ts` explains the fields of a declaration.
 */

import type { NodeRole } from '../../model/nodes/node.js'
import { defineMethod, returns } from './define.js'

/** One peer's view of itself, the leader and the quorum. */
export interface Status {
  /** The cluster's id. */
  readonly cluster: string
  /** The id of the peer that responded. */
  readonly node: string
  /** The name of that peer. */
  readonly name: string
  /** The role of that peer. */
  readonly role: NodeRole
  /** True if that peer is the leader. */
  readonly leading: boolean
  /** Raft's term, which rises with each election. */
  readonly term: number
  /** The leader's node id. Undefined while no leader is known. */
  readonly leader: string | undefined
  /** The leader's name. */
  readonly leaderName: string | undefined
  /** The last entry of the log that is known to be committed. */
  readonly commitIndex: number
  /** The last entry of the log that has been applied. */
  readonly appliedIndex: number
  /** How many managers vote, how many of them respond, and how many more may fail before writes stop. */
  readonly quorum: {
    /** The number of managers that vote in Raft. */
    readonly voters: number
    /** The number of voting managers that are responsive. */
    readonly reachable: number
    /** How many more voting managers can fail before the cluster loses quorum. */
    readonly mayLose: number
    /** Names the managers whose disks are stalled or that cannot connect to each other, which lowers `mayLose`. */
    readonly why?: string
    /** Set while `mayLose` assumes connections between managers that have not been tested. */
    readonly unknown?: boolean
  }
  /** True while the peer knows no leader. The other fields may then be out of date. */
  readonly stale: boolean
  /** Set on a manager whose disk takes no writes. It applies no changes, so clients move to another manager. */
  readonly diskStalled?: boolean
  /** Set while writes are stored on only one disk, because one manager votes and no standby with a directory keeps up. */
  readonly oneDisk?: boolean
  /** The feature level that all managers support. Newer commands are unavailable until every manager is upgraded. */
  readonly level?: number
}

/**
 * Open to every peer, client and access key. Clients choose their manager by this call, so it has its own limit on calls in
 * flight (`lane`).
 * @internal
 */
export const statusMethods = {
  status: defineMethod({
    result: returns<Status>(),
    effect: 'read',
    stale: 'always',
    access: 'everybody',
    keyRole: 'any',
    lane: 'status',
  }),
}
