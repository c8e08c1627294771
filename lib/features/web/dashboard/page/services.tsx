/** The dashboard's table of services and stacks, with their live usage. A service's `verbs` are the actions that it offers now. */
import type { TargetedKeyboardEvent } from 'preact'
import type { DashboardMetrics, ServiceRow } from '../protocol.js'
import { stackState, stackTasks, stackUsage } from '../stack-summary.js'
import { hrefOf } from './address.js'
import { ServiceButtons } from './confirm.js'
import { useDashboard } from './dashboard-state.js'
import { Badge, Bar, colourOf, metricCells, useShowMore } from './parts.js'

/** A service, or all services of one stack. */
type Row = ServiceRow | [ServiceRow, ...ServiceRow[]]

/** @param count The number of rows before "Show more". */
export function ServiceTable({ rows, count, showsStacks }: { rows: readonly Row[]; count: number; showsStacks?: boolean }) {
  const { usage, identity } = useDashboard()
  const [displayed, more] = useShowMore('services', rows, count)
  const usageOf = (row: Row): DashboardMetrics | undefined =>
    Array.isArray(row) ? stackUsage(row.flatMap(({ id }) => usage.get(id) ?? [])) : usage.get(row.id)
  const { heads, cellsOf } = metricCells(displayed.map(usageOf))
  const hasButtons = identity.mayOperate && !displayed.every(Array.isArray)
  return (
    <div>
      <table>
        <thead>
          <tr>
            <th>Name</th>
            <th>State</th>
            <th>Tasks</th>
            {heads}
            {hasButtons && <th aria-label="Actions" />}
          </tr>
        </thead>
        <tbody>
          {displayed.map((row) => (
            <tr key={Array.isArray(row) ? row[0].stack : row.id}>
              {Array.isArray(row) ? (
                <StackCells services={row} />
              ) : (
                <ServiceCells service={row} showsStack={showsStacks === true} />
              )}
              {cellsOf(usageOf(row))}
              {hasButtons && (
                <td class="figure end">
                  {!Array.isArray(row) && (
                    <ServiceButtons
                      service={row}
                      verbs={row.verbs.filter((verb) => verb !== 'restart' && verb !== 'stop').slice(0, 1)}
                    />
                  )}
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
      {more}
    </div>
  )
}

export function NoServices() {
  return (
    <p class="empty">
      No services yet. Deploy a Compose file with <code>skein stack deploy</code>, or create a service with{' '}
      <code>skein service create</code>.
    </p>
  )
}

function ServiceCells({ service, showsStack }: { service: ServiceRow; showsStack: boolean }) {
  return (
    <>
      <td class="name" style={colourOf(service.name)}>
        <ServiceLink name={service.name} />{' '}
        {service.stack && showsStack && (
          <a class="label" href={hrefOf('stacks', service.stack)}>
            stack {service.stack}
          </a>
        )}{' '}
        <small>{noteOf(service)}</small>
      </td>
      <td>
        <StateBadge ids={[service.id]} {...service} />
      </td>
      <td>
        <Replicas {...service} />
      </td>
    </>
  )
}

function StackCells({ services }: { services: [ServiceRow, ...ServiceRow[]] }) {
  const { stack = '' } = services[0]
  return (
    <>
      <td class="name" style={colourOf(stack)}>
        <a class="opener" href={hrefOf('stacks', stack)}>
          {stack}
        </a>{' '}
        <small>
          stack of {services.length} {services.length === 1 ? 'service' : 'services'}
        </small>
      </td>
      <td>
        <StateBadge ids={services.map(({ id }) => id)} {...stackState(services)} />
      </td>
      <td>
        <Replicas {...stackTasks(services)} />
      </td>
    </>
  )
}

/** Opens with Space as well as with Enter, and the browser can open it in a new tab. */
function ServiceLink({ name }: { name: string }) {
  const onKeyDown = (event: TargetedKeyboardEvent<HTMLAnchorElement>): void => {
    if (event.key !== ' ') return
    event.preventDefault()
    event.currentTarget.click()
  }
  return (
    // biome-ignore lint/a11y/useSemanticElements: a button element has no address
    <a class="opener" role="button" href={hrefOf('services', name)} onKeyDown={onKeyDown}>
      {name}
    </a>
  )
}

function noteOf({ mode, policy, rollout, state }: ServiceRow): string {
  if (state === 'canary') return ''
  const progress =
    rollout && `${rollout.done} of ${rollout.total} updated${rollout.failed > 0 ? `, ${rollout.failed} failed` : ''}`
  return progress ?? (mode === 'replicated' ? '' : `${mode} ${policy ?? ''}`)
}

/** A service whose tasks all run may still fail its clients, and must not look healthy then. */
export function StateBadge({ ids, tone, state }: Pick<ServiceRow, 'state' | 'tone'> & { ids: readonly string[] }) {
  const problem = useDashboard().problems?.find(({ about }) => about.some((id) => ids.includes(id)))
  return problem && tone === 'ok' ? (
    <Badge tone={problem.tone}>{state}, needs attention</Badge>
  ) : (
    <Badge tone={tone}>{state}</Badge>
  )
}

/** `reached` counts the running tasks, or a job's completed tasks. */
export function Replicas({ desired = 0, reached = 0, rollout, state }: Partial<ServiceRow>) {
  if (desired === 0 || state === 'scheduled') return null
  const parts = rollout ? { busy: rollout.done, bad: rollout.failed, ok: Math.max(0, reached - rollout.done) } : { ok: reached }
  return (
    <span class="replicas">
      <Bar total={rollout?.total ?? desired} parts={parts} />
      <span>
        {Math.min(reached, desired)} / {desired}
        {reached > desired && ` + ${reached - desired}`}
      </span>
    </span>
  )
}
