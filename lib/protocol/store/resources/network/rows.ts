/**
 * Declares the replicated store's table of networks, indexed by id and by name. The cluster's default network is always in the
 * table, but is never written to a snapshot. A routed network is one whose container addresses work on every node.
 */

import { string } from '../../../../base/wire/decode.js'
import { defaultNetwork, type Network, type RoutedNetwork } from '../../../../model/traffic/network.js'
import { unchanged, withRaisedVersion } from '../../backup-rule.js'
import { NamedTable } from '../../collections/named-table.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { count, labels, openFields, text } from '../../forms.js'
import { defineResource, eventsOfNamed, kindOfRow } from '../../resource.js'

const networkForm = openFields<Network>({
  id: text,
  name: text,
  labels,
  createdAtMs: count,
  updatedAtMs: count,
  version: count,
})

/**
 * `code` identifies the kind of row on disk, and `form` is its codec. `isWatched` sends changes to the store's watchers. A
 * restore raises each record's version above the old cluster's versions.
 */
export const networks = defineResource({
  kinds: {
    network: kindOfRow({
      code: 11,
      key: string,
      form: networkForm,
      backup: { save: unchanged, restore: withRaisedVersion },
      isWatched: true,
      events: eventsOfNamed('network'),
    }),
  },
  open() {
    const table = new NamedTable<Network>(({ name }) => name)
    table.put(defaultNetwork.id, defaultNetwork)
    const namespaceDefaultIds = new Set<string>()
    const routed = new SortedTable<RoutedNetwork>()
    return {
      tables: {
        network: {
          get: (id) => table.get(id),
          put(id, record) {
            if (record?.namespace !== undefined && record.name === defaultNetwork.name) namespaceDefaultIds.add(id)
            else namespaceDefaultIds.delete(id)
            routed.put(id, record?.routedSubnet === undefined ? undefined : (record as RoutedNetwork))
            table.put(id, record)
          },
          rows: (kind) => [...table.rows(kind)].filter(({ record }) => record !== defaultNetwork),
        },
      },
      view: {
        network: (id: string) => table.get(id),
        networkByName: (name: string, namespace?: string) => table.byName(name, namespace),
        /** Includes the default network. */
        networks: () => table.values(),
        networksIn: (namespace: string) => table.valuesIn(namespace),
        /** Excludes the `default` network that is created with each namespace. */
        networkCount: () => table.size - namespaceDefaultIds.size,
        routedNetwork: (id: string) => routed.get(id),
        routedNetworks: (): readonly RoutedNetwork[] => [...routed.values()],
        get hasRoutedNetworks() {
          return routed.size > 0
        },
      },
    }
  },
})
