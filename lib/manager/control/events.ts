/** The verb that reads the cluster's history. */

import type { ClusterEvent, eventVerbs } from '../../contract/events.js'
import type { EventKind, StoredEvent } from '../../model/event.js'
import { sees } from '../../model/namespace.js'
import type { View } from '../../store/view.js'
import type { Handlers } from './handlers.js'

/** A worker's key may not list these objects, so it must not learn their names from events. */
const operatorsKinds = new Set<EventKind>(['secret', 'config', 'namespace'])

export function eventHandlers(view: () => View): Handlers<keyof typeof eventVerbs> {
  return {
    'events.list': async ({ after, sinceMs, restrictedTo }, context) => {
      const { events } = view()
      const isVisible = (event: StoredEvent): boolean => sees(context, event) && !(restrictedTo && operatorsKinds.has(event.kind))
      const found = [...events.values()].filter((event) => event.id > after && event.atMs >= sinceMs && isVisible(event))
      return { items: found.map(presentEvent), newest: events.newest }
    },
  }
}

function presentEvent({ atMs, by, ...facts }: StoredEvent): ClusterEvent {
  const { kind, name, action, detail } = facts
  const text = `${kind} ${name} ${action}${by && ` by ${by}`}${detail && `: ${detail}`}`
  return { ...facts, at: new Date(atMs), ...(by !== '' && { by }), text }
}
