/** The dashboard's table of services, with their live usage. A service's `verbs` are the actions that it currently offers. */
import type { ComponentChildren } from 'preact'
import type { ServiceRow } from '../protocol.js'
import { hrefOf } from './address.js'
import { ServiceButtons } from './confirm.js'
import { useDashboard } from './dashboard-state.js'
import { Badge, Bar, colourOf, metricCells, Panel, useShowMore } from './parts.js'

export function Services(props: { services: readonly ServiceRow[]; tools?: ComponentChildren; isOfOneStack?: boolean }) {
  const { usage, identity } = useDashboard()
  const [displayed, more] = useShowMore(props.services, 20)
  const { heads, cellsOf } = metricCells(displayed.map(({ id }) => usage.get(id)))
  return (
    <Panel title="Services" tools={props.tools}>
      {displayed.length === 0 ? (
        <p class="muted">No services to show.</p>
      ) : (
        <table>
          <thead>
            <tr>
              <th>Name</th>
              <th>State</th>
              <th>Tasks</th>
              {heads}
              {identity.mayOperate && <th aria-label="Actions" />}
            </tr>
          </thead>
          <tbody>
            {displayed.map((service) => (
              <tr key={service.id} style={colourOf(service.name)}>
                <td class="name">
                  <ServiceLink name={service.name} />{' '}
                  {service.stack && !props.isOfOneStack && (
                    <a class="label" href={hrefOf('stacks', service.stack)}>
                      stack {service.stack}
                    </a>
                  )}{' '}
                  <small>{noteOf(service)}</small>
                </td>
                <td>
                  <ServiceState service={service} />
                </td>
                <td>
                  <Replicas service={service} />
                </td>
                {cellsOf(usage.get(service.id))}
                {identity.mayOperate && (
                  <td class="figure">
                    <ServiceButtons
                      service={service}
                      verbs={service.verbs.filter((verb) => verb !== 'restart' && verb !== 'stop').slice(0, 1)}
                    />
                  </td>
                )}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {more}
    </Panel>
  )
}

/** Opens with Space as well as with Enter, and the browser can open it in a new tab. */
function ServiceLink({ name }: { name: string }) {
  const href = hrefOf('services', name)
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key !== ' ') return
    event.preventDefault()
    location.hash = href
  }
  return (
    // biome-ignore lint/a11y/useSemanticElements: a button element has no address
    <a class="opener" role="button" href={href} onKeyDown={onKeyDown}>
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
export function ServiceState({ service: { id, tone, state } }: { service: ServiceRow }) {
  const problem = useDashboard().problems?.find(({ about }) => about.includes(id))
  return problem && tone === 'ok' ? (
    <Badge tone={problem.tone}>{state}, needs attention</Badge>
  ) : (
    <Badge tone={tone}>{state}</Badge>
  )
}

/** `reached` counts the running tasks, or a job's completed tasks. */
export function Replicas({ service: { desired, reached, rollout, state } }: { service: ServiceRow }) {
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
