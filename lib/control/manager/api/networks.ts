/**
 * The manager's RPC handlers for networks. On a routed network each task has its own IP address, so creating one also chooses a
 * subnet.
 */

import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { SkeinError } from '../../../base/errors.js'
import { checkLabels } from '../../../model/nodes/check-node.js'
import { checkedNote } from '../../../model/object-note.js'
import { checkMtu, checkRoutedPool, defaultMtu, mtuOption } from '../../../model/routed/network.js'
import { inNamespace, type Visibility } from '../../../model/tenants/namespace.js'
import { checkEngineNetwork, checkNetworkName } from '../../../model/traffic/network.js'
import { formatSubnet } from '../../../model/traffic/subnet.js'
import type { Network, networkMethods } from '../../../protocol/contract/networks.js'
import type { Op } from '../../../protocol/store/command.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { findNetwork } from '../../../protocol/store/queries.js'
import { rejectTakenName } from '../../../protocol/store/resources/network/ops.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ControlDeps } from './deps.js'
import { byName, matchesListFilter } from './filter.js'
import type { CallContext, Handlers } from './handlers.js'
import { idFrom } from './object-id.js'
import { presentNetwork } from './present/present.js'
import { awaitNodeReports, chooseSubnets, presentRouting, surveyHosts } from './routed-networks.js'
import type { CommandWriter } from './writer.js'

type NetworkMethod = keyof typeof networkMethods

export function networkHandlers(deps: ControlDeps, { submit, once }: CommandWriter): Handlers<NetworkMethod> {
  const view = (): StoreView => deps.store.view()
  const present = (ref: string, visibility: Visibility): Network => {
    const network = findNetwork(namespaceView(view(), visibility), ref)
    const routed = view().routedNetwork(network.id)
    return { ...presentNetwork(view(), network), ...(routed && { routing: presentRouting(view(), routed) }) }
  }
  /** Two concurrent creations could otherwise choose the same subnet, and the second would fail. */
  const oneAtATime = limitConcurrency(1)
  const createRouted = async (op: Extract<Op, { op: 'network.create' }>, context: CallContext): Promise<void> => {
    rejectTakenName(view(), op.name, op.namespace)
    const { ranges, mtu } = await surveyHosts(deps, [op], context)
    const isDerived = mtu !== defaultMtu && op.engine?.driverOptions?.[mtuOption] === undefined
    const more: Op[] = isDerived ? [{ op: 'routed.mtu', id: op.id, mtu }] : []
    await oneAtATime(() => submit([{ ...op, routedSubnet: chooseSubnets(view(), [op], ranges)[0] as string }, ...more], context))
    await awaitNodeReports(deps, context)
  }
  return {
    'networks.create': async ({ labels, note, routed, ...fields }, context) => {
      const [id, network] = [idFrom(context.requestId), checked(fields)]
      checkLabels(labels)
      const op = {
        op: 'network.create',
        id,
        ...network,
        labels,
        ...inNamespace(context.namespace),
        ...checkedNote(note),
      } as const
      await (routed ? once(context, () => createRouted(op, context)) : submit([op], context))
      return present(id, context)
    },
    'networks.plan': async (params, context) => {
      const networks = params.networks.map(checked)
      const { ranges, warnings } = await surveyHosts(deps, networks, context)
      return { subnets: chooseSubnets(view(), networks, ranges), warnings }
    },
    'networks.setPool': async ({ range }, context) => {
      await submit([{ op: 'routed.pool', routedPool: formatSubnet(checkRoutedPool(range)) }], context)
      return null
    },
    'networks.setMtu': async ({ ref, mtu }, context) => {
      const { id, name, routedSubnet } = findNetwork(namespaceView(view(), context), ref)
      checkMtu('mtu', mtu)
      if (routedSubnet === undefined) {
        const message = `network ${name} is not routed, so only the option ${mtuOption} at its creation sets its MTU`
        throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'network is not routed', reason: 'not-applicable' })
      }
      await submit([{ op: 'routed.mtu', id, mtu }], context)
      return null
    },
    'networks.report': async ({ ref, report }, context) => {
      await submit([{ op: 'routed.report', node: ref, report }], context)
      return null
    },
    'networks.get': async ({ ref }, context) => present(ref, context),
    'networks.list': async ({ filter }, context) => {
      const found = [...namespaceView(view(), context).networks()]
        .filter((network) => matchesListFilter(network, filter))
        .sort(byName)
      return { items: found.map((network) => presentNetwork(view(), network)), version: view().version, stale: false }
    },
    'networks.remove': async ({ ref }, context) =>
      await once(context, () =>
        submit([{ op: 'network.remove', id: findNetwork(namespaceView(view(), context), ref).id }], context),
      ),
  }
}

function checked({ name, engine }: { readonly name: string; readonly engine?: unknown }) {
  return { name: checkNetworkName(name), ...(engine !== undefined && { engine: checkEngineNetwork(engine) }) }
}
