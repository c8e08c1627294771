/** Filters the dashboard's events, and groups those that repeat. Runs in the browser. */
import { crashMessageOf, type EventSentence, sentenceOf, toneOfEvent } from './event-text.js'
import type { EventRow } from './protocol.js'

export interface EventGroup {
  /** Stays the same when repeats arrive or expire, so that an open trace stays open. */
  readonly key: string
  /** An event and its earlier repeats, newest first. */
  readonly events: readonly [EventRow, ...EventRow[]]
}

/** As stored in the page's URL. */
export interface EventFilter {
  /** Words that must all occur in the event's sentence, action, requester or output. */
  readonly text?: string
  readonly kind?: string
  /** `problems` for failures and warnings, or `requested` for the changes that somebody asked for. */
  readonly only?: string
}

const latestPrefix = 'Most recently: '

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
  const groups = new Map<string, EventGroup['events']>()
  const latestBySubject = new Map<string, { readonly repeatKey: string; readonly requestId: string }>()
  for (const event of events.toSorted((a, b) => Number(a.id) - Number(b.id))) {
    const { kind, name } = subjectOf(event) ?? event
    const [subject, repeatKey] = [`${kind} ${name}`, repeatKeyOf(event)]
    const latest = latestBySubject.get(subject)
    const requestId = event.by !== undefined && repeatKey !== latest?.repeatKey ? event.id : (latest?.requestId ?? '')
    latestBySubject.set(subject, { repeatKey, requestId })
    const key = `${subject} ${requestId} ${repeatKey}`
    groups.set(key, [event, ...(groups.get(key) ?? [])])
  }
  return Array.from(groups, ([key, events]) => ({ key, events })).sort((a, b) => Number(b.events[0].id) - Number(a.events[0].id))
}

/** A sentence that is true of every event in the group. */
export function sentenceOfGroup(events: EventGroup['events']): EventSentence {
  const [latest] = events
  const [before, name, after] = sentenceOf(latest)
  const [names, details] = [distinct(events.map((each) => each.name)), distinct(events.map(({ detail }) => detail))]
  if (names.length === 1 && details.length === 1) return [before, name, after]
  const parts = details.map(splitDetail)
  const reasons = distinct(parts.map(({ reason }) => reason))
  if (latest.kind !== 'task' || reasons.length > 1) return [`${latestPrefix}${before}`, name, after]
  const nodes = distinct(parts.map(({ node }) => node)).sort()
  const where = nodes.includes(undefined) ? '' : `on ${nodes.length > 2 ? `${nodes.length} nodes` : nodes.join(' and ')}: `
  const sentence = sentenceOf({ ...latest, detail: `${where}${reasons[0]}` })
  if (names.length === 1) return sentence
  const service = subjectOf(latest)?.name ?? name
  return sentence[0] === 'Task ' ? ['Tasks of ', service, sentence[2]] : [`${latestPrefix}${before}`, name, after]
}

/** The message of the group's crashes, which may differ in their numbers. */
export function messageOfGroup(events: EventGroup['events']): string | undefined {
  const [latest, ...others] = distinct(events.map(({ lines }) => crashMessageOf(lines)))
  return others.length === 0 ? latest : `${latestPrefix}${latest}`
}

/** A task's event begins with its node, if it has one. */
function splitDetail(detail: string): { readonly node: string | undefined; readonly reason: string } {
  const [start = '', node] = /^on (\S+): /.exec(detail) ?? []
  return { node, reason: detail.slice(start.length) }
}

function distinct<T>(items: readonly T[]): T[] {
  return [...new Set(items)]
}

/** Leaves out what differs between repeats: the node, a run's time, and the numbers in a message, such as a process id. */
function repeatKeyOf({ kind, action, by, detail, lines }: EventRow): string {
  const reason = splitDetail(detail).reason.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, '')
  return JSON.stringify([kind, action, by, reason, crashMessageOf(lines)?.replace(/\d+/g, '0')])
}
