/** The dashboard's table of tasks, with links to their logs and terminals. `isOld` means that the page's data may be stale. */
import type { DashboardTaskRow } from '../protocol.js'
import { compareNames, compareTones } from '../summary.js'
import { hrefOf } from './address.js'
import { useDashboard } from './dashboard-state.js'
import { Age, Badge, metricCells, Panel, useShowMore } from './parts.js'
import { useRead } from './use-cluster.js'

/** The polling interval for per-task usage. Each request queries the nodes. */
const usageEveryMs = 5_000

/** @param of The service or node that has all of the tasks. Its page also shows their usage. */
export function Tasks({ tasks, of }: { tasks: readonly DashboardTaskRow[]; of?: { kind: 'service' | 'node'; id: string } }) {
  const { nodes, services, identity, isOld } = useDashboard()
  const [displayed, more] = useShowMore(
    'tasks',
    [...tasks].sort((a, b) => compareTones(a.tone, b.tone) || compareNames(a.serviceName, b.serviceName) || a.slot - b.slot),
    10,
  )
  const { answer, fault } = useRead('taskUsage', of && !isOld ? `${of.id}?of=${of.kind}` : undefined, { everyMs: usageEveryMs })
  const usage = new Map(fault || isOld ? [] : answer?.map((row) => [row.id, row]))
  const { heads, cellsOf } = metricCells(displayed.map(({ id }) => usage.get(id)))
  const names = new Map(nodes.map(({ id, name }) => [id, name]))
  const withShell = new Set(services.filter(({ shell }) => shell && identity.mayOpenTerminal).map(({ id }) => id))
  const hasShells = displayed.some(({ service }) => withShell.has(service))
  const jobs = new Set(services.filter(({ isJob }) => isJob).map(({ id }) => id))
  const hasVersions = displayed.some(({ service }) => !jobs.has(service))
  const row = (task: DashboardTaskRow) => {
    const { id, service, serviceName, slot, tone, state, version, why, restarts } = task
    const [name, node] = [`${serviceName}.${slot}`, names.get(task.node ?? '')]
    return (
      <tr key={id}>
        <td class="name">{of?.kind === 'service' ? <b>{name}</b> : <a href={hrefOf('services', serviceName)}>{name}</a>}</td>
        <td class="name">
          <Badge tone={tone}>{state}</Badge> {tone !== 'ok' && <small>{why}</small>}
        </td>
        {of?.kind !== 'node' && <td class="name">{node && <a href={hrefOf('nodes', node)}>{node}</a>}</td>}
        {hasVersions && (
          <td class="figure" data-label="Version">
            {!jobs.has(service) && version}
          </td>
        )}
        <td class="figure" data-label="Age">
          <Age sinceMs={task.createdAtMs} />
        </td>
        <td class={restarts === '0' ? 'figure' : 'figure stderr'} data-label="Restarts">
          {restarts}
        </td>
        {cellsOf(usage.get(id))}
        <td class="figure">
          <a href={hrefOf('logs', serviceName, { task: slot })} aria-label={`Logs of ${name}`}>
            Logs
          </a>
        </td>
        {hasShells && (
          <td class="figure">
            {task.isRunning && !isOld && withShell.has(service) && (
              <a href={hrefOf('terminal', id)} aria-label={`Terminal in ${name}`}>
                Terminal
              </a>
            )}
          </td>
        )}
      </tr>
    )
  }
  return (
    <Panel title="Tasks">
      {displayed.length === 0 ? (
        <p class="muted">No running tasks.</p>
      ) : (
        <table>
          <thead>
            <tr>
              <th>Task</th>
              <th>State</th>
              {of?.kind !== 'node' && <th>Node</th>}
              {hasVersions && <th class="figure">Version</th>}
              <th class="figure">Age</th>
              <th class="figure">Restarts</th>
              {heads}
              <th aria-label="Output" />
              {hasShells && <th aria-label="Actions" />}
            </tr>
          </thead>
          <tbody>{displayed.map(row)}</tbody>
        </table>
      )}
      {more}
    </Panel>
  )
}
