/** The dashboard's list of cluster events, newest first. */
import { useState } from 'preact/hooks'
import type { EventRow } from '../protocol.js'
import { Panel, Time, useShowMore } from './parts.js'

const badActions = new Set(['failed', 'rejected', 'lost', 'rolling-back', 'rolled-back'])

export function Timeline({ events }: { events: readonly EventRow[] }) {
  const [isRequestedOnly, setRequestedOnly] = useState(false)
  const chosen = events.filter(({ by }) => !isRequestedOnly || by !== undefined)
  const [displayed, more] = useShowMore(
    chosen.sort((a, b) => Number(b.id) - Number(a.id)),
    6,
  )
  const tools = (
    <label class="muted">
      <input type="checkbox" onChange={() => setRequestedOnly(!isRequestedOnly)} /> requested changes only
    </label>
  )
  return (
    <Panel title="Timeline" tools={tools}>
      <ul class="timeline">
        {displayed.map(({ id, atMs, kind, name, action, by, detail, lines }) => (
          <li key={id} class={badActions.has(action) ? 'bad' : 'busy'}>
            <Time atMs={atMs} />
            <div>
              {kind} <b>{name}</b> {action}
              <small>{[by && `by ${by}`, detail].filter(Boolean).join(' · ')}</small>
              {lines.length > 0 && <div class="log">{lines.join('\n')}</div>}
            </div>
          </li>
        ))}
      </ul>
      {displayed.length === 0 && <p class="muted">No events.</p>}
      {more}
    </Panel>
  )
}
