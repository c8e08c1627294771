/**
 * The dashboard's home page: summary cards, problems, one row for each stack, nodes and recent events. Its lists are short, so
 * that it fits one screen. `isOld` means that the page's data may be stale.
 */

import type { ComponentChildren } from 'preact'
import type { StatusRow, StatusTone } from '../protocol.js'
import { groupBy, replicasOf } from '../summary.js'
import { hrefOf } from './address.js'
import { useDashboard } from './dashboard-state.js'
import { RecentEvents } from './events.js'
import { formatNumber } from './format.js'
import { NodeTable } from './nodes.js'
import { Age, Panel } from './parts.js'
import { Problems } from './problems.js'
import { NoServices, ServiceTable } from './services.js'
import { useRead } from './use-cluster.js'

export function Overview({ status }: { status: StatusRow | undefined }) {
  const { nodes, services, events } = useDashboard()
  // The services are sorted with the unhealthy ones first, and each stack takes the place of its worst.
  const groups = groupBy(services, ({ id, stack }) => (stack === undefined ? id : `stack ${stack}`))
  const rows = Array.from(groups.values(), (group) => (group[0].stack === undefined ? group[0] : group))
  const linkToAll = (kind: 'services' | 'nodes', count: number) =>
    count > 0 && <a href={hrefOf(kind, '')}>{count === 1 ? `All ${kind}` : `All ${formatNumber(count)} ${kind}`}</a>
  return (
    <>
      {status && <StatCards {...status} />}
      <Problems />
      <Panel title={rows.some(Array.isArray) ? 'Stacks and services' : 'Services'} tools={linkToAll('services', services.length)}>
        {rows.length === 0 ? <NoServices /> : <ServiceTable rows={rows} count={8} />}
      </Panel>
      <div class="split even">
        {nodes.length > 0 && (
          <Panel title="Nodes" tools={linkToAll('nodes', nodes.length)}>
            <NodeTable nodes={nodes.slice(0, 5)} />
          </Panel>
        )}
        <RecentEvents events={events} isBrief />
      </div>
    </>
  )
}

/** `mayLose` is the number of further managers that can fail without a loss of quorum. */
function StatCards({ leader, term, reachable, voters, mayLose, why, unknown }: StatusRow) {
  const { nodes, tasks, isOld, isStatusCurrent } = useDashboard()
  const wanted = replicasOf(tasks)
  const healthy = wanted.filter(({ tone, state }) => tone === 'ok' || state === 'canary').length
  const failing = wanted.filter(({ tone, state }) => tone === 'bad' || state === 'restarting').length
  const isOnlyStarting = healthy < wanted.length && wanted.every(({ tone }) => tone === 'ok' || tone === 'busy')
  const others = wanted.length - healthy - failing
  const tasksNote = [failing > 0 && `${failing} failing`, others > 0 && `${others} ${isOnlyStarting ? 'starting' : 'not ready'}`]
    .filter(Boolean)
    .join(', ')
  const doubt = why ? `: ${why}` : unknown ? ' if they can reach each other' : ''
  const quorum = reachable > voters / 2 ? `may lose ${mayLose}${doubt}` : 'no quorum reachable'
  const ready = nodes.filter(({ state }) => state === 'ready')
  return (
    <div class="figures">
      <StatCard
        name="Leader"
        tone={leader ? 'ok' : 'bad'}
        value={leader ?? 'none'}
        note={`term ${term}`}
        isOld={!isStatusCurrent}
      />
      <StatCard
        name="Managers"
        {...share(reachable, voters)}
        {...(why && { tone: 'warn' })}
        {...(reachable <= voters / 2 && { tone: 'bad' })}
        note={quorum}
        isOld={!isStatusCurrent}
      />
      <StatCard name="Nodes" {...share(ready.length, nodes.length)} note="ready" isOld={isOld} />
      <StatCard
        name="Tasks"
        {...share(healthy, wanted.length)}
        {...(isOnlyStarting && { tone: 'busy' })}
        note={tasksNote || (wanted.length === 0 ? 'none' : 'healthy')}
        isOld={isOld}
      />
      <QueuedJobs />
      <Backup isOld={isOld} />
    </div>
  )
}

function QueuedJobs() {
  const { queues = [], isOld } = useDashboard()
  if (queues.length === 0) return null
  const total = (state: 'waiting' | 'dead'): number => queues.reduce((sum, { counts }) => sum + counts[state], 0)
  const dead = total('dead')
  return (
    <StatCard
      name="Queues"
      tone={dead > 0 || queues.some(({ tone }) => tone === 'warn') ? 'warn' : 'ok'}
      value={formatNumber(total('waiting'))}
      note={dead > 0 ? `waiting, ${formatNumber(dead)} dead` : 'waiting'}
      isOld={isOld}
    />
  )
}

function Backup({ isOld }: { isOld: boolean }) {
  const { answer: { state, goodAtMs } = {} } = useRead('backup', 'all', { everyMs: 10_000 })
  if (state === undefined && goodAtMs === undefined) return null
  const isOnTime = state === 'waiting' || state === 'running'
  return (
    <StatCard
      name="Backup"
      tone={isOnTime && goodAtMs !== undefined ? 'ok' : 'warn'}
      value={goodAtMs === undefined ? 'none' : <Age sinceMs={goodAtMs} />}
      note={state === 'waiting' ? 'on schedule' : (state ?? 'not scheduled')}
      isOld={isOld}
    />
  )
}

function share(good: number, all: number): { tone: StatusTone; value: string } {
  return { tone: good === all ? 'ok' : 'warn', value: `${good} / ${all}` }
}

function StatCard({
  name,
  tone,
  value,
  note,
  isOld,
}: {
  name: string
  tone: StatusTone
  value: ComponentChildren
  note: string
  isOld: boolean
}) {
  return (
    <div class={`panel row ${isOld ? 'off' : tone}`}>
      <h2>{name}</h2>
      <strong id={name.toLowerCase()}>{value}</strong>
      <small>{isOld ? 'last known' : note}</small>
    </div>
  )
}
