/** The manager's handler for `events.list`, which returns the part of the cluster's event history that the caller may see. */

import type { EventKind, StoredEvent } from '../../../model/event.js'
import type { ClusterEvent, eventMethods } from '../../../protocol/contract/insight/events.js'
import { confinedNamespaceOf } from '../../../protocol/contract/principal.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { Handlers } from './handlers.js'

/** A worker's key may not list these objects, so it must not learn their names from events. */
const operatorOnlyKinds = new Set<EventKind>(['secret', 'config'])

export function eventHandlers(view: () => StoreView): Handlers<keyof typeof eventMethods> {
  return {
    'events.list': async ({ after, sinceMs, restrictedTo }, context) => {
      const { events } = view()
      // Events about namespaces belong to `default`, but only a caller that reaches all namespaces may learn their names.
      const isHidden = ({ kind }: StoredEvent): boolean =>
        kind === 'namespace'
          ? confinedNamespaceOf(context.principal) !== undefined
          : restrictedTo !== undefined && operatorOnlyKinds.has(kind)
      const retained = context.seesAll ? [...events.values()] : events.valuesIn(context.namespace)
      const found = retained.filter((event) => event.id > after && (event.wallMs ?? event.atMs) >= sinceMs && !isHidden(event))
      const items = found.map(presentEvent)
      const tenant = view().namespace(context.namespace)
      if (tenant === undefined) return { items, newest: events.newest }
      return { items, newest: retained.at(-1)?.id ?? 0, namespace: { id: tenant.id, name: tenant.name } }
    },
  }
}

function presentEvent({ atMs, wallMs = atMs, by, ...fields }: StoredEvent): ClusterEvent {
  const { kind, name, action, detail } = fields
  const text = `${kind} ${name} ${action}${by && ` by ${by}`}${detail && `: ${detail}`}`
  return { ...fields, at: new Date(wallMs), ...(by !== '' && { by }), text }
}
