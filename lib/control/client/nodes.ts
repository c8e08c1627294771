/** The client's `cluster.nodes` API, which inspects, labels, drains, promotes and removes nodes through RPCs to a manager. */

import { rejectBareNumber } from '../../model/option-mistakes.js'
import { listenerOf } from '../../model/options.js'
import { rejectEviction } from '../../model/tasks/eviction.js'
import type { DrainRefusal } from '../../model/tasks/service-plan.js'
import { signalOf } from '../../protocol/contract/call-options.js'
import type { DrainCall, Node, Nodes } from '../../protocol/contract/nodes.js'
import type { ClientCalls } from './calls.js'
import { requestDrain, requestLabels } from './drain.js'
import { completeNode } from './with-reasons.js'

/** Moves all volume data off a node, and waits until that is done. */
export type Evacuate = (
  calls: ClientCalls,
  node: string,
  o: Pick<DrainCall, 'signal' | 'onProgress' | 'onWarning'>,
) => Promise<void>

export function nodesOver(calls: ClientCalls, evacuate: Evacuate): Nodes {
  const { caller, checkWait, call, done } = calls
  return {
    get: (ref, o) => call('nodes.get', { ref }, o),
    list: (o) => call('nodes.list', {}, o),
    checkHosts: ({ node, ...o } = {}) =>
      call(
        'hosts.check',
        node === undefined ? {} : { ref: node },
        { deadlineMs: 60_000, ...o },
        { name: 'nodes.checkHosts', own: ['node'] },
      ),
    async drain(ref, o, ...extra) {
      rejectBareNumber('nodes.drain', o, 'timeoutMs', extra)
      checkWait('nodes.drain', o)
      if (o?.moveVolumes === true) {
        const check = async (isDue: (refusal: DrainRefusal) => boolean): Promise<void> => {
          const plans = o.force ? [] : (await call('nodes.planDrain', { ref }, signalOf(o), { name: 'nodes.drain' })).items
          rejectEviction(`the drain of ${ref}`, plans.flatMap(({ refusal }) => refusal ?? []).filter(isDue))
        }
        await check(({ isMovable }) => !isMovable)
        await evacuate(calls, ref, { ...signalOf(o), ...listenerOf(o), ...(o.onProgress && { onProgress: o.onProgress }) })
        // Some data may have found no other node. The leader would advise the moves that were just tried.
        await check(() => true)
      }
      const drain = (): Promise<Node> => requestDrain(caller, ref, o).then(completeNode)
      // With `wait`, `done` also waits until all tasks on the node have exited.
      const node = await done(o, drain, ({ id }) => ({ type: 'drained', node: id }))
      return o?.wait === true ? await call('nodes.get', { ref: node.id }, signalOf(o)) : node
    },
    planDrain: async (ref, o) => (await call('nodes.planDrain', { ref }, o)).items,
    pause: (ref, o) => call('nodes.availability', { ref, availability: 'pause' }, o, { name: 'nodes.pause' }).then(completeNode),
    activate: (ref, o) =>
      call('nodes.availability', { ref, availability: 'active' }, o, { name: 'nodes.activate' }).then(completeNode),
    label: (ref, labels, o) => requestLabels(caller, ref, labels, o).then(completeNode),
    promote: (ref, o) => call('nodes.role', { ref, role: 'manager' }, o, { name: 'nodes.promote' }).then(completeNode),
    demote: (ref, o) => call('nodes.role', { ref, role: 'worker' }, o, { name: 'nodes.demote' }).then(completeNode),
    remove: async (ref, o) => void (await call('nodes.remove', { ref, force: o?.force ?? false }, o, { own: ['force'] })),
  }
}
