/**
 * The RPC handlers for a purge, which deletes a namespace with everything in it. One lists what would be deleted. The other marks
 * the namespace, and a controller on the leader then does the work.
 */

import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import type { CommandWriter } from '../../control/manager/api/writer.js'
import { engineDriverOf } from '../../model/nodes/driver-status.js'
import type { NamespaceContent } from '../../protocol/contract/namespaces.js'
import { contentsOf, findNamespace } from '../../protocol/store/resources/namespace/queries.js'
import type { Store } from '../../protocol/store/store.js'
import { type PurgeMethod, rejectDefaultNamespace } from './handlers.js'
import { volumeHolders } from './purge-plan.js'

const namesMax = 100

export function purgeHandlers(
  store: Pick<Store, 'view' | 'time'>,
  { submit, once }: CommandWriter,
  volumes: Handlers<'volumes.list'>,
): Handlers<PurgeMethod> {
  const view = () => store.view()
  const listed = async (name: string, { seesAll: _, ...context }: CallContext): Promise<readonly NamespaceContent[]> => {
    rejectDefaultNamespace(name, 'removed')
    findNamespace(view(), name)
    // Only the engines know the volumes of global services.
    const { items } = await volumes['volumes.list']({ loose: true }, { ...context, namespace: name, isClusterWide: false })
    const isDown = (node = ''): boolean => view().node(node)?.state === 'down'
    // Only a driver with a store can delete data.
    const left = items.filter(({ node = '' }) => {
      const record = view().node(node)
      return record !== undefined && engineDriverOf(record) === undefined
    })
    const all = {
      ...contentsOf(view(), name),
      volumes: items
        .filter((each) => !left.includes(each))
        .map((each) => (isDown(each.node) ? `${each.name} on ${each.nodeName} which is down` : each.name)),
      'volumes whose data stays, because their driver cannot delete it': left.map((each) => `${each.name} on ${each.nodeName}`),
      'retired volumes': [...view().dataCopies()].flatMap((each) =>
        each.retired && each.namespace === name && !each.isDropped ? each.id : [],
      ),
      'data on nodes that are away': volumeHolders(view(), name, store.time.now()).flatMap((node) =>
        node.state === 'ready' ? [] : node.name,
      ),
      'histories of stacks': [...new Set(Array.from(view().releasesIn(name), ({ stack }) => stack))],
      'access keys': Array.from(view().accessKeysIn(name), (key) => key.name),
    }
    return Object.entries(all).flatMap(([sort, names]) =>
      names.length === 0 ? [] : { sort, count: names.length, names: names.slice(0, namesMax) },
    )
  }
  return {
    'namespaces.contents': ({ name }, context) => listed(name, context),
    'namespaces.purge': async ({ name }, context) => {
      let contents: readonly NamespaceContent[] = []
      await once(context, async () => {
        contents = await listed(name, context)
        await submit([{ op: 'namespace.purge', name }], context)
      })
      return contents
    },
  }
}
