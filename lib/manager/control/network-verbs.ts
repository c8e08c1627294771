/** The verbs about networks. */

import type { ControlVerbs } from '../../contract/control.js'
import type { Network } from '../../contract/networks.js'
import { checkLabels } from '../../model/check-node.js'
import { checkEngineNetwork, checkNetworkName } from '../../model/network.js'
import { resolveNetwork } from '../../store/index.js'
import type { View } from '../../store/view.js'
import { byName, fits } from './filter.js'
import { idFrom } from './object-id.js'
import { presentNetwork } from './present.js'
import type { Handlers, Writer } from './writer.js'

export interface NetworkVerbsWorld extends Writer {
  view(): View
}

type NetworkVerb = Extract<keyof ControlVerbs, `networks.${string}`>

export function networkVerbs({ view, submit, once }: NetworkVerbsWorld): Handlers<NetworkVerb> {
  const shown = (ref: string): Network => presentNetwork(view(), resolveNetwork(view(), ref))
  return {
    'networks.create': async ({ name, labels, engine }, head) => {
      const id = idFrom(head.requestId)
      checkNetworkName(name)
      checkLabels(labels)
      await submit(
        [{ op: 'network.create', id, name, labels, ...(engine !== undefined && { engine: checkEngineNetwork(engine) }) }],
        head,
      )
      return shown(id)
    },
    'networks.get': async ({ ref }) => shown(ref),
    'networks.list': async ({ filter }) => {
      const found = [...view().networks()].filter((network) => fits(network, filter)).sort(byName)
      return { items: found.map((network) => presentNetwork(view(), network)), version: view().version, stale: false }
    },
    'networks.remove': async ({ ref }, head) =>
      await once(head, () => submit([{ op: 'network.remove', id: resolveNetwork(view(), ref).id }], head)),
  }
}
