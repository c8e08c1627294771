/**
 * The Raft log operations that promote and demote nodes, which every manager applies. `node.desire` stores the requested role in
 * `becoming`, and `node.become` completes the change. Both also update the cluster record, which peers watch, so they learn of
 * the change at once. Pure.
 */

import { SkeinError } from '../../../../base/errors.js'
import { boolean, natural, oneOf, string } from '../../../../base/wire/decode.js'
import { levelFor } from '../../../../model/capabilities.js'
import type { ClusterRecord } from '../../../../model/cluster.js'
import type { Node } from '../../../../model/nodes/node.js'
import { processReportFields } from '../../../../model/nodes/voting.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { nodeOf, removeNode } from './ops.js'

/** A manager that was forgotten before this many others is refused like a removed one. */
const forgottenMax = 1_000

export const roleOps = {
  /**
   * Sets the node's desired role. The request may be repeated, or withdrawn before it takes effect.
   * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION when demoting the last manager
   */
  'node.desire': operation({ fields: { id: string, role: oneOf('manager', 'worker') } }, (draft, { id, role }) => {
    const was = nodeOf(draft, id)
    const becoming = role === was.role ? undefined : role
    if (becoming === was.becoming) return
    if (becoming === 'worker' && ![...draft.tables.nodes()].some((other) => other.id !== id && staysManager(other))) {
      const message = `node ${was.name} is the last manager: promote another node first, and wait until it votes`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'last manager', reason: 'quorum-at-risk' })
    }
    draft.write({ kind: 'node', key: id, record: { ...was, becoming, version: draft.version } })
    changeCluster(draft, {})
  }),
  /**
   * Completes a role change: the node joins raft under this id, or has left it. Refused if the desired role has changed.
   * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION if the change was withdrawn or is already complete
   */
  'node.become': operation(
    { fields: { id: string, role: oneOf('manager', 'worker'), raftId: natural } },
    (draft, { id, role, raftId }) => {
      const was = nodeOf(draft, id)
      const { removedRaftIds, demotedNodes } = clusterOf(draft)
      const hasInvalidRaftId = role === 'manager' ? removedRaftIds.includes(raftId) : was.raftId !== raftId
      if (was.becoming !== role || was.role === role || hasInvalidRaftId) {
        const message = `node ${was.name} is not to become a ${role} under raft id ${raftId} any more; look at it again`
        throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'role', reason: 'changed' })
      }
      if (role === 'manager') {
        draft.write({ kind: 'node', key: id, record: { ...was, role, raftId, becoming: undefined } })
        changeCluster(draft, { demotedNodes: demotedNodes.filter((each) => each !== id) })
      } else {
        draft.write({ kind: 'node', key: id, record: { ...was, role, raftId: undefined, becoming: undefined } })
        changeCluster(draft, { removedRaftIds: [...removedRaftIds, raftId], demotedNodes: [...demotedNodes, id] })
      }
    },
  ),
  /**
   * Records that a manager has begun to stop, so that it gets no vote until it restarts. Skips a node that was removed meanwhile.
   */
  'node.stopping': operation({ fields: { id: string, isStopping: boolean } }, (draft, { id, isStopping }) => {
    const was = draft.tables.node(id)
    if (was === undefined || (was.isStopping === true) === isStopping) return
    const { isStopping: _, ...rest } = was
    draft.write({ kind: 'node', key: id, record: isStopping ? { ...rest, isStopping } : rest })
  }),
  /** Records when a manager's process started, which decides who votes. Skips a node that was removed meanwhile. */
  'manager.process': operation(
    { level: levelFor('movingVotes'), fields: { id: string, ...processReportFields } },
    (draft, { id, instance, managers, ageMs, readyForMs }) => {
      const was = draft.tables.node(id)
      if (was === undefined) return
      // A repeated report must not change the order of the managers.
      const startedAtMs = was.process?.instance === instance ? was.process.startedAtMs : draft.atMs - ageMs
      const process = { instance, managers, startedAtMs, ...(readyForMs !== undefined && { readyAtMs: draft.atMs - readyForMs }) }
      draft.write({ kind: 'node', key: id, record: { ...was, process } })
    },
  ),
  /** Removes a manager that has stayed away, unless it has returned meanwhile. */
  'manager.forget': operation({ level: levelFor('movingVotes'), fields: { id: string } }, (draft, { id }) => {
    if (draft.tables.node(id)?.state !== 'down') return
    removeNode(draft, { id })
    changeCluster(draft, { forgottenNodes: [...(clusterOf(draft).forgottenNodes ?? []), id].slice(-forgottenMax) })
  }),
}

function staysManager({ role, becoming }: Node): boolean {
  return role === 'manager' && becoming === undefined
}

function changeCluster(draft: StoreDraft, change: Partial<ClusterRecord>): void {
  draft.write({ kind: 'cluster', key: '', record: { ...clusterOf(draft), ...change, version: draft.version } })
}

function clusterOf(draft: StoreDraft): ClusterRecord {
  const { cluster } = draft.tables
  if (cluster !== undefined) return cluster
  throw new SkeinError('ERR_SKEIN_PRECONDITION', 'there is no cluster yet; found one first', {
    what: 'cluster',
    reason: 'starting',
  })
}
