/** The operations on networks. Pure. */

import { SkeinError } from '../../../../base/errors.js'
import { anything, optional, type Reader, record, string } from '../../../../base/wire/decode.js'
import { needOfNote } from '../../../../model/object-note.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import { objectionsToNetwork, refuseObjections } from '../../../../model/tenants/wall.js'
import {
  checkNetworkName,
  defaultNetwork,
  type EngineNetwork,
  type Network,
  networksOfClusterMax,
} from '../../../../model/traffic/network.js'
import { mergeLabels } from '../../labels.js'
import { type Need, operation } from '../../operation.js'
import { missing, refuseUsed } from '../../users.js'
import { checkNamespace, needOfNamespace } from '../namespace/queries.js'
import { refuseOverQuota } from '../namespace/quotas.js'

export const networkOps = {
  'network.create': operation(
    {
      level: 1,
      fields: {
        id: string,
        name: string,
        labels: record(string),
        engine: optional(record(anything) as Reader<EngineNetwork>),
        namespace: optional(string),
        note: optional(string),
      },
    },
    (draft, { id, name, labels, engine, namespace, note }) => {
      const { tables } = draft
      checkNamespace(tables, namespace)
      if (tables.network(id) !== undefined)
        throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', `network id ${id} exists already`, { kind: 'network', name: id })
      if (tables.networkByName(checkNetworkName(name), namespace) !== undefined) {
        const words = `network ${name} exists already; use it, or choose another name`
        throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', words, { kind: 'network', name })
      }
      const tenant = namespace === undefined ? undefined : tables.namespace(namespace)
      if (tenant) refuseObjections(tenant.name, `network ${name}`, objectionsToNetwork(tenant, engine))
      refuseOverQuota(tables, namespace, 'networks', { subject: `network ${name}`, more: 1 })
      const size = tables.networkCount()
      if (size >= networksOfClusterMax) {
        const words = `network ${name}: the cluster has ${size} already, as many as it may; remove those that no service uses`
        throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what: 'networks', size: size + 1, limit: networksOfClusterMax })
      }
      const record: Network = {
        id,
        name,
        labels: mergeLabels({}, labels),
        ...(engine && { engine }),
        ...(note !== undefined && { note }),
        ...inNamespace(namespace),
        createdAtMs: draft.atMs,
        updatedAtMs: draft.atMs,
        version: draft.version,
      }
      draft.write({ kind: 'network', key: id, record })
    },
    (op) => needOfNamespace(op) ?? needOfNote(op) ?? needOfEngine(op),
  ),
  /** Refused while a service's spec uses the network. */
  'network.remove': operation({ level: 1, fields: { id: string } }, (draft, { id }) => {
    const network = draft.tables.network(id) ?? missing('network', id)
    if (network.name === defaultNetwork.name) {
      const words = 'network default cannot be removed: services that name no network belong to it'
      throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'network is the default', reason: 'not-applicable' })
    }
    refuseUsed(draft.tables, 'network', network)
    draft.write({ kind: 'network', key: id, record: undefined })
  }),
}

function needOfEngine({ engine }: { readonly engine?: EngineNetwork }): Need | undefined {
  return engine && { what: 'network.create', level: 3 }
}
