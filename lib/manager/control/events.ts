/** The verb that reads the cluster's history. */
import type { ClusterEvent, eventVerbs } from '../../contract/events.js'
import type { StoredEvent } from '../../model/event.js'
import type { View } from '../../store/view.js'
import type { Handlers } from './handlers.js'

export function eventHandlers(view: () => View): Handlers<keyof typeof eventVerbs> {
  return {
    'events.list': async ({ after, sinceMs, restrictedTo }) => {
      const { events } = view()
      // A worker's key may not list secrets or configs, so it must not learn their names here.
      const isVisible = ({ kind }: StoredEvent): boolean => !restrictedTo || (kind !== 'secret' && kind !== 'config')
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
