/** The verbs about networks. */

import { checkLabels } from '../../../model/nodes/check-node.js'
import { checkedNote } from '../../../model/object-note.js'
import { inNamespace, type Visibility } from '../../../model/tenants/namespace.js'
import { checkEngineNetwork, checkNetworkName } from '../../../model/traffic/network.js'
import type { Network, networkVerbs } from '../../../protocol/contract/networks.js'
import { findNetwork } from '../../../protocol/store/index.js'
import type { View } from '../../../protocol/store/view.js'
import { within } from '../../../protocol/store/within.js'
import { byName, fits } from './filter.js'
import type { Handlers } from './handlers.js'
import { idFrom } from './object-id.js'
import { presentNetwork } from './present/present.js'
import type { Writer } from './writer.js'

type NetworkVerb = keyof typeof networkVerbs

export function networkHandlers(view: () => View, { submit, once }: Writer): Handlers<NetworkVerb> {
  const shown = (ref: string, visibility: Visibility): Network =>
    presentNetwork(view(), findNetwork(within(view(), visibility), ref))
  return {
    'networks.create': async ({ name, labels, engine, note }, context) => {
      const id = idFrom(context.requestId)
      checkNetworkName(name)
      checkLabels(labels)
      await submit(
        [
          {
            op: 'network.create',
            id,
            name,
            labels,
            ...inNamespace(context.namespace),
            ...(engine !== undefined && { engine: checkEngineNetwork(engine) }),
            ...checkedNote(note),
          },
        ],
        context,
      )
      return shown(id, context)
    },
    'networks.get': async ({ ref }, context) => shown(ref, context),
    'networks.list': async ({ filter }, context) => {
      const found = [...within(view(), context).networks()].filter((network) => fits(network, filter)).sort(byName)
      return { items: found.map((network) => presentNetwork(view(), network)), version: view().version, stale: false }
    },
    'networks.remove': async ({ ref }, context) =>
      await once(context, () => submit([{ op: 'network.remove', id: findNetwork(within(view(), context), ref).id }], context)),
  }
}
