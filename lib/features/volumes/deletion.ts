/** The leader's preparations for deleting a volume's data. A "binding" is the cluster's record of which node has that data. */

import { SkeinError } from '../../base/errors.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { CallContext } from '../../control/manager/api/handlers.js'
import { idFrom } from '../../control/manager/api/object-id.js'
import { type CommandWriter, withoutDeployFence } from '../../control/manager/api/writer.js'
import { lookUpMs } from '../../control/manager/engines/engines.js'
import { unscopedData } from '../../model/data/volume.js'
import { engineDriverOf } from '../../model/nodes/driver-status.js'
import { volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { BindOp } from './transfers/rebind.js'

/**
 * Rejects the deletion unless every node with the data responds. The engines are queried, because a node that has just failed
 * still counts as ready.
 * @param isEverywhere Check all nodes with an engine, since any of them may have a global service's volume.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export async function rejectOfflineNodes(
  { store, engines }: Pick<ControlDeps, 'store' | 'engines'>,
  bindings: readonly string[],
  isEverywhere: boolean,
): Promise<void> {
  const view = store.view()
  const withEngines = isEverywhere ? [...view.nodes()].filter((node) => engineDriverOf(node) !== undefined) : []
  const owners = [
    ...bindings.flatMap((name) => {
      const owner = volumeOwnerOf(view, name)
      return owner === undefined ? [] : { ...owner, what: `volume ${unscopedData(name)}` }
    }),
    ...withEngines.map(({ id, name }) => ({ node: id, nodeName: name, what: "a global service's volume" })),
  ]
  const targets = engines.nodes().filter(({ id }) => owners.some(({ node }) => node === id))
  const responded = new Set((await engines.callAll(targets, 'listVolumes', {}, 2 * lookUpMs)).map(({ node }) => node.id))
  const silent = owners.filter(({ node }) => !responded.has(node))
  const lacksStore = (id: string, node = view.node(id)): boolean => node?.state === 'ready' && engineDriverOf(node) === undefined
  const lines = silent.map(
    ({ node, nodeName, what }) =>
      `${what} is on ${nodeName}, ${lacksStore(node) ? 'whose drivers cannot delete volumes' : 'which is offline'}`,
  )
  const cure = silent.every(({ node }) => lacksStore(node)) ? '' : 'bring the node back, or '
  if (lines.length === 0) return
  const message = `${lines.join('; ')}; ${cure}remove the stack without its volumes; nothing was removed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'node is down', reason: 'node-unavailable' })
}

/**
 * Records that the volume has no data, so that no backup or snapshot captures it half deleted.
 * @returns A function that undoes this, for a deletion that has failed.
 */
export async function withdrawBinding(
  view: StoreView,
  submit: CommandWriter['submit'],
  name: string,
  context: CallContext,
): Promise<() => Promise<unknown>> {
  const { node, hasData, mark, awaits, automatic } = view.volume(name) ?? {}
  // Nothing is withdrawn for a binding without data, one that skein created for an image's VOLUME or an anonymous volume
  // (`automatic`), or one that a restore has partly overwritten.
  if (node === undefined || !hasData || automatic || awaits === 'restore') return async () => undefined
  // Derive new request ids. The caller's id is reserved for the final write, or a retry would be treated as done too early.
  const bind = (step: string, data: Pick<BindOp, 'hasData' | 'mark' | 'awaits'>, call = context) =>
    submit([{ op: 'volume.bind', name, node, ...data }], {
      ...call,
      requestId: idFrom(`${context.requestId} ${step} ${view.version}`),
    })
  const { signal: _, ...unabortable } = context
  await bind('withdraw', { hasData: false })
  return () => bind('restore', { hasData, ...(mark && { mark }), ...(awaits && { awaits }) }, withoutDeployFence(unabortable))
}
