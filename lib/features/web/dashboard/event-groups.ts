/** Filters the dashboard's events, and groups those that repeat. Runs in the browser. */
import { crashMessageOf, sentenceOf, toneOfEvent } from './event-text.js'
import type { EventRow } from './protocol.js'

/** An event and its earlier repeats, newest first. */
export type EventGroup = [EventRow, ...EventRow[]]

/** As stored in the page's URL. */
export interface EventFilter {
  /** Words that must all occur in the event's sentence, action, requester or output. */
  readonly text?: string
  readonly kind?: string
  /** `problems` for failures and warnings, or `requested` for the changes that somebody asked for. */
  readonly only?: string
}

/** The page that shows what the event is about. A task's event is about its service. */
export function subjectOf({ kind, name }: EventRow): { readonly kind: 'services' | 'nodes'; readonly name: string } | undefined {
  if (kind === 'node' || kind === 'leader') return { kind: 'nodes', name }
  if (kind === 'task') return { kind: 'services', name: name.replace(/\.(?:\d+|\*)$/, '') }
  return kind === 'service' || kind === 'rollout' || kind === 'job' ? { kind: 'services', name } : undefined
}

export function eventsAbout(events: readonly EventRow[], kind: string, names: readonly string[]): EventRow[] {
  return events.filter((event) => {
    const subject = subjectOf(event)
    return subject?.kind === kind && names.includes(subject.name)
  })
}

export function filterEvents(events: readonly EventRow[], { text = '', kind, only }: EventFilter): EventRow[] {
  const words = text.toLowerCase().split(/\s+/)
  return events.filter((event) => {
    if (kind && event.kind !== kind) return false
    if (only === 'requested' && event.by === undefined) return false
    if (only === 'problems' && toneOfEvent(event) === 'busy') return false
    const searched = [sentenceOf(event).join(''), event.action, event.by, ...event.lines].join('\n').toLowerCase()
    return words.every((word) => searched.includes(word))
  })
}

/**
 * Orders the groups by their newest event. Repeats need not be adjacent, because two crash loops interleave. A requested change
 * ends all groups of its subject, so that the crashes before and after a deploy stay apart.
 */
export function groupEvents(events: readonly EventRow[]): EventGroup[] {
  const groups: EventGroup[] = []
  const openBySubject = new Map<string, Map<string, EventGroup>>()
  for (const event of events.toSorted((a, b) => Number(b.id) - Number(a.id))) {
    const { kind, name } = subjectOf(event) ?? event
    const open = openBySubject.get(`${kind} ${name}`) ?? new Map<string, EventGroup>()
    openBySubject.set(`${kind} ${name}`, open)
    const key = repeatKeyOf(event)
    if (open.get(key)?.push(event)) continue
    if (event.by !== undefined) open.clear()
    const group: EventGroup = [event]
    open.set(key, group)
    groups.push(group)
  }
  return groups
}

/** Leaves out what differs between repeats: the node, a run's time, and the numbers in a message, such as a process id. */
function repeatKeyOf({ kind, action, by, detail, lines }: EventRow): string {
  const reason = detail.replace(/^on \S+: |\d{4}-\d\d-\d\dT[\d:.]+Z/g, '')
  return JSON.stringify([kind, action, by, reason, crashMessageOf(lines)?.replace(/\d+/g, '0')])
}
