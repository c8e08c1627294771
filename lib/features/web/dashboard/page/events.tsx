/** The dashboard's events, newest first: as a page with a filter, and as a panel on other pages. */
import { useMemo, useState } from 'preact/hooks'
import { type EventFilter, type EventGroup, filterEvents, groupEvents, subjectOf } from '../event-groups.js'
import { crashMessageOf, sentenceOf, toneOfEvent } from '../event-text.js'
import type { EventRow } from '../protocol.js'
import { hrefOf, useQuery } from './address.js'
import { useDashboard } from './dashboard-state.js'
import { FilterInput, Panel, Time, Title, useShowMore } from './parts.js'

export function EventsPage({ query }: { query: string }) {
  const { events } = useDashboard()
  const [filter, change] = useQuery<EventFilter>(query)
  const groups = useMemo(() => groupEvents(filterEvents(events, filter)), [events, filter])
  const [displayed, more] = useShowMore(groups, 50)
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
      {groups.map(({ key, events: group }) => {
        const [event] = group
        const message = crashMessageOf(event.lines)
        return (
          <li key={key} class={toneOfEvent(event)}>
            <Time atMs={event.atMs} />
            <div>
              <p title={isBrief ? sentenceOf(event).join('') : undefined}>
                {group.length > 1 && <span class="badge">{group.length}×</span>} <Sentence event={event} />
              </p>
              {!isBrief && message && <code class="message">{message}</code>}
              {!isBrief && event.lines.some((line) => line !== message && line !== '') && (
                <details>
                  <summary>Last output</summary>
                  <pre>{event.lines.join('\n')}</pre>
                </details>
              )}
              {!isBrief && group.length > 1 && <Repeats group={group} />}
            </div>
          </li>
        )
      })}
    </ul>
  )
}

/** The name is a link while its service or node exists. */
function Sentence({ event }: { event: EventRow }) {
  const state = useDashboard()
  const [before, name, after] = sentenceOf(event)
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

function Repeats({ group }: { group: readonly EventRow[] }) {
  const [isOpen, setOpen] = useState(false)
  const [displayed, more] = useShowMore(isOpen ? group : [], 10)
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        {group.length} times since <Time atMs={(group.at(-1) as EventRow).atMs} />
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
