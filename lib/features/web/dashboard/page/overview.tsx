/**
 * The dashboard's home page: alerts, summary cards, and all services, queues, volumes and nodes. `isOld` means that the page's
 * data may be stale.
 */

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { StatusRow, StatusTone } from '../protocol.js'
import { useDashboard } from './dashboard-state.js'
import { Nodes } from './nodes.js'
import { Age } from './parts.js'
import { Problems } from './problems.js'
import { Queues } from './queues/queues.js'
import { Services } from './services.js'
import { Timeline } from './timeline.js'
import { useRead } from './use-cluster.js'
import { Volumes } from './volumes.js'

export function Overview({ status }: { status: StatusRow | undefined }) {
  const { nodes, services, tasks, events, queues = [] } = useDashboard()
  const [search, setSearch] = useState('')

  // A matching node brings its services along, and a matching service its nodes.
  const matches = (...texts: string[]): boolean => texts.some((text) => text.toLowerCase().includes(search))
  const found = new Set([...nodes, ...services].filter(({ name, labels }) => matches(name, ...labels)).map(({ id }) => id))
  const foundTasks = tasks.filter(({ service, node = '' }) => found.has(service) || found.has(node))
  for (const { service, node = '' } of foundTasks) found.add(service).add(node)
  const foundQueues = queues.filter(({ name }) => matches(name))
  const filter = (
    <input
      type="search"
      aria-label="Filter"
      placeholder="Filter by name or label"
      onInput={({ currentTarget }) => setSearch(currentTarget.value.trim().toLowerCase())}
    />
  )
  return (
    <>
      <Problems />
      {status && <StatCards {...status} />}
      <Services services={services.filter(({ id }) => found.has(id))} tools={filter} />
      {foundQueues.length > 0 && <Queues queues={foundQueues} />}
      <Volumes where={({ name, nodeName, services }) => matches(name, nodeName, ...services)} />
      <div class="split">
        <Nodes nodes={nodes.filter(({ id }) => found.has(id))} tasks={foundTasks} />
        <Timeline events={events.filter(({ name, detail, by = '' }) => matches(name, detail, by))} />
      </div>
    </>
  )
}

/** `mayLose` is the number of further managers that can fail without a loss of quorum. */
function StatCards({ leader, term, reachable, voters, mayLose, why, unknown }: StatusRow) {
  const { nodes, tasks, isOld } = useDashboard()
  const wanted = tasks.filter(({ tone }) => tone !== 'off')
  const healthy = wanted.filter(({ tone, state }) => tone === 'ok' || state === 'canary').length
  const failing = wanted.filter(({ tone, state }) => tone === 'bad' || state === 'restarting').length
  const doubt = why ? `: ${why}` : unknown ? ' if they can reach each other' : ''
  const quorum = reachable > voters / 2 ? `may lose ${mayLose}${doubt}` : 'no quorum reachable'
  // Without a leader, the manager that was asked still knows which of the others respond.
  const isStatusOld = isOld && leader !== undefined
  const ready = nodes.filter(({ state }) => state === 'ready')
  return (
    <div class="figures">
      <StatCard name="Leader" tone={leader ? 'ok' : 'bad'} value={leader ?? 'none'} note={`term ${term}`} isOld={isStatusOld} />
      <StatCard
        name="Managers"
        {...share(reachable, voters)}
        {...(why && { tone: 'warn' })}
        {...(reachable <= voters / 2 && { tone: 'bad' })}
        note={quorum}
        isOld={isStatusOld}
      />
      <StatCard name="Nodes" {...share(ready.length, nodes.length)} note="ready" isOld={isOld} />
      <StatCard
        name="Tasks"
        {...share(healthy, wanted.length)}
        note={healthy === wanted.length ? 'healthy' : failing > 0 ? `${failing} failing` : `${wanted.length - healthy} not ready`}
        isOld={isOld}
      />
      <Backup isOld={isOld} />
    </div>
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
