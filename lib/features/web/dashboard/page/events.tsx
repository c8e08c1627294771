/** The dashboard's events, newest first: as a page with a filter, and as a panel on other pages. */
import { useMemo } from 'preact/hooks'
import {
  type EventFilter,
  type EventGroup,
  filterEvents,
  groupEvents,
  messageOfGroup,
  sentenceOfGroup,
  subjectOf,
} from '../event-groups.js'
import { crashMessageOf, type EventSentence, sentenceOf, toneOfEvent } from '../event-text.js'
import type { EventRow } from '../protocol.js'
import { hrefOf, useQuery } from './address.js'
import { useDashboard } from './dashboard-state.js'
import { FilterInput, Panel, Time, Title, useShowMore } from './parts.js'
import { useDisclosure } from './place.js'

export function EventsPage({ query }: { query: string }) {
  const { events } = useDashboard()
  const [filter, change] = useQuery<EventFilter>(query)
  const groups = useMemo(() => groupEvents(filterEvents(events, filter)), [events, filter])
  const [displayed, more] = useShowMore('events', groups, 50)
  const kinds = new Set([...events.map(({ kind }) => kind), ...(filter.kind ? [filter.kind] : [])])
  return (
    <section class="panel stack" aria-label="Events">
      <Title name="Events">
        <div class="row search end">
          <FilterInput placeholder="Filter by name, message or user" value={filter.text} onChange={(text) => change({ text })} />
          <select
            aria-label="Kind"
            value={filter.kind ?? ''}
            onInput={({ currentTarget }) => change({ kind: currentTarget.value })}
          >
            <option value="">All kinds</option>
            {[...kinds].sort().map((kind) => (
              <option key={kind}>{kind}</option>
            ))}
          </select>
          <select
            aria-label="Show"
            value={filter.only ?? ''}
            onInput={({ currentTarget }) => change({ only: currentTarget.value })}
          >
            <option value="">All events</option>
            <option value="problems">Failures and warnings</option>
            <option value="requested">Requested changes</option>
          </select>
        </div>
      </Title>
      <EventList groups={displayed} none={events.length === 0 ? 'No events yet.' : 'No event matches the filter.'} />
      {more}
    </section>
  )
}

/**
 * @param text The filter of the link to the page of events.
 * @param isBrief Each event takes one line, so that the panel's height is fixed.
 */
export function RecentEvents({ events, text, isBrief }: { events: readonly EventRow[]; text?: string; isBrief?: boolean }) {
  const groups = useMemo(() => groupEvents(events).slice(0, 6), [events])
  return (
    <Panel title="Recent events" tools={<a href={hrefOf('events', '', { text })}>All events</a>}>
      <EventList groups={groups} none="No recent events." isBrief={isBrief === true} />
    </Panel>
  )
}

function EventList({ groups, none, isBrief = false }: { groups: readonly EventGroup[]; none: string; isBrief?: boolean }) {
  if (groups.length === 0) return <p class="muted">{none}</p>
  return (
    <ul class={isBrief ? 'events brief' : 'events'}>
      {groups.map((group) => (
        <Group key={group.key} group={group} isBrief={isBrief} />
      ))}
    </ul>
  )
}

function Group({ group, isBrief }: { group: EventGroup; isBrief: boolean }) {
  const { key, events } = group
  const [event] = events
  const [sentence, message] = [sentenceOfGroup(events), messageOfGroup(events)]
  const output = useDisclosure(`output ${key}`)
  return (
    <li class={toneOfEvent(event)}>
      <Time atMs={event.atMs} />
      <div>
        <p title={isBrief ? sentence.join('') : undefined}>
          {events.length > 1 && <span class="badge">{events.length}×</span>} <Sentence event={event} sentence={sentence} />
        </p>
        {!isBrief && message && <code class="message">{message}</code>}
        {!isBrief && event.lines.some((line) => line !== crashMessageOf(event.lines) && line !== '') && (
          <details {...output}>
            <summary>Last output</summary>
            <pre>{event.lines.join('\n')}</pre>
          </details>
        )}
        {!isBrief && events.length > 1 && <Repeats group={group} />}
      </div>
    </li>
  )
}

/** The name is a link while its service or node exists. */
function Sentence({ event, sentence: [before, name, after] }: { event: EventRow; sentence: EventSentence }) {
  const state = useDashboard()
  const subject = subjectOf(event)
  const exists = subject && state[subject.kind].some((row) => row.name === subject.name)
  return (
    <>
      {before}
      {exists ? <a href={hrefOf(subject.kind, subject.name)}>{name}</a> : <b>{name}</b>}
      {after} {event.by && <small>· by {event.by}</small>}
    </>
  )
}

function Repeats({ group: { key, events } }: { group: EventGroup }) {
  const repeats = useDisclosure(`repeats ${key}`)
  const [displayed, more] = useShowMore(`repeats ${key}`, repeats.open ? events : [], 10)
  return (
    <details {...repeats}>
      <summary>
        {events.length} times since <Time atMs={(events.at(-1) as EventRow).atMs} />
      </summary>
      {displayed.map((event) => (
        <p key={event.id} class="muted">
          <Time atMs={event.atMs} /> {sentenceOf(event).join('')}
        </p>
      ))}
      {more}
    </details>
  )
}
