/**
 * The Raft log operations that create and remove networks, the groups in which services find each other by name. A routed network
 * also has a subnet that spans the nodes. Every manager applies these operations deterministically.
 */

import { SkeinError } from '../../../../base/errors.js'
import { anything, optional, type Reader, record, string } from '../../../../base/wire/decode.js'
import { networkViolations, rejectViolations } from '../../../../model/tenants/isolation.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import {
  checkNetworkName,
  defaultNetwork,
  type EngineNetwork,
  type Network,
  networksOfClusterMax,
} from '../../../../model/traffic/network.js'
import { mergeLabels } from '../../labels.js'
import { operation } from '../../operation.js'
import { rejectInUse, throwNotFound } from '../../users.js'
import type { StoreView } from '../../view.js'
import { checkNamespace } from '../namespace/queries.js'
import { rejectOverQuota } from '../namespace/quotas.js'
import { withdrawNetwork } from '../routed/ops.js'
import { rangesOfNetworks, rejectOverlap } from '../routed/subnets.js'

/** The `needOf…` functions raise an operation's `level` if a newer field is used. */
export const networkOps = {
  'network.create': operation(
    {
      fields: {
        id: string,
        name: string,
        labels: record(string),
        // Settings for the Docker network on each node, such as its subnet.
        engine: optional(record(anything) as Reader<EngineNetwork>),
        namespace: optional(string),
        note: optional(string),
        routedSubnet: optional(string),
      },
    },
    (draft, { id, name, labels, engine, namespace, note, routedSubnet }) => {
      const { tables } = draft
      checkNamespace(tables, namespace)
      if (tables.network(id) !== undefined)
        throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', `network id ${id} exists already`, { kind: 'network', name: id })
      rejectTakenName(tables, checkNetworkName(name), namespace)
      const tenant = namespace === undefined ? undefined : tables.namespace(namespace)
      // The namespace's isolation rules may forbid some Docker network settings.
      if (tenant) rejectViolations(tenant.name, `network ${name}`, networkViolations(tenant, engine))
      rejectOverQuota(tables, namespace, 'networks', { subject: `network ${name}`, more: 1 })
      if (routedSubnet !== undefined) {
        rejectOverQuota(tables, namespace, 'routedNetworks', { subject: `network ${name}`, more: 1 })
        rejectOverlap(name, routedSubnet, rangesOfNetworks(tables))
      } else if (engine?.subnet !== undefined) {
        const routed = tables.routedNetworks().map((other) => ({ subnet: other.routedSubnet, user: 'a routed network' }))
        rejectOverlap(name, engine.subnet, routed)
      }
      const size = tables.networkCount()
      if (size >= networksOfClusterMax) {
        const message = `network ${name}: the cluster has ${size} already, as many as it may; remove those that no service uses`
        throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'networks', size: size + 1, limit: networksOfClusterMax })
      }
      const record: Network = {
        id,
        name,
        labels: mergeLabels({}, labels),
        ...(engine && { engine }),
        ...(routedSubnet !== undefined && { routedSubnet }),
        ...(note !== undefined && { note }),
        ...inNamespace(namespace),
        createdAtMs: draft.atMs,
        updatedAtMs: draft.atMs,
        version: draft.version,
      }
      draft.write({ kind: 'network', key: id, record })
    },
  ),
  /** Refused while a service's spec uses the network. */
  'network.remove': operation({ fields: { id: string } }, (draft, { id }) => {
    const network = draft.tables.network(id) ?? throwNotFound('network', id)
    if (network.name === defaultNetwork.name) {
      const message = 'network default cannot be removed: services that name no network belong to it'
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'network is the default', reason: 'not-applicable' })
    }
    rejectInUse(draft.tables, 'network', network)
    draft.write({ kind: 'network', key: id, record: undefined })
    // Take the subnet's address blocks back from the nodes.
    if (network.routedSubnet !== undefined) withdrawNetwork(draft, id)
  }),
}

/** @throws {SkeinError} ERR_SKEIN_ALREADY_EXISTS */
export function rejectTakenName(view: StoreView, name: string, namespace: string | undefined): void {
  if (view.networkByName(name, namespace) === undefined) return
  const message = `network ${name} exists already; use it, or choose another name`
  throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'network', name })
}
