/**
 * The Raft log operations that track a node's drain (moving its tasks elsewhere) and the shutdown of its host. Every manager
 * applies them deterministically.
 */

import { array, boolean, natural, number, string } from '../../../../base/wire/decode.js'
import { stoppedNamesMax } from '../../../../model/tasks/rollout.js'
import { operation } from '../../operation.js'

export const drainOps = {
  /**
   * Sets the drain's deadline, after the `node.update` that drains the node. With `isHolding`, tasks that no other node can take
   * keep running until then.
   */
  'node.drain': operation(
    { fields: { id: string, timeoutMs: natural, isHolding: boolean } },
    (draft, { id, timeoutMs, isHolding }) => {
      const node = draft.tables.node(id)
      if (node?.availability !== 'drain') return
      const drain = { untilMs: draft.atMs + timeoutMs, isHolding, isExpired: false, stopped: node.drain?.stopped ?? [] }
      draft.write({ kind: 'node', key: id, record: { ...node, drain } })
    },
  ),
  /**
   * Names tasks that the drain ending at `untilMs` stops without a replacement.
   * Skips a drain that was ended or given more time after the operation was planned.
   */
  'node.drained': operation(
    { fields: { id: string, untilMs: number, stopped: array(string), isExpired: boolean } },
    (draft, { id, untilMs, stopped: more, isExpired }) => {
      const node = draft.tables.node(id)
      if (node?.drain?.untilMs !== untilMs) return
      const stopped = [...new Set([...node.drain.stopped, ...more])].slice(0, stoppedNamesMax)
      draft.write({ kind: 'node', key: id, record: { ...node, drain: { ...node.drain, isExpired, stopped } } })
    },
  ),
  /** Sets or clears `Node.shutdownAtMs`. Skips a node that was removed meanwhile. */
  'node.shutdown': operation({ fields: { id: string, isShuttingDown: boolean } }, (draft, { id, isShuttingDown }) => {
    const node = draft.tables.node(id)
    if (node === undefined || (node.shutdownAtMs !== undefined) === isShuttingDown) return
    const { shutdownAtMs: _, ...rest } = node
    draft.write({ kind: 'node', key: id, record: isShuttingDown ? { ...rest, shutdownAtMs: draft.atMs } : rest })
  }),
}
